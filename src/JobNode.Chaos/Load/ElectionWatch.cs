using System.Net.Sockets;
using JobNode.Chaos.Hosts;

namespace JobNode.Chaos.Load;

/// <summary>Finds out when leaders took office, by asking all nodes for their terms.</summary>
internal sealed class ElectionWatch(HttpClient http, IReadOnlyList<Uri> nodes, Func<double> now) : IAsyncDisposable
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1);

    /// <summary>Guards the fields that <see cref="Note"/> changes.</summary>
    private readonly Lock _gate = new();
    private readonly List<(double From, double To)> _periods = [];

    /// <summary>The last term whose leader was seen in office.</summary>
    private long _term = -1;

    /// <summary>Until then, there was certainly no later term.</summary>
    private double _certain;

    private Task _watching = Task.CompletedTask;
    private volatile bool _isOver;

    /// <summary>Disjoint periods that contain all changes of leader. The last one has no end: it is not known yet.</summary>
    public IReadOnlyList<(double From, double To)> Periods
    {
        get
        {
            lock (_gate)
            {
                return [.. _periods.Where(period => period.From < _certain), (_certain, double.PositiveInfinity)];
            }
        }
    }

    public void Start() => _watching = Task.Run(async () =>
    {
        for (; !_isOver; await Task.Delay(Pause))
        {
            double begin = now();
            NodeStatus?[] answers = await Task.WhenAll(nodes.Select(node => AskAsync(node, "status", NodeStatus.Parse)));
            long term = answers.Max(status => status?.Term) ?? -1;
            int leader = Array.FindIndex(answers, status => status is { Role: "leader" } && status.Term == term);

            // A leader answers a read once it has applied all entries of earlier terms.
            bool isInOffice = term > _term
                && leader >= 0
                && await AskAsync(nodes[leader], "jobs?limit=1", text => text) is not null;
            Note(begin, now(), term, isInOffice, isComplete: answers.All(status => status is not null));
        }
    });

    /// <summary>Notes a round of questions.</summary>
    /// <param name="begin">When they were sent.</param>
    /// <param name="end">When the last answer came.</param>
    /// <param name="term">The highest term in the answers.</param>
    /// <param name="isInOffice">Whether its leader was seen at work.</param>
    /// <param name="isComplete">Whether all nodes answered. Otherwise, the others may be in a later term.</param>
    public void Note(double begin, double end, long term, bool isInOffice, bool isComplete)
    {
        lock (_gate)
        {
            if (term > _term && isInOffice)
            {
                // If nothing has become certain since the last election, the new period contains the last one.
                _periods.RemoveAll(period => period.From >= _certain);
                _periods.Add((_certain, end));
                _term = term;
            }
            else if (term == _term && isComplete)
            {
                _certain = begin;
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        _isOver = true;
        await _watching;
    }

    private async Task<T?> AskAsync<T>(Uri node, string path, Func<string, T> parse)
        where T : class
    {
        using var timeout = new CancellationTokenSource(Timeout);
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
