using System.Globalization;
using JobNode.Harness;

namespace JobNode.Bench.Growth;

/// <summary>Drives every route on a small, a large and an old queue, to find work that grows with the size or the age.</summary>
internal static class GrowthBenchmark
{
    private const double MaxDelayMs = 100;
    private const int CostlyRows = 9;

    public static async Task<string> RunAsync(BenchRun run)
    {
        int[] clients = run.IsQuick ? [600, 1_200] : [1_000, 10_000];
        int passed = run.IsQuick ? 20_000 : 10 * clients[0] * GrowthState.JobsPerClient;
        List<Task<Figures>> queues = [];
        foreach ((int size, int age) in new[] { (clients[0], 0), (clients[1], 0), (clients[0], passed) })
        {
            queues.Add(MeasureAsync(run, size, age));
            if (!run.IsQuick)
            {
                // A smoke test runs all at once.
                await queues[^1];
            }
        }

        Figures[] all = await Task.WhenAll(queues);
        ServerProcess.KillAll();
        GrowthRequest[] slow =
            [.. GrowthRequest.All.Where(request => all.Max(queue => queue.Costs[request].DelayMs) > MaxDelayMs)];
        string slowNames = slow.Length == 0 ? "No request" : $"**{string.Join("; ", slow.Select(NameOf))}**";
        IEnumerable<GrowthRequest> shown = GrowthRequest.All.Skip(1)
            .OrderByDescending(request => all.Max(queue => queue.Costs[request].CpuMs))
            .Take(CostlyRows)
            .Prepend(GrowthRequest.All[0])
            .Union(slow);
        return $"""
            Each cell has three figures, for a small, a large and an old queue. The small one has {clients[0]:N0} clients and
            {clients[0] * GrowthState.JobsPerClient:N0} jobs, and the large one {clients[1]:N0} clients and
            {clients[1] * GrowthState.JobsPerClient:N0} jobs. There are about as many batches, owners of one batch, senders,
            pauses and leases as clients. The old queue is the small one after {passed:N0} more jobs were pulled or cancelled,
            while a few between them stayed pending, paused, leased or unpulled. The node, a cluster's only voter, then has
            {all[0].Megabytes:N0}, {all[1].Megabytes:N0} and {all[2].Megabytes:N0} MB. A worker does the hashing.

            A request is repeated for a third of a second, while another client enqueues a job every 10 ms. CPU time is the
            median per request, and includes those enqueues if it is long. Memory is the growth of the resident set. The longest
            hold of the state lock is the upper bound of its histogram bucket. It and the longest enqueue include the node's
            background work and one scrape, as the row of `/livez` shows.

            {slowNames} delayed an enqueue by over {MaxDelayMs} ms.
            The table has `/livez`, the {CostlyRows} requests with the most CPU time, and any named here. The command prints all.

            | request | CPU, ms | memory, MB | longest hold, ms | longest enqueue, ms |
            | --- | --- | --- | --- | --- |
            {string.Join('\n', shown.Select(request => RowOf(request, all)))}
            """;
    }

    private static async Task<Figures> MeasureAsync(BenchRun run, int clients, int passed)
    {
        string directory = Path.Combine(run.Directory, $"growth-{clients}-{passed}");
        using GrowthNode node = await GrowthNode.StartAsync(run.Binary, directory, clients);
        if (GrowthRequest.FindMissingRoutes(await node.ReadOpenApiAsync()).ToArray() is { Length: > 0 } missing)
        {
            throw new InvalidOperationException($"Add these routes to GrowthRequest.All: {string.Join(", ", missing)}.");
        }

        await node.AgeAsync(passed);

        // The first request warms up both sides, and skips the holds of the start.
        await node.MeasureAsync(GrowthRequest.All[0]);
        var figures = new Figures(node.ResidentMegabytes, []);
        foreach (GrowthRequest request in GrowthRequest.All)
        {
            figures.Costs[request] = await node.MeasureAsync(request);
            Console.WriteLine($"{clients,6} clients, {passed,7} passed {RowOf(request, figures)}");
        }

        if (!run.IsQuick)
        {
            ServerProcess.KillAll();
            Directory.Delete(directory, recursive: true);
        }

        return figures;
    }

    private static string NameOf(GrowthRequest request) => $"`{request.Route}` {request.Case}".TrimEnd();

    private static string RowOf(GrowthRequest request, params Figures[] queues)
    {
        return $"| {NameOf(request)} | {Cell(cost => cost.CpuMs, "0.0")} | {Cell(cost => Math.Max(0, cost.Megabytes), "0")} | "
            + $"{Cell(cost => cost.HoldMs, "0.#")} | {Cell(cost => cost.DelayMs, "0")} |";

        string Cell(Func<GrowthCost, double> read, string format) => string.Join(" / ", queues
            .Select(queue => read(queue.Costs[request]))
            .Select(value => double.IsNaN(value) ? "-" : value.ToString(format, CultureInfo.InvariantCulture)));
    }

    private sealed record Figures(double Megabytes, Dictionary<GrowthRequest, GrowthCost> Costs);
}
