using System.Collections.Concurrent;
using JobNode.Client.Api;
using JobNode.Harness;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Storage;

namespace JobNode.Tests.Cluster;

internal enum StepFault
{
    /// <summary>The leader steps down, and all requests to and from the node are canceled.</summary>
    Cancellation,

    /// <summary>The sync fails. After a message, the receiver's next sync does.</summary>
    FailedWrite,

    /// <summary>The node loses power during the sync. After a message, its sender does.</summary>
    PowerFailure,
}

/// <summary>A sync or a message, named so that another run of the same change finds it again.</summary>
/// <param name="What">Who does what, such as "subject syncs voters.new".</param>
/// <param name="Occurrence">Counts from 1.</param>
internal sealed record Step(string What, int Occurrence = 1)
{
    public override string ToString() => $"{What} #{Occurrence}";
}

/// <summary>One run of a membership change, with at most one fault at a given step.</summary>
internal sealed class Interruption(MembershipChange change, Step? target, StepFault fault) : IAsyncDisposable
{
    private readonly ClusterUnderTest _cluster = change.CreateCluster();
    private readonly ConcurrentDictionary<string, int> _occurrences = new();
    private readonly ConcurrentQueue<Step> _steps = new();
    private readonly ConcurrentBag<string> _acknowledged = [];
    private readonly TaskCompletionSource _injected = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly CancellationTokenSource _end = new();
    private int _leader = -1;
    private int _failingNode = -1;

    /// <summary>The steps of the change, in the order in which they happened.</summary>
    public IReadOnlyCollection<Step> Steps => _steps;

    /// <summary>False if this run's timing did not lead to the step.</summary>
    public bool IsInjected => _injected.Task.IsCompleted;

    public ClusterLog Log => _cluster.Log;

    public async Task RunAsync()
    {
        foreach (string id in await change.PrepareAsync(_cluster))
        {
            _acknowledged.Add(id);
        }

        _leader = _cluster.Leader();
        _cluster.UseRealTimeouts();
        _cluster.OnSync = OnSync;
        _cluster.Network.OnDelivered = OnDelivered;
        Task poweringOn = KeepPowerOnAsync();
        Task enqueuing = EnqueueAfterFaultAsync();
        await change.BeginAsync(_cluster);
        await _cluster.UntilOneConfigurationAsync(change.Voters);

        // A fault at one of the last steps may not have taken effect yet.
        (_cluster.OnSync, _cluster.Network.OnDelivered) = (null, null);
        await _end.CancelAsync();
        await Task.WhenAll(poweringOn, enqueuing);
        await RestorePowerAsync();
        await _cluster.UntilOneConfigurationAsync(change.Voters);

        _acknowledged.Add(await _cluster.EnqueueAsync(change.Voters[0], body: "last"));
        await _cluster.AssertConvergedAsync();
        List<PulledJob> results = await _cluster.PullAsync(change.Voters[0], 4096);
        Assert.Empty(_acknowledged.Except(results.Select(job => job.Id)));

        // A repair would hide the fault that made it necessary.
        Assert.DoesNotContain(Log.Lines, line => line.Text.Contains("had missed", StringComparison.Ordinal));
    }

    public async ValueTask DisposeAsync()
    {
        await _end.CancelAsync();
        await _cluster.DisposeAsync();
        _end.Dispose();
    }

    private string RoleOf(int node) => node == change.Subject ? "subject" : node == _leader ? "leader" : "other";

    /// <summary>Records a step.</summary>
    /// <returns>Whether the fault belongs there.</returns>
    private bool Reach(string what)
    {
        var step = new Step(what, _occurrences.AddOrUpdate(what, 1, (_, count) => count + 1));
        _steps.Enqueue(step);
        if (step != target)
        {
            return false;
        }

        Log.Note($"injects {fault} at: {step}");
        return _injected.TrySetResult();
    }

    private void OnSync(int node, SyncRequest sync)
    {
        string name = Path.GetFileName(sync.Path);
        string file = sync.Path == _cluster.OptionsOf(node).DataDirectory ? "the directory"
            : name.EndsWith(".journal", StringComparison.Ordinal) ? "a segment"
            : name.StartsWith("snapshot-", StringComparison.Ordinal) ? "a snapshot"
            : name;
        bool isTarget = Reach($"{RoleOf(node)} syncs {file}");
        if (isTarget && fault == StepFault.Cancellation)
        {
            Cancel(node);
        }
        else if (isTarget && fault == StepFault.PowerFailure)
        {
            _cluster.CutPower(node);
        }
        else if (isTarget || Interlocked.CompareExchange(ref _failingNode, -1, node) == node)
        {
            // The log's failure may reach any service first, in the words of DotNext.
            _cluster.Incidents.Allow("has restarted", node);
            throw new SyncFailedException(sync.Path, error: 5);
        }
    }

    private void OnDelivered(int fromPort, int toPort, string message)
    {
        (int from, int to) = (_cluster.NodeWithPort(fromPort), _cluster.NodeWithPort(toPort));
        if (!Reach($"{RoleOf(from)} sends {message} to {RoleOf(to)}"))
        {
            return;
        }

        switch (fault)
        {
            case StepFault.Cancellation:
                Cancel(from);
                break;
            case StepFault.FailedWrite:
                Volatile.Write(ref _failingNode, to);
                break;
            default:
                _cluster.CutPower(from);
                break;
        }
    }

    private void Cancel(int node)
    {
        _cluster.Network.Cut(_cluster.PortOf(node));
        if (_cluster.Leader() is >= 0 and int leader)
        {
            // Not awaited: the leader may be the one that waits for this sync.
            _ = Task.Run(() => _cluster.Get<RaftNode>(leader).ResignAsync(default));
        }

        // Real time: the step lasts until the cancellations have reached the node.
        RealTime.Sleep(RaftSettings.HeartbeatMs);
        _cluster.Network.Heal();
    }

    private async Task KeepPowerOnAsync()
    {
        while (!_end.IsCancellationRequested)
        {
            await RestorePowerAsync();
            await RealTime.DelayAsync(50, CancellationToken.None);
        }
    }

    /// <summary>A node recovers from the other faults by itself, and must keep its data.</summary>
    private async Task RestorePowerAsync()
    {
        Assert.DoesNotContain(_cluster.Running, _cluster.HasGivenUpData);
        foreach (int node in _cluster.Running.Where(node => !_cluster.DiskOf(node).HasPower))
        {
            await _cluster.CrashAsync(node);
            _cluster.Network.Heal();
            await _cluster.StartAsync(node);
        }
    }

    /// <summary>Jobs before the fault would add steps that depend on timing.</summary>
    private async Task EnqueueAfterFaultAsync()
    {
        await _injected.Task.WaitAsync(_end.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        for (int request = 0; !_end.IsCancellationRequested; request++)
        {
            try
            {
                _acknowledged.Add(await _cluster.EnqueueAsync(
                    change.Voters[request % change.Voters.Length], body: $"{request}", token: _end.Token));
            }
            catch (Exception error) when (error is HttpRequestException or OperationCanceledException or IOException)
            {
                // Rejected, or the response was lost.
            }

            // Real time: the pace of the client.
            await RealTime.DelayAsync(RaftSettings.HeartbeatMs, CancellationToken.None);
        }
    }
}
