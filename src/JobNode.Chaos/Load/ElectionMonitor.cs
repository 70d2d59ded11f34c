using System.Net.Sockets;
using JobNode.Chaos.Hosts;

namespace JobNode.Chaos.Load;

/// <summary>Bounds the times of leader changes by polling every node for its term.</summary>
internal sealed class ElectionMonitor(HttpClient http, IReadOnlyList<Uri> nodes, Func<double> now) : IAsyncDisposable
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(1);

    /// <summary>Guards the fields that <see cref="Record"/> changes.</summary>
    private readonly Lock _lock = new();
    private readonly List<(double From, double To)> _intervals = [];

    /// <summary>The last term whose leader was seen serving.</summary>
    private long _term = -1;

    /// <summary>No later term can have started before this time.</summary>
    private double _stableUntil;

    private Task _polling = Task.CompletedTask;
    private volatile bool _isStopped;

    /// <summary>
    /// Disjoint intervals that cover all leader changes. The last is open-ended: it covers the time not yet observed.
    /// </summary>
    public IReadOnlyList<(double From, double To)> Intervals
    {
        get
        {
            lock (_lock)
            {
                return [.. _intervals.Where(interval => interval.From < _stableUntil), (_stableUntil, double.PositiveInfinity)];
            }
        }
    }

    public void Start() => _polling = Task.Run(async () =>
    {
        for (; !_isStopped; await Task.Delay(PollInterval))
        {
            double begin = now();
            NodeStatus?[] statuses = await Task.WhenAll(nodes.Select(node => GetAsync(node, "status", NodeStatus.Parse)));
            long term = statuses.Max(status => status?.Term) ?? -1;
            int leader = Array.FindIndex(statuses, status => status is { Role: "leader" } && status.Term == term);

            // A leader serves reads only after it has applied all entries from earlier terms.
            bool isServing = term > _term
                && leader >= 0
                && await GetAsync(nodes[leader], "jobs?limit=1", text => text) is not null;
            Record(begin, now(), term, isServing, isComplete: statuses.All(status => status is not null));
        }
    });

    /// <summary>Records one polling round.</summary>
    /// <param name="begin">When the requests were sent.</param>
    /// <param name="end">When the last response arrived.</param>
    /// <param name="term">The highest term in the responses.</param>
    /// <param name="isServing">Whether that term's leader served a read.</param>
    /// <param name="isComplete">Whether all nodes responded. If not, the others may be in a later term.</param>
    public void Record(double begin, double end, long term, bool isServing, bool isComplete)
    {
        lock (_lock)
        {
            if (term > _term && isServing)
            {
                // If no term was confirmed stable since the last election, the new interval subsumes the previous one.
                _intervals.RemoveAll(interval => interval.From >= _stableUntil);
                _intervals.Add((_stableUntil, end));
                _term = term;
            }
            else if (term == _term && isComplete)
            {
                _stableUntil = begin;
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        _isStopped = true;
        await _polling;
    }

    private async Task<T?> GetAsync<T>(Uri node, string path, Func<string, T> parse)
        where T : class
    {
        using var timeout = new CancellationTokenSource(RequestTimeout);
        try
        {
            return parse(await http.GetStringAsync(new Uri(node, path), timeout.Token));
        }
        catch (Exception error) when (
            error is HttpRequestException or OperationCanceledException or IOException or SocketException)
        {
            return null;
        }
    }
}
