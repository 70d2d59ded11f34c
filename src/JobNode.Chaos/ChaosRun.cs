using System.Diagnostics;
using JobNode.Chaos.Hosts;
using JobNode.Chaos.Load;

namespace JobNode.Chaos;

/// <summary>
/// Injects rounds of faults under load, heals each round before the next, and checks the history. scripts/chaos.sh runs this
/// program in its own namespaces, so all processes, mounts and devices are cleaned up when it exits.
/// </summary>
internal sealed class ChaosRun(ChaosOptions options, Report report)
{
    private const double CheckIntervalSeconds = 30;

    private static readonly TimeSpan RecoveryTimeout = TimeSpan.FromSeconds(90);
    private static readonly TimeSpan ConvergenceTimeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan QuietPeriod = TimeSpan.FromSeconds(2);

    private readonly Random _random = new(options.Seed);
    private readonly Queue<Fault> _faultQueue = new();

    /// <summary>Runs until the duration elapses, the cluster fails to recover from a round, or the run is canceled.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        string plan = options.UpgradeFrom is null ? $"{options.Duration}" : $"upgrade from {options.UpgradeFrom}";
        report.Log($"seed {options.Seed}, {options.Nodes} nodes, {plan}; results in {report.OutputDir}");
        var cluster = new Cluster(options, report);
        var history = new History(report);
        await cluster.StartAsync();
        var load = new LoadGenerator(cluster, history, report, options.Seed);
        var quiet = new List<(double From, double To)>();
        bool isHealthy = await TryRecoverAsync(cluster);
        load.Start();
        double nextCheck = CheckIntervalSeconds;
        foreach (Fault[] faults in options.UpgradeFrom is null ? ChooseRounds() : Upgrade.Plan(options, _random))
        {
            if (!isHealthy || stop.IsCancellationRequested)
            {
                break;
            }

            await InjectAsync(quiet.Count + 1, faults, cluster, load);
            isHealthy = await TryRecoverAsync(cluster);
            if (isHealthy)
            {
                load.Pause();
                await cluster.CompareStatesAsync(ConvergenceTimeout);
                if (history.Now > nextCheck)
                {
                    // Check less often as the history grows, because each check takes longer.
                    history.CheckOps(quiet, load.Elections.Intervals);
                    nextCheck = history.Now + Math.Max(CheckIntervalSeconds, history.Now / 10);
                }

                // An upgrade must set nothing aside, which its last round checks.
                if (options.UpgradeFrom is null)
                {
                    cluster.DeleteArchives();
                }

                load.Resume();
                double quietSince = history.Now;
                await Task.Delay(QuietPeriod, CancellationToken.None);
                quiet.Add((quietSince, history.Now));
            }
        }

        if (!isHealthy)
        {
            report.Log("the cluster cannot finish its jobs, so results are not checked; saving its data");
            history.CheckOps(quiet, load.Elections.Intervals);
            cluster.SaveData();
            return;
        }

        report.Log("stopping the load; pulling and checking all results");
        await load.FinishAsync();
        await cluster.CompareStatesAsync(ConvergenceTimeout);
        history.CheckOps(quiet, load.Elections.Intervals);
        history.CheckJobs();
        if (!report.IsClean)
        {
            cluster.SaveData();
        }
    }

    private IEnumerable<Fault[]> ChooseRounds()
    {
        foreach (Fault fault in Faults.All.Where(fault => options.Faults.Count == 0 && fault.MinNodes > options.Nodes))
        {
            report.Log($"the fault {fault.Name} is left out, because it needs NODES={fault.MinNodes} or more");
        }

        for (long begin = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(begin) < options.Duration;)
        {
            yield return ChooseFaults();
        }
    }

    private async Task<bool> TryRecoverAsync(Cluster cluster)
    {
        long begin = Stopwatch.GetTimestamp();
        string? reason = await cluster.WaitUntilHealthyAsync(RecoveryTimeout);
        if (reason is null)
        {
            report.Log($"  recovered after {Stopwatch.GetElapsedTime(begin).TotalSeconds:F1} s");
            return true;
        }

        report.Fail(Anomaly.Other, $"the cluster did not recover within {RecoveryTimeout.TotalSeconds} s: {reason}");
        return false;
    }

    private async Task InjectAsync(int round, Fault[] faults, Cluster cluster, LoadGenerator load)
    {
        report.Log($"round {round}: {string.Join(", ", faults.Select(fault => fault.Name))}");
        await Task.WhenAll(faults.Select(async fault =>
        {
            var duration = TimeSpan.FromSeconds(1 + (9 * _random.NextDouble()));
            var context = new FaultContext(cluster, load, report, new Random(_random.Next()), duration);
            try
            {
                await fault.RunAsync(context);
                report.Count($"fault {fault.Name}");
            }
            catch (Exception error)
            {
                report.Fail(Anomaly.Other, $"{fault.Name} could not be injected: {error}");
            }
        }));
        cluster.Heal();
    }

    /// <summary>Picks every fault equally often. Half of the rounds add a second, concurrent fault if it is compatible.</summary>
    private Fault[] ChooseFaults()
    {
        Fault first = NextFault();
        if (first.Group == FaultGroup.Exclusive || _random.Next(2) == 0)
        {
            return [first];
        }

        Fault second = NextFault();
        if (second.Group != FaultGroup.Exclusive && second.Group != first.Group && !(first.LosesData && second.LosesData))
        {
            return [first, second];
        }

        _faultQueue.Enqueue(second);
        return [first];
    }

    private Fault NextFault()
    {
        if (_faultQueue.Count == 0)
        {
            Fault[] shuffled = [.. Faults.All.Where(
                fault => options.Faults.Count == 0 ? fault.MinNodes <= options.Nodes : options.Faults.Contains(fault.Name))];
            _random.Shuffle(shuffled);
            Array.ForEach(shuffled, _faultQueue.Enqueue);
        }

        return _faultQueue.Dequeue();
    }
}
