using System.Net;
using JobNode.Api;
using JobNode.Api.Endpoints;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api;

public sealed class OwnershipTests
{
    /// <summary>A token for each column of the table.</summary>
    private static readonly string[] Callers = ["op", "dev", "guest"];

    [Fact]
    public async Task Every_cell_of_the_manuals_table_of_whose_jobs_is_true()
    {
        string[][] rows =
        [
            .. (await File.ReadAllLinesAsync(Repository.PathOf("docs/security-reference.md")))
                .SkipWhile(line => !line.StartsWith("| request | `Prefer: own-jobs` |", StringComparison.Ordinal))
                .Skip(2)
                .TakeWhile(line => line.Length > 0)
                .Select(line => line.Split('|', StringSplitOptions.TrimEntries)[1..^1]),
        ];
        Assert.NotEmpty(rows);
        await using SharedCluster shared = await SharedCluster.StartAsync();
        foreach (string[] row in rows)
        {
            string[] found = await Task.WhenAll(Callers.Select(async caller => (
                await ObserveAsync(shared, caller, row, hasJob: true),
                await ObserveAsync(shared, caller, row, hasJob: false)) switch
            {
                ("both", "bo") => "all",
                ("own", "bo") => "own if any",
                ("own", "none" or "404" or "409") => "own",
                ("bo", "bo") => "bo's",
                (string with, string without) => with == without ? with : $"{with}, or else {without}",
            }));
            Assert.Equal(string.Join(" | ", row), string.Join(" | ", [row[0], row[1], .. found]));
        }
    }

    [Fact]
    public async Task The_scope_own_hides_the_names_of_others_in_the_status_the_events_and_the_metrics()
    {
        await using SharedCluster shared = await SharedCluster.StartAsync(nodes: 3);
        await shared.ChangeAsync("visitor", "pause?batch=merger");
        await shared.ChangeAsync("dev", "cancel?search=layoffs");
        await shared.ChangeAsync("op", "pause?batch=audit&allClients=true");
        await shared.ChangeAsync("op", "pause?client=production");
        await shared.ChangeAsync("guest", "pause?batch=mine");
        string[] names = ["visitor", "merger", "layoffs", "audit", "production"];

        foreach (string route in (string[])["/status", "/events", "/metrics"])
        {
            string text = await ReadAsync("guest", route);
            Assert.All(names, name => Assert.DoesNotContain(name, text));
        }

        Assert.Equal(
            "of client guest in batch mine",
            (await shared.ReadAsync("guest", "GET /status", ApiJson.Default.ClusterStatus)).Queue.PausedWork);
        EventHistoryView history = await shared.ReadAsync("guest", "GET /events", ApiJson.Default.EventHistoryView);
        Assert.Contains(history.Events, entry => entry.Kind == "started");
        Assert.StartsWith("guest paused", Assert.Single(history.Events, entry => entry.Kind == "request").Text);
        string events = await ReadAsync("consumer", "/events");
        Assert.All(names, name => Assert.Contains(name, events));
        Assert.Contains("in batch merger; in batch audit; of client production", await ReadAsync("consumer", "/status"));

        string streamed = await shared.ReadStatusEventAsync("guest");
        Assert.Contains("in batch mine", streamed);
        Assert.All(names, name => Assert.DoesNotContain(name, streamed));

        async Task<string> ReadAsync(string caller, string route) =>
            await (await shared.SendAsync(caller, $"GET {route}")).EnsureSuccessStatusCode().Content.ReadAsStringAsync();
    }

    [Fact]
    public void The_scope_own_hides_the_requests_and_pauses_whose_client_is_unknown()
    {
        var guest = new Caller("guest", IPAddress.Loopback) { IsConfined = true };

        Assert.False(EventHistory.IsVisibleTo(guest, new HistoryEvent { Kind = "request", Text = "guest removed ana" }));
        Assert.Empty(new Report { PausedWork = "of client ana" }.ConfineTo("guest").PausedWork);
    }

    /// <summary>Sends a row's request for a new batch, and returns whose jobs it listed or changed, or its error.</summary>
    private static async Task<string> ObserveAsync(SharedCluster shared, string caller, string[] row, bool hasJob)
    {
        string batch = $"{Guid.NewGuid():N}";
        string settings = $"batch={batch}&iterations={(row[0].Contains("pull", StringComparison.Ordinal) ? 1 : 9)}";
        string other = await shared.EnqueueAsync("production", settings);
        string? own = hasJob ? await shared.EnqueueAsync(caller, settings) : null;
        string request = row[0].Trim('`').Replace("JOB-OF-BO", other).Replace("=bo", "=production")
            .Replace("=B", $"={batch}").Replace("/B", $"/{batch}");
        using HttpResponseMessage response =
            await shared.SendAsync(caller, request, "", row[1] == "yes" ? ["Prefer: own-jobs"] : []);
        if (!response.IsSuccessStatusCode)
        {
            return $"{(int)response.StatusCode}";
        }

        IEnumerable<JobView> jobs = request.StartsWith("GET", StringComparison.Ordinal)
            ? response.Read(ApiJson.Default.JobPage).Jobs
            : (await shared.ListAsync("op", $"batch={batch}")).Where(job => job.Paused || job.State is "pulled" or "cancelled");
        return (jobs.Any(job => job.Id == own), jobs.Any(job => job.Id == other)) switch
        {
            (true, true) => "both",
            (true, false) => "own",
            (false, true) => "bo",
            _ => "none",
        };
    }
}
