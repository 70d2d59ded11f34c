using JobNode.Chaos.Checking;

namespace JobNode.Chaos.Load;

/// <summary>
/// Polls a node with one plain key for as long as it gets no results, and then the next node with a new key. The judge finds
/// empty answers beside waiting results. It never calls through <see cref="DelayingProxy"/>: a late copy and a new poll are the same
/// bytes.
/// </summary>
internal sealed class Poller(string name, HttpClient http, IReadOnlyList<Uri> nodes, History history, Report report, int seed)
{
    private readonly Random _random = new(seed);
    private readonly int[] _successes = new int[nodes.Count];
    private ClientOp? _pull;
    private int _keyCount;

    /// <summary>For each node, how many keys have got results there after an empty answer.</summary>
    public int[] Successes => [.. _successes];

    public int EmptyPolls { get; private set; }

    public async Task PollAsync()
    {
        bool wasEmpty = _pull is not null;
        _pull ??= new ClientOp(OpKind.Pull, 0, 0)
        {
            Key = $"{name}.r{_keyCount}",
            Top = 100,
            Batch = _random.Next(2) == 0 ? SentJob.RandomBatch(_random) : "",
            Wait = _random.Next(8) == 0 ? 1 : 0,
        };

        int node = _keyCount % nodes.Count;
        var sender = new RequestSender(http, nodes, history, report, _random) { FirstNode = nodes[node] };
        if ((await new Consumer(name, sender, history, report, _random, useLeases: false).PullAsync(_pull)).Length == 0)
        {
            EmptyPolls++;
            return;
        }

        if (wasEmpty)
        {
            _successes[node]++;
            report.Count("polled keys that got results after an empty answer");
        }

        (_pull, _keyCount) = (null, _keyCount + 1);
    }
}
