using System.Diagnostics;
using JobNode.Chaos.Hosts;
using JobNode.Chaos.Load;

namespace JobNode.Chaos;

/// <summary>
/// Injects rounds of faults under load, heals each before the next, and checks the results. scripts/chaos.sh runs this
/// program in its own namespaces, so that all processes, mounts and devices disappear when it ends.
/// </summary>
internal sealed class ChaosRun(ChaosOptions options, Report report)
{
    private const double JudgeEverySeconds = 30;

    private static readonly TimeSpan WholeLimit = TimeSpan.FromSeconds(90);
    private static readonly TimeSpan SameStateLimit = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan Breath = TimeSpan.FromSeconds(2);

    private readonly Random _random = new(options.Seed);
    private readonly Queue<Fault> _deck = new();

    /// <summary>Ends when the time is up, when the cluster does not recover from a round, or when it is stopped.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        string plan = options.Earlier is null ? $"{options.Time}" : $"upgrade from {options.Earlier}";
        report.Say($"seed {options.Seed}, {options.Nodes} nodes, {plan}; results in {report.Folder}");
        var cluster = new Cluster(options, report);

        // A leader of version 0.9 or earlier moves the time of the log up to its calendar, which shortens all leases.
        Ledger ledger = options.Earlier is null ? new(report) : new(report) { LeaseShortfallMax = 1 };
        await cluster.StartAsync();
        var load = new LoadGenerator(cluster, ledger, report, options.Seed);
        var calm = new List<(double From, double To)>();
        bool isWhole = await IsWholeAsync(cluster);
        load.Start();
        double judgeAt = JudgeEverySeconds;
        foreach (Fault[] faults in options.Earlier is null ? ChooseRounds() : Upgrade.Plan(options, _random))
        {
            if (!isWhole || stop.IsCancellationRequested)
            {
                break;
            }

            await InflictAsync(calm.Count + 1, faults, cluster, load);
            isWhole = await IsWholeAsync(cluster);
            if (isWhole)
            {
                load.Pause();
                await cluster.CompareStatesAsync(SameStateLimit);
                if (ledger.Now > judgeAt)
                {
                    // Less often as the history grows, because each time takes longer.
                    ledger.JudgeHistory(calm, load.Elections.Periods);
                    judgeAt = ledger.Now + Math.Max(JudgeEverySeconds, ledger.Now / 10);
                }

                load.Resume();
                double calmSince = ledger.Now;
                await Task.Delay(Breath, CancellationToken.None);
                calm.Add((calmSince, ledger.Now));
            }
        }

        if (!isWhole)
        {
            report.Say("the cluster cannot finish its jobs, so their results are not checked; its data is kept");
            ledger.JudgeHistory(calm, load.Elections.Periods);
            cluster.KeepData();
            return;
        }

        report.Say("stopping the load; pulling and checking all results");
        await load.FinishAsync();
        await cluster.CompareStatesAsync(SameStateLimit);
        ledger.JudgeHistory(calm, load.Elections.Periods);
        ledger.JudgeJobs();
        if (!report.IsClean)
        {
            cluster.KeepData();
        }
    }

    private IEnumerable<Fault[]> ChooseRounds()
    {
        for (long begin = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(begin) < options.Time;)
        {
            yield return Choose();
        }
    }

    private async Task<bool> IsWholeAsync(Cluster cluster)
    {
        long begin = Stopwatch.GetTimestamp();
        string? missing = await cluster.WaitUntilWholeAsync(WholeLimit);
        if (missing is null)
        {
            report.Say($"  recovered after {Stopwatch.GetElapsedTime(begin).TotalSeconds:F1} s");
            return true;
        }

        report.Find(Finding.Other, $"the cluster has not recovered after {WholeLimit.TotalSeconds} s: {missing}");
        return false;
    }

    private async Task InflictAsync(int round, Fault[] faults, Cluster cluster, LoadGenerator load)
    {
        report.Say($"round {round}: {string.Join(", ", faults.Select(fault => fault.Name))}");
        await Task.WhenAll(faults.Select(async fault =>
        {
            var duration = TimeSpan.FromSeconds(1 + (9 * _random.NextDouble()));
            var scene = new FaultScene(cluster, load, report, new Random(_random.Next()), duration);
            try
            {
                await fault.RunAsync(scene);
                report.Count($"fault {fault.Name}");
            }
            catch (Exception error)
            {
                report.Find(Finding.Other, $"{fault.Name} could not be injected: {error}");
            }
        }));
        cluster.Heal();
    }

    /// <summary>Every fault is used equally often. Half of the rounds have a second fault at the same time.</summary>
    private Fault[] Choose()
    {
        Fault first = Draw();
        if (first.Group == FaultGroup.Alone || _random.Next(2) == 0)
        {
            return [first];
        }

        Fault second = Draw();
        if (second.Group != FaultGroup.Alone && second.Group != first.Group && !(first.LosesData && second.LosesData))
        {
            return [first, second];
        }

        _deck.Enqueue(second);
        return [first];
    }

    private Fault Draw()
    {
        if (_deck.Count == 0)
        {
            Fault[] shuffled = [.. Faults.All.Where(
                fault => options.Faults.Count == 0 || options.Faults.Contains(fault.Name))];
            _random.Shuffle(shuffled);
            Array.ForEach(shuffled, _deck.Enqueue);
        }

        return _deck.Dequeue();
    }
}
