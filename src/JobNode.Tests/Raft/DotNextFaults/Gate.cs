namespace JobNode.Tests.Raft.DotNextFaults;

/// <summary>Holds DotNext at one point until the test opens it. Disposal opens it too, so that a failed test ends.</summary>
internal sealed class Gate : IDisposable
{
    private readonly TaskCompletionSource _reached = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _opened = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public Task Reached => _reached.Task;

    public Task PassAsync(CancellationToken token)
    {
        _reached.TrySetResult();
        return _opened.Task.WaitAsync(token);
    }

    /// <summary>Blocks the calling thread until the gate is open.</summary>
    public void Pass() => PassAsync(CancellationToken.None).Wait();

    public void Open() => _opened.TrySetResult();

    /// <summary>Asserts that an operation completes only after the gate has opened, and opens it.</summary>
    public async Task AssertHoldsUpAsync(Task operation)
    {
        await BareCluster.OutlastElectionTimeoutAsync();
        Assert.False(operation.IsCompleted);
        Open();
        await operation;
    }

    public void Dispose() => Open();
}
