using JobNode.Hashing;
using JobNode.Scheduler.Queues;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler;

/// <summary>
/// Gives short jobs to slow lanes. A short job never moves, so it gets one only if it then finishes sooner than by waiting for a
/// fast lane. The jobs that would wait longest are at the end of a client's queue, so they are taken from there.
/// </summary>
internal sealed class ShortJobOverflow
{
    private readonly double _fastRate;

    /// <summary>The iterations that each client had ready, in ascending order, and their prefix sums.</summary>
    private readonly double[] _backlogs;
    private readonly double[] _sums;

    private ShortJobOverflow(double fastRate, IEnumerable<double> backlogs)
    {
        _fastRate = fastRate;
        _backlogs = [.. backlogs.Order()];
        _sums = new double[_backlogs.Length + 1];
        for (int i = 0; i < _backlogs.Length; i++)
        {
            _sums[i + 1] = _sums[i] + _backlogs[i];
        }
    }

    /// <summary>
    /// Returns how many equal jobs the fast lanes finish while the slowest does one. Only jobs behind that many can overflow.
    /// </summary>
    public static double CountAhead(IReadOnlyCollection<RunnerState> runners, HashFunction function)
    {
        double? slowest = LanesOf(runners, function, ofOverflow: true).Min(lanes => (double?)lanes.Speed.LaneRate);
        return slowest > 0 ? FastRateOf(runners, function) / slowest.Value : 0;
    }

    /// <summary>Assigns the jobs by rank, and then by fair share. The fast lanes must have been filled already.</summary>
    public static void Run(IReadOnlyCollection<RunnerState> runners, FairShares shares)
    {
        if (shares.Peek(LaneKind.Fast) is not { } first)
        {
            return;
        }

        var free = new PriorityQueue<RunnerLanes, double>(LanesOf(runners, shares.Function, ofOverflow: true)
            .Where(lanes => lanes.HasRoom(isShort: true))
            .Select(lanes => (lanes, lanes.SecondsToFinishShort(first))));
        if (free.Count == 0)
        {
            return;
        }

        (ClientQueues Client, double Backlog)[] waiting =
            [.. shares.ListWaiting().Select(client => (client, client.ByPriority.Sum(queue => queue.ReadyIterations)))];
        var overflow = new ShortJobOverflow(FastRateOf(runners, shares.Function), waiting.Select(each => each.Backlog));
        var turns = new PriorityQueue<(ClientQueues Client, double Backlog), (int, long)>(
            waiting.Select(each => (each, TurnOf(each.Client))));
        while (free.TryPeek(out RunnerLanes? lanes, out _)
            && turns.TryDequeue(out (ClientQueues Client, double Backlog) next, out _))
        {
            if (overflow.FindJob(next.Client, next.Backlog, lanes) is not { } job)
            {
                continue;
            }

            lanes.Runner.Assign(job);
            turns.Enqueue(next, TurnOf(next.Client));
            free.Dequeue();
            if (lanes.HasRoom(isShort: true))
            {
                free.Enqueue(lanes, lanes.SecondsToFinishShort(first));
            }
        }
    }

    private static (int, long) TurnOf(ClientQueues client) => (-(client.FirstFor(LaneKind.Fast)?.Rank ?? 0), client.ServedUntil);

    private static IEnumerable<RunnerLanes> LanesOf(
        IEnumerable<RunnerState> runners, HashFunction function, bool ofOverflow) =>
        runners.Where(runner => runner.AcceptsJobs).Select(runner => runner.LanesOf(function))
            .Where(lanes => lanes.TakesOnlyOverflow == ofOverflow);

    private static double FastRateOf(IEnumerable<RunnerState> runners, HashFunction function) =>
        LanesOf(runners, function, ofOverflow: false).Sum(lanes => lanes.Speed.FullRate);

    /// <summary>Returns the last job of the highest priority whose last job is better off in these lanes, or null.</summary>
    private DispatchedJob? FindJob(ClientQueues client, double backlog, RunnerLanes lanes)
    {
        double ahead = 0;
        foreach (ReadyQueue queue in client.ByPriority)
        {
            ahead += queue.ReadyIterations;
            if (queue.Last is not { } job)
            {
                continue;
            }

            // Meanwhile, every other client gets as much, if it has that much. A job with a rank waits for none of them.
            double ofOthers = job.Rank > 0 ? 0 : SumUpTo(ahead) - Math.Min(backlog, ahead);
            if ((ahead + ofOthers) / _fastRate > lanes.SecondsToFinishShort(job))
            {
                return job;
            }
        }

        return null;
    }

    /// <summary>The sum of all backlogs, of which each counts with the limit at most.</summary>
    private double SumUpTo(double limit)
    {
        int found = Array.BinarySearch(_backlogs, limit);
        int smaller = found < 0 ? ~found : found;
        return _sums[smaller] + ((_backlogs.Length - smaller) * limit);
    }
}
