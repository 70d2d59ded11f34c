namespace JobNode.Runtime;

/// <summary>Runs blocking I/O off the thread pool, which has only one thread per core and also sends the heartbeats.</summary>
internal static class DedicatedThread
{
    public static Task RunAsync(Action work) =>
        Task.Factory.StartNew(work, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

    public static Task<T> RunAsync<T>(Func<T> work) =>
        Task.Factory.StartNew(work, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
}
