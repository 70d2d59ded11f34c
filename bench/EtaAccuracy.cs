using System.Globalization;
using JobNode.Tests.Scheduler;

namespace JobNode.Bench;

/// <summary>Compares ETAs with actual completion times in a simulation (<see cref="EstimateTrial"/>).</summary>
internal static class EtaAccuracy
{
    private const string Introduction = """
        The dispatcher is real, while the workers and the clock are simulated. Five clients submit a million short jobs, a few
        very long ones, batches of varying size and priority, and single jobs of varying length. One client arrives late, and
        ETAs from before its arrival are excluded. On the busy machine, other processes take half of the CPU from then on.

        Each cell is the median relative error of the ETAs, with the 90th percentile (p90) in parentheses.

        """;

    private static readonly (string Name, double From, double To)[] _horizons =
    [
        ("about a minute ahead", 30, 120),
        ("about ten minutes ahead", 300, 1_200),
        ("about an hour ahead", 1_800, 7_200),
    ];

    /// <returns>The method and the table, in Markdown.</returns>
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
