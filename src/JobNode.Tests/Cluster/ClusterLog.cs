using System.Collections.Concurrent;
using JobNode.Tests.Support;
using Microsoft.Extensions.Logging;

namespace JobNode.Tests.Cluster;

/// <summary>What the nodes of one cluster have logged and what the test has done to them, in one timeline.</summary>
internal sealed class ClusterLog(TimeProvider time)
{
    private readonly ConcurrentQueue<Line> _lines = new();

    public IReadOnlyCollection<Line> Lines => _lines;

    /// <summary>Records a step of the test.</summary>
    public void Note(string text) => Add(node: null, text);

    public IEnumerable<string> Format() => _lines.Select(line => line.ToString());

    /// <param name="node">The node that logs.</param>
    /// <param name="onObserverFailed">Gets the exceptions that the node survives, but a test must not.</param>
    public ILoggerProvider ProviderFor(int node, Action<Exception?> onObserverFailed) =>
        new NodeLogger(this, node, onObserverFailed);

    /// <summary>Saves the log of a run with random faults that has failed, and returns the message for the test.</summary>
    public string SaveFailure(string test, int seed, string failure) =>
        $"SEED={seed}: {SaveFailure($"{test}-{seed}", failure)} The seed reproduces only the choice of faults, not the timing, "
        + "so another run may pass.";

    /// <summary>Saves the log of a run that has failed, and returns the message for the test.</summary>
    public string SaveFailure(string run, string failure)
    {
        string path = $"{Directory.CreateDirectory(Repository.PathOf("artifacts/test-results")).FullName}/{run}.log";
        File.WriteAllLines(path, [.. Format(), failure]);
        return $"{failure}\nThe faults and the nodes' logs are in {path}.";
    }

    private void Add(int? node, string text) => _lines.Enqueue(new Line(time.GetUtcNow(), node, text));

    /// <summary>The node is null for a step of the test.</summary>
    internal sealed record Line(DateTimeOffset Time, int? Node, string Text)
    {
        public override string ToString() => $"{Time:HH:mm:ss.fff} {(Node is null ? "test  " : $"node {Node}")} {Text}";
    }

    private sealed class NodeLogger(ClusterLog log, int node, Action<Exception?> onObserverFailed) : ILoggerProvider, ILogger
    {
        public ILogger CreateLogger(string categoryName) => this;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
        {
            log.Add(node, $"{logLevel}: {formatter(state, exception)} {exception}".TrimEnd());
            if (eventId.Name == "LogObserverFailed")
            {
                onObserverFailed(exception);
            }
        }

        public void Dispose()
        {
        }
    }
}
