using System.IO.Hashing;
using JobNode.Tests.Support;

namespace JobNode.Tests.Mistakes;

/// <summary>
/// One seed: a cluster is set up, and then suffers several mistakes. Each begins on a healthy cluster, but inherits what the
/// earlier ones have left: changed flags, replaced nodes and data that was set aside.
/// </summary>
internal sealed class Story : IDisposable
{
    private const int MistakeCount = 3;

    /// <summary>With JOBNODE_TEST_SMALL_LOG, a node writes a snapshot every 200 entries.</summary>
    private const int JobsForSnapshot = 210;

    private static readonly int[] Sizes = [1, 3, 5];

    private readonly int _seed;
    private readonly Random _random;
    private readonly bool _hasSnapshots;
    private readonly Site _site;
    private readonly Checker _checker;
    private readonly OldCopies _copies;

    public Story(string binary, int seed)
    {
        _seed = seed;

        // Generators with consecutive seeds begin with correlated numbers.
        _random = new Random((int)XxHash32.HashToUInt32(BitConverter.GetBytes(seed)));
        _hasSnapshots = _random.Next(3) == 0;

        // A job of three iterations completes at once, and needs a newer log format. The others stay pending.
        int iterations = _random.Next(2) == 0 ? 3 : 1000;

        // Any six consecutive seeds have each size in both kinds of cluster.
        _site = new Site(binary, Sizes[(uint)seed % Sizes.Length], isFromInit: seed % 2 == 0, _hasSnapshots, iterations);
        _checker = new Checker(_site);
        _copies = new OldCopies(_site);
    }

    public string Steps => string.Join('\n', _site.Steps);

    public async Task PlayAsync()
    {
        await SetUpAsync();
        for (int step = 0; step < MistakeCount; step++)
        {
            _copies.Take();
            await _site.EnqueueAsync(_site.Nodes, _hasSnapshots && step == 0 ? JobsForSnapshot : 3);
            await _checker.WaitUntilHealthyAsync();
            byte[] backup = await Checker.RetryAsync("No backup can be taken.", _site.Nodes[0].TryBackUpAsync);

            // How many numbers a step draws depends on timing, which must not change the later steps.
            var random = new Random(_random.Next());
            Expectation expected = await new Mistake(_site, _checker, _copies, random).MakeAsync();
            NodeView[] views = await _checker.SettleAsync(expected);
            await new Remedy(_site, _checker, _copies, random).ApplyAsync(expected, views, backup);
            await _checker.WaitUntilHealthyAsync();
        }

        _site.Note("all jobs are served");
    }

    /// <summary>Saves the steps and the nodes' logs, and returns the message for the test.</summary>
    public async Task<string> SaveFailureAsync(Exception error)
    {
        _site.Note($"FAILURE: {(error is TimeoutException ? error.Message : error)}");
        NodeView[] views = await Task.WhenAll(_site.Nodes.Select(node => node.ObserveAsync()));
        string failure = $"SEED={_seed}\n{Steps}\n  {string.Join("\n  ", views.AsEnumerable())}";
        string directory = Directory.CreateDirectory(Repository.PathOf("artifacts/test-results")).FullName;
        string path = Path.Combine(directory, $"mistakes-{_seed}.log");
        await File.WriteAllLinesAsync(path, [failure, .. _site.Nodes.Select(node => node.Describe())]);
        return $"{failure}\nThe nodes' logs are in {path}. The seed repeats the mistakes, but not their timing.";
    }

    public void Dispose() => _site.Dispose();

    private async Task SetUpAsync()
    {
        Node first = _site.Nodes[0];
        int origin = _random.Next(3);
        if (_site.IsFromInit)
        {
            await first.InitAsync();
        }
        else if (origin == 0)
        {
            _site.Note("all nodes start with one --peers list");
            Array.ForEach(_site.Nodes, node => node.Peers = _site.Addresses);
            Array.ForEach(_site.Nodes, node => node.Start());
            await _checker.WaitUntilHealthyAsync();
            return;
        }

        first.Peers = origin == 1 || _site.IsFromInit ? [] : [first.Alias];
        _site.Note($"{first} starts alone with --peers '{string.Join(',', first.Peers)}', and any others join it");
        first.Start();
        await _checker.WaitUntilServingAsync(first);
        await _site.EnqueueAsync([first], 2);
        _copies.TakeBeforeGrowth();
        await _site.AddAsync(_site.Nodes[1..], first, [first.Address]);
        await _checker.WaitUntilHealthyAsync();
    }
}
