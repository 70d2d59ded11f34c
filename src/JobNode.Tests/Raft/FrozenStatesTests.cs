using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Tests.Jobs;
using JobNode.Tests.Support;
using Microsoft.Extensions.Time.Testing;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Raft;

[SystemTest]
public sealed class FrozenStatesTests
{
    private const int Jobs = 20_000;
    private const long Allowance = 64 << 10;

    private readonly FakeTimeProvider _time = new();
    private readonly JobStateMachine _machine = new();
    private readonly StateLock _lock;
    private readonly FrozenStates _frozen;

    public FrozenStatesTests()
    {
        _lock = new StateLock(_time);
        _frozen = new FrozenStates(_lock, Allowance, _time);
        JobStateMachineTests.Fill(_machine, Jobs);
    }

    [Fact]
    public async Task The_applier_waits_for_a_snapshot_instead_of_exceeding_the_allowance()
    {
        UInt128 checksum = _machine.Tables.Checksum;
        using FrozenStates.State state = _frozen.Add(new JobSnapshot(_machine.Tables));
        Task<long> completing = CompleteAllAsync();
        _time.Advance(TimeSpan.FromHours(1));
        Assert.False(completing.IsCompleted);
        Assert.InRange(_machine.Tables.Queues.Completed.Count, 100, 1_000);

        using var written = new MemoryStream();
        state.Write(written);

        Assert.InRange(await completing, Allowance, Allowance + 1_000);
        Assert.Equal(checksum, JobSnapshot.Read(new MemoryStream(written.ToArray())).Checksum);
    }

    [Fact]
    public async Task A_stalled_download_is_abandoned_instead_of_stalling_the_cluster()
    {
        using FrozenStates.State state = _frozen.Add(new JobSnapshot(_machine.Tables));
        state.IsDownload = true;
        Task<long> completing = CompleteAllAsync();
        Assert.False(completing.IsCompleted);

        _time.Advance(FrozenStates.MaxClientDelay);

        await completing;
        Assert.Throws<DownloadAbandonedException>(() => state.Write(Stream.Null));
    }

    /// <summary>Completes the jobs in an order that touches every chunk of their table early.</summary>
    /// <returns>The most memory that old values have taken.</returns>
    private async Task<long> CompleteAllAsync()
    {
        long peak = 0;
        for (int i = 0; i < Jobs; i++)
        {
            await _frozen.WaitForWritersAsync();
            using StateLock.Scope scope = _lock.Enter();
            _machine.Apply(new Command { Complete = new() { Id = Number(1 + (i * 7_919 % Jobs)), Digest = Digest(0) } }, 6);
            peak = Math.Max(peak, _frozen.SavedBytes);
        }

        return peak;
    }
}
