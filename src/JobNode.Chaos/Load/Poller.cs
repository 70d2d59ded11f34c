using JobNode.Chaos.Checking;

namespace JobNode.Chaos.Load;

/// <summary>
/// Polls one node with the same plain key until it returns results, then moves on to the next node with a new key. The history
/// checker flags empty responses while results were available. Bypasses <see cref="DelayingProxy"/>, because a late duplicate is
/// indistinguishable from a new poll.
/// </summary>
internal sealed class Poller(string name, HttpClient http, IReadOnlyList<Uri> nodes, History history, Report report, int seed)
{
    private readonly Random _random = new(seed);
    private readonly int[] _successes = new int[nodes.Count];
    private ClientOp? _pull;
    private int _keyCount;

    /// <summary>Per node, how many keys returned results after an empty response.</summary>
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
        if ((await new Consumer(name, sender, history, report, _random).PullAsync(_pull)).Length == 0)
        {
            EmptyPolls++;
            return;
        }

        if (wasEmpty)
        {
            _successes[node]++;
            report.Count("polled keys that returned results after an empty response");
        }

        (_pull, _keyCount) = (null, _keyCount + 1);
    }
}
