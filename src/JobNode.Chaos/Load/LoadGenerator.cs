using System.Diagnostics;
using JobNode.Chaos.Hosts;

namespace JobNode.Chaos.Load;

/// <summary>Runs many clients in parallel, from the start of a run until all results are pulled.</summary>
internal sealed class LoadGenerator
{
    private const int Clients = 10;
    private const int LongJobs = 2;
    private const int PauseMsMax = 200;
    private const int EmptyPollsMax = 100;

    /// <summary>A node may continue to process an aborted call for ten seconds, and that may lease results.</summary>
    private static readonly TimeSpan CallsEnd = TimeSpan.FromSeconds(12 + Consumer.LeaseSeconds);

    private static readonly TimeSpan TakeoverLimit = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan DrainLimit = TimeSpan.FromMinutes(5);

    private static readonly HttpClient Http = new(new SocketsHttpHandler
    {
        UseProxy = false,
        ConnectTimeout = TimeSpan.FromSeconds(1),
        PooledConnectionIdleTimeout = TimeSpan.FromSeconds(10),
    })
    {
        Timeout = Timeout.InfiniteTimeSpan,
    };

    private readonly Cluster _cluster;
    private readonly Ledger _ledger;
    private readonly Report _report;
    private readonly int _seed;
    private int _clients;
    private Task[] _running = [];
    private volatile TaskCompletionSource _mayCall = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile bool _isOver;

    public LoadGenerator(Cluster cluster, Ledger ledger, Report report, int seed)
    {
        (_cluster, _ledger, _report, _seed) = (cluster, ledger, report, seed);
        Uri[] nodes = [.. cluster.Hosts.Select(host => host.Api)];
        Elections = new ElectionWatch(Http, nodes, () => ledger.Now);
        Poller = new Poller($"{seed}.poller", Http, nodes, ledger, report, seed);
    }

    public LateProxy Proxy { get; } = new();

    public ElectionWatch Elections { get; }

    public Poller Poller { get; }

    public void Start()
    {
        Elections.Start();
        _running =
        [
            .. Enumerable.Range(0, Clients).Select(_ => RunAsync(NewClient().StepAsync, PauseMsMax)),
            .. Enumerable.Range(0, LongJobs).Select(_ => RunAsync(NewClient().RunLongJobAsync, PauseMsMax)),
            RunAsync(Poller.PollAsync, PauseMsMax / 4),
        ];
        Resume();
    }

    /// <summary>Creates a client that calls all nodes through the proxy.</summary>
    public Client NewClient() => NewClient(_cluster.Hosts, Proxy);

    public Client NewClient(IEnumerable<Host> hosts, LateProxy? proxy = null)
    {
        int number = Interlocked.Increment(ref _clients);
        return new Client(
            $"{_seed}.{number}",
            Http,
            [.. hosts.Select(host => host.Api)],
            _ledger,
            _report,
            HashCode.Combine(_seed, number),
            _cluster.HasLeases,
            _cluster.HasPauses,
            proxy);
    }

    public void Pause() => _mayCall = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);

    public void Resume() => _mayCall.TrySetResult();

    /// <summary>Sends twenty jobs per second to these nodes until one is accepted.</summary>
    public async Task<TimeSpan> TimeToNextJobAsync(IReadOnlyList<Host> hosts, long begin)
    {
        var accepted = new TaskCompletionSource<TimeSpan>(TaskCreationOptions.RunContinuationsAsynchronously);
        Uri[] nodes = [.. hosts.Select(host => host.Api)];
        Client client = NewClient(hosts);
        for (int i = 0; !accepted.Task.IsCompleted && Stopwatch.GetElapsedTime(begin) < TakeoverLimit; i++)
        {
            _ = SendAsync(nodes[i % nodes.Length]);
            await Task.WhenAny(accepted.Task, Task.Delay(50));
        }

        if (accepted.Task.IsCompleted)
        {
            return await accepted.Task;
        }

        _report.Find(Finding.Other, $"no job was accepted in {TakeoverLimit.TotalSeconds} s, although most voters are alive");
        return TakeoverLimit;

        async Task SendAsync(Uri node)
        {
            if (await client.TryEnqueueAsync(node))
            {
                accepted.TrySetResult(Stopwatch.GetElapsedTime(begin));
            }
        }
    }

    /// <summary>After the last fault, waits until all calls are answered and all jobs are finished, and pulls all
    /// results.</summary>
    public async Task FinishAsync()
    {
        _isOver = true;
        Resume();
        await Task.WhenAll(_running);
        _report.Say("all calls are answered");
        if (Poller.Successes.Sum() == 0 && Poller.EmptyAnswers > EmptyPollsMax)
        {
            _report.Find(Finding.Other, $"no polled key got results, after {Poller.EmptyAnswers} empty answers");
        }

        await Task.Delay(CallsEnd);
        long begin = Stopwatch.GetTimestamp();
        while (await CountUnfinishedAsync() is var unfinished and not 0)
        {
            if (Stopwatch.GetElapsedTime(begin) > DrainLimit)
            {
                _report.Find(Finding.Other, $"{unfinished} jobs are not finished after {DrainLimit.TotalMinutes} minutes");
                break;
            }

            await Task.Delay(500);
        }

        _report.Say("all jobs are finished");
        Client last = NewClient();
        await last.Consumer.PullAllAsync();

        // The remaining jobs were pulled without an answer, cancelled or lost. Find out which.
        await last.ReadAllAsync(_ledger.FindOpen().Take(1_000));
        await Elections.DisposeAsync();
    }

    private async Task RunAsync(Func<Task> step, int pauseMsMax)
    {
        while (!_isOver)
        {
            await _mayCall.Task;
            try
            {
                await step();
            }
            catch (Exception error)
            {
                _report.Find(Finding.Other, $"a client got an invalid answer: {error}");
            }

            await Task.Delay(Random.Shared.Next(pauseMsMax));
        }
    }

    /// <summary>Returns the highest number reported by any node, or -1 if a node does not answer.</summary>
    private async Task<long> CountUnfinishedAsync()
    {
        NodeStatus?[] all = await Task.WhenAll(_cluster.Hosts.Select(host => host.AskStatusAsync()));
        return all.Any(status => status is null) ? -1 : all.Max(status => status!.Unfinished);
    }
}
