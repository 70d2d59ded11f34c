using JobNode.Harness;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Protocol;
using JobNode.Runner;
using JobNode.Runner.Devices;

namespace JobNode.Tests.Runner.Devices;

public sealed class DeviceQueueTests
{
    private const ulong Long = 1_000_000_000;

    private readonly DeviceQueue _queue = new(_ => 8);
    private readonly List<Chain> _turn = [];
    private int _jobs;

    [Fact]
    public void Short_chains_keep_up_to_half_of_the_lanes_while_the_long_ones_rotate()
    {
        Add(8, Long);
        Add(6, iterations: 250);
        int[] shortPerTurn = [.. Enumerable.Range(0, 7).Select(_ => Next().Count(chain => chain.IsShort))];
        Assert.Equal([4, 4, 4, 2, 2, 2, 0], shortPerTurn);
        Assert.Equal(6, _queue.TakeFinished().Finished.Count);
        Assert.All(_queue.TakeProgress(), chain => Assert.InRange(chain.Done, 300UL, 400UL));
    }

    [Fact]
    public void The_functions_take_turns_by_their_shares_and_an_idle_one_saves_up_none()
    {
        Add(1, Long);
        Assert.Equal(100, Enumerable.Range(0, 100).Sum(_ => Next().Count));
        Add(1, Long, HashKind.Sha256);
        _queue.SetShares([0.75, 0.25]);
        Assert.InRange(Enumerable.Range(0, 40).Count(_ => Next()[0].Function == HashFunction.Sha256), 9, 11);
    }

    [Fact]
    public void A_lone_long_chain_takes_few_turns_from_a_function_that_fills_the_lanes()
    {
        Add(8, Long);
        Add(1, Long, HashKind.Sha256);
        Assert.InRange(Enumerable.Range(0, 90).Count(_ => Next().Count == 1), 9, 11);
    }

    [Fact]
    public void A_dropped_chain_is_reported_once_with_its_progress_and_a_rechecked_one_takes_two_lanes()
    {
        ChainState[] jobs = Add(5, Long, isRechecked: true);
        Assert.Equal(4, Next().Count);
        _queue.Drop([jobs[0].Id, jobs[4].Id]);
        Assert.Equal(3, Next().Count);
        Assert.Equal([(jobs[4].Id, 0UL), (jobs[0].Id, 100UL)], _queue.TakeFinished().Progress.Select(job => (job.Id, job.Done)));
    }

    private ChainState[] Add(int count, ulong iterations, HashKind hash = HashKind.Sha512, bool isRechecked = false)
    {
        var piece = new ChainPiece(default, 0, iterations, hash);
        ChainState[] jobs = [.. Enumerable.Range(0, count).Select(_ => piece.ToMessage(SimulatedCluster.IdOf(_jobs++)))];
        Array.ForEach(jobs, job => job.IsRechecked = isRechecked);
        _queue.Add(jobs);
        return jobs;
    }

    /// <summary>Ends the current turn after 100 iterations, and returns the next.</summary>
    private List<Chain> Next()
    {
        _turn.ForEach(chain => chain.Done += Math.Min(100, chain.Left));
        _queue.Exchange(_turn, seconds: 0.2);
        return _turn;
    }
}
