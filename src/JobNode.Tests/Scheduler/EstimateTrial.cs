using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;

namespace JobNode.Tests.Scheduler;

/// <summary>
/// Compares estimates with what then happens in a <see cref="SimulatedCluster"/> with several clients: one with many short jobs,
/// one with a few very long ones, one with batches of all sizes and priorities, one with single jobs, and one that comes later.
/// Other programs may come with it. An estimate counts only if nothing new arrived before its time. Also used by
/// <c>make bench</c>.
/// </summary>
/// <param name="cluster">Its nodes have joined.</param>
/// <param name="seed">Determines the jobs.</param>
/// <param name="hours">How long the cluster should take for all jobs.</param>
/// <param name="shortJobs">The number of short jobs.</param>
/// <param name="share">The part of the processor time that is left for jobs once the last client has come.</param>
internal sealed class EstimateTrial(SimulatedCluster cluster, int seed, double hours, int shortJobs, double share = 1)
{
    private const double SecondsPerForecast = 30;
    private const int ForecastsPerQuestion = 5;
    private const int JobsPerQuestion = 200;

    private readonly Random _random = new(seed);
    private readonly List<Estimate> _estimates = [];
    private EtaSnapshot? _outlook;
    private int _batches;
    private double _lastArrival;

    /// <summary>What an estimate is about.</summary>
    public enum Subject
    {
        Job,
        Batch,
        Client,
    }

    /// <summary>Runs until all jobs are done.</summary>
    /// <returns>How far ahead each estimate was, in seconds, and its relative error.</returns>
    public IReadOnlyList<(Subject Subject, double Ahead, double Error)> Run()
    {
        Member[] nodes = [.. cluster.Dispatcher.Workers.Select(worker => worker.Member)];
        double work = nodes.Sum(node => node.FullRate) * hours * 3_600;
        double lane = nodes.Average(node => node.FullRate / node.Lanes);
        int lanes = nodes.Sum(node => (int)node.Lanes);
        AddShortJobs(client: 1, shortJobs, 0.25 * work);
        AddVeryLongJobs(client: 2, 1 + (lanes / 20), 0.4 * hours * 3_600 * lane);
        AddBatches(client: 3, 12, 12 * lanes, 0.3 * work);
        AddBatches(client: 4, 0, 12 * lanes, 0.2 * work);
        Continue(0.15 * hours * 3_600);
        AddBatches(client: 5, 3, 5 * lanes, 0.1 * work);
        cluster.Slow(share);
        _lastArrival = cluster.Now;
        Continue(double.PositiveInfinity);
        return [.. _estimates.Select(Compare).Where(found => found.Ahead > 0)];
    }

    private void AddShortJobs(int client, int count, double work)
    {
        for (int i = 0; i < count; i++)
        {
            cluster.Enqueue(client, Math.Min(SchedulingPolicy.MaxShortIterations, 2 * _random.NextDouble() * work / count) + 2);
        }
    }

    private void AddVeryLongJobs(int client, int count, double iterations)
    {
        for (int i = 0; i < count; i++)
        {
            cluster.Enqueue(client, iterations * (0.5 + _random.NextDouble()));
        }
    }

    /// <summary>Adds jobs of very different lengths, in batches of all sizes and some priorities, or without any.</summary>
    private void AddBatches(int client, int batches, int count, double work)
    {
        const double Spread = 4;
        double shortest = work / count * Spread / (Math.Exp(Spread) - 1);
        int batch = 0, left = 0, priority = 0;
        for (int i = 0; i < count; i++)
        {
            if (batches > 0 && left-- == 0)
            {
                batch = ++_batches;
                left = _random.Next(2 * count / batches);
                priority = Math.Max(0, _random.Next(-5, 5));
            }

            cluster.Enqueue(client, (shortest * Math.Exp(Spread * _random.NextDouble())) + 2, priority, batch);
        }
    }

    private void Continue(double seconds)
    {
        double end = cluster.Now + seconds;
        for (int forecast = 0; cluster.Now < end && cluster.HasWork; forecast++)
        {
            cluster.Run(Math.Min(SecondsPerForecast, end - cluster.Now));
            _outlook = cluster.Foresee(_outlook);
            if (forecast % ForecastsPerQuestion == 0)
            {
                Ask(_outlook);
            }
        }
    }

    private void Ask(EtaSnapshot snapshot)
    {
        var now = TimeSpan.FromSeconds(cluster.Now);
        int[] waiting = [.. Enumerable.Range(0, cluster.Jobs.Count).Where(job => cluster.Jobs[job].EndedAt is null)];
        foreach (int job in waiting.OrderBy(_ => _random.Next()).Take(JobsPerQuestion))
        {
            Note(Subject.Job, job, cluster.Ask(snapshot, job));
        }

        foreach (int batch in waiting.Select(job => cluster.Jobs[job].Batch).Distinct().Where(batch => batch > 0))
        {
            Note(Subject.Batch, batch, snapshot.OfBatch((UInt128)batch, now));
        }

        foreach (int client in waiting.Select(job => cluster.Jobs[job].Client).Distinct())
        {
            Note(Subject.Client, client, snapshot.OfClient(client, now));
        }
    }

    private void Note(Subject subject, int number, JobEta times) =>
        _estimates.Add(new Estimate(subject, number, cluster.Now, times.End));

    private (Subject Subject, double Ahead, double Error) Compare(Estimate estimate)
    {
        double end = estimate.Subject switch
        {
            Subject.Job => cluster.Jobs[estimate.Number].EndedAt!.Value,
            Subject.Batch => cluster.Jobs.Where(job => job.Batch == estimate.Number).Max(job => job.EndedAt!.Value),
            _ => cluster.Jobs.Where(job => job.Client == estimate.Number).Max(job => job.EndedAt!.Value),
        };
        bool counts = estimate.At >= _lastArrival || end < _lastArrival;
        double ahead = counts ? end - estimate.At : 0;
        return (estimate.Subject, ahead, Math.Abs((estimate.Seconds / ahead) - 1));
    }

    private sealed record Estimate(Subject Subject, int Number, double At, double Seconds);
}
