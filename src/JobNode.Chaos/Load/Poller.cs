using JobNode.Chaos.Checking;

namespace JobNode.Chaos.Load;

/// <summary>
/// Polls a node with one plain key for as long as it gets no results, and then the next node with a new key. The judge finds
/// empty answers beside waiting results. It never calls through <see cref="LateProxy"/>: a late copy and a new poll are the same
/// bytes.
/// </summary>
internal sealed class Poller(string name, HttpClient http, IReadOnlyList<Uri> nodes, Ledger ledger, Report report, int seed)
{
    private readonly Random _random = new(seed);
    private readonly int[] _successes = new int[nodes.Count];
    private ClientCall? _pull;
    private int _keys;

    /// <summary>For each node, how many keys have got results there after an empty answer.</summary>
    public int[] Successes => [.. _successes];

    public int EmptyAnswers { get; private set; }

    public async Task PollAsync()
    {
        bool wasEmpty = _pull is not null;
        _pull ??= new ClientCall(CallKind.Pull, 0, 0)
        {
            Key = $"{name}.r{_keys}",
            Top = 100,
            Batch = _random.Next(2) == 0 ? SentJob.AnyBatch(_random) : "",
            Wait = _random.Next(8) == 0 ? 1 : 0,
        };

        int node = _keys % nodes.Count;
        var caller = new Caller(http, nodes, ledger, report, _random) { FirstNode = nodes[node] };
        if ((await new Consumer(name, caller, ledger, report, _random, leases: false).PullAsync(_pull)).Length == 0)
        {
            EmptyAnswers++;
            return;
        }

        if (wasEmpty)
        {
            _successes[node]++;
            report.Count("polled keys that got results after an empty answer");
        }

        (_pull, _keys) = (null, _keys + 1);
    }
}
