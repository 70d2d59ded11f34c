namespace JobNode.Hosting;

/// <summary>Runs a node until it exits. A restart replaces the whole application, but keeps the process and its lock on the data
/// directory.</summary>
/// <param name="createApp">Builds the application for one run.</param>
/// <param name="onStarted">Gets the services of the first run once they have started, unless the node is about to exit.</param>
internal sealed class RestartLoop(Func<WebApplication> createApp, Action<IServiceProvider> onStarted)
{
    /// <param name="describeStop">Says who or what has asked for the shutdown.</param>
    /// <param name="stop">Asks for an orderly shutdown.</param>
    /// <exception cref="IOException">The node cannot run. The message has the remedy.</exception>
    public async Task RunAsync(Func<string> describeStop, CancellationToken stop)
    {
        string? failure = null;
        for (bool isFirstRun = true; !stop.IsCancellationRequested; isFirstRun = false)
        {
            await using WebApplication app = createApp();
            var run = new NodeInstance(app, stop);
            run.Lifetime.Failure = failure;
            await run.StartAsync(isFirstRun);
            if (isFirstRun && run.Lifetime.FatalError is null)
            {
                onStarted(app.Services);
            }

            await run.WaitUntilStoppingAsync(describeStop);
            await run.StopAsync();
            if (!run.Lifetime.WillRestart)
            {
                return;
            }

            await run.PrepareRestartAsync();
            failure = run.Lifetime.Failure;
        }
    }
}
