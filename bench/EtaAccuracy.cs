using System.Globalization;
using JobNode.Tests.Scheduler;

namespace JobNode.Bench;

/// <summary>Compares estimates with what then happens, in simulated time (<see cref="EstimateTrial"/>).</summary>
internal static class EtaAccuracy
{
    private const string Introduction = """
        When jobs, batches and clients would be done, compared with when they were: the median of the relative errors, and
        in brackets the value that nine of ten do not exceed. The dispatcher is the real one, while workers and time are
        simulated. Five clients have a million short jobs, a few very long ones, batches of all sizes and priorities, and
        single jobs of all lengths. One of them comes later, and estimates from before that do not count. On a busy
        machine, other programs take half of the processor time from then on.

        """;

    private static readonly (string Name, double From, double To)[] _horizons =
    [
        ("about a minute ahead", 30, 120),
        ("about ten minutes ahead", 300, 1_200),
        ("about an hour ahead", 1_800, 7_200),
    ];

    /// <returns>A table in Markdown.</returns>
    public static async Task<string> RunAsync(bool isQuick)
    {
        const double ChainRate = 4e6, ThreadRate = 10e6;
        (string Name, SimulatedCluster Cluster, double Share)[] clusters =
        [
            ("2 lanes", Create((2, 2, ThreadRate)), 1),
            ("20 lanes", Create((4, 20, ChainRate)), 1),
            ("20 lanes on two nodes, one of them half as fast", Create((2, 10, ChainRate), (2, 10, ChainRate / 2)), 1),
            ("200 lanes", Create((40, 200, ChainRate)), 1),
            ("200 lanes on five nodes", Create([.. Enumerable.Repeat((8u, 40u, ChainRate), 5)]), 1),
            ("20 lanes on a busy machine", Create((4, 20, ChainRate)), 0.5),
        ];
        (double hours, int shortJobs) = isQuick ? (0.5, 10_000) : (2, 1_000_000);
        string[][] rows = await Task.WhenAll(clusters.Select((cluster, seed) => Task.Run(
            () => Describe(cluster.Name, new EstimateTrial(cluster.Cluster, seed, hours, shortJobs, cluster.Share).Run()))));
        string header = $"|  | {string.Join(" | ", _horizons.Select(horizon => horizon.Name))} |\n| --- | --- | --- | --- |\n";
        return $"{Introduction}\n{header}{string.Join('\n', rows.SelectMany(row => row))}";

        static SimulatedCluster Create(params (uint Threads, uint Lanes, double ChainRate)[] nodes)
        {
            var cluster = new SimulatedCluster();
            foreach ((uint threads, uint lanes, double chainRate) in nodes)
            {
                double fullRate = threads * chainRate * Math.Min(ThreadRate / ChainRate, lanes / threads);
                cluster.Join(threads, lanes, chainRate, fullRate);
            }

            return cluster;
        }
    }

    private static string[] Describe(
        string name, IReadOnlyList<(EstimateTrial.Subject Subject, double Ahead, double Error)> samples) =>
    [
        .. samples.GroupBy(estimate => estimate.Subject).OrderBy(group => group.Key).Select(group =>
            $"| {name}: {Plural(group.Key)} | {string.Join(" | ", _horizons.Select(horizon => Describe(
                [.. group.Where(estimate => estimate.Ahead >= horizon.From && estimate.Ahead < horizon.To)
                    .Select(estimate => estimate.Error).Order()])))} |"),
    ];

    private static string Describe(double[] errors) => errors.Length == 0 ? "" : string.Create(
        CultureInfo.InvariantCulture, $"{100 * errors[errors.Length / 2]:0}% ({100 * errors[errors.Length * 9 / 10]:0}%)");

    private static string Plural(EstimateTrial.Subject subject) => subject switch
    {
        EstimateTrial.Subject.Job => "jobs",
        EstimateTrial.Subject.Batch => "batches",
        _ => "clients",
    };
}
