using System.CommandLine;
using System.Text.Json;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client.Api;
using JobNode.Settings.Text;
using Spectre.Console;

namespace JobNode.Cli.Queues;

/// <summary><c>jobnode batches</c>.</summary>
internal static class BatchesVerb
{
    public static Verb Create()
    {
        var verb = new Verb(
            "batches",
            "List batches with their progress and time left.",
            "jobnode batches",
            "jobnode batches --all-clients",
            "jobnode batches --close photos  # its sender has stopped for good");
        SelectionFlags selection = new SelectionFlags(verb).WithClients("Count only jobs");
        Option<string?> close = verb.Define(
            Flags.Filter("--close", "NAME", "Accept an incomplete batch as it is: it no longer waits for its senders."));
        verb.DefineJson("Print the array that GET /batches returns, on one line.");
        return verb.WithApiAction((parsed, api, cancellation) =>
        {
            if (parsed.GetValue(close) is { } name)
            {
                return CloseAsync(parsed, api, name, cancellation);
            }

            return ListAsync(parsed, api, selection.Read(parsed), cancellation);
        });
    }

    /// <summary>Scripts get the headers and states that they rely on.</summary>
    internal static ResponsiveTable BuildTable(IEnumerable<BatchView> batches, bool isForScript)
    {
        ResponsiveTable table = isForScript
            ? new("NAME", "STATE", ">DONE", ">JOBS", ">LEFT", ">TO PULL", "OWNERS")
            : new("~/NAME", "STATE", ">PROGRESS", ">JOBS", ">LEFT", "?>TO PULL", "?CLIENTS");
        foreach (BatchView batch in batches)
        {
            string state = batch.State == BatchStates.Done && !isForScript ? "completed" : batch.State!;
            table.AddRow(
                Style.Plain,
                batch.Name,
                state,
                ChainProgress.Abbreviate(batch),
                $"{Batches.DoneOf(batch)}/{batch.Total}",
                Terminal.ShortEstimate(batch.EtaSeconds),
                $"{(batch.Secret ? 0 : batch.Completed)}",
                DescribeOwners(batch.Owners ?? []));
        }

        return table;
    }

    private static string DescribeOwners(IReadOnlyList<string> owners) =>
        owners.Count > 2 ? $"{owners[0]} and {owners.Count - 1} others" : string.Join(", ", owners);

    private static async Task CloseAsync(ParseResult parsed, ApiClient api, string name, CancellationToken cancellation)
    {
        // The read fails if there is no such batch.
        await Batches.ReadAsync(api, new JobSelection { Batch = name, IsAllClients = true }, cancellation);
        await api.ChangeAsync(parsed, HttpMethod.Delete, $"/senders?batch={Uri.EscapeDataString(name)}", cancellation);
    }

    private static async Task ListAsync(
        ParseResult parsed, ApiClient api, JobSelection selection, CancellationToken cancellation)
    {
        await api.ConnectAsync(cancellation);
        selection = await new JobScope(parsed, api, selection).FixAsync(cancellation);
        List<BatchView> batches = await Batches.ListAsync(api, selection, cancellation)
            .OrderBy(batch => batch.Name, StringComparer.Ordinal).ToListAsync(cancellation);
        if (parsed.AsJson)
        {
            await parsed.Out.WriteLineAsync(
                JsonSerializer.Serialize(batches, ApiJson.Default.ListBatchView), CancellationToken.None);
            return;
        }

        Terminal.Open(parsed.Out).Write(BuildTable(batches, isForScript: !Terminal.IsTerminal(parsed.Out)));
        IEnumerable<BatchView> incomplete = batches.Where(batch => batch.State == BatchStates.Incomplete);
        parsed.WriteNotices([.. incomplete.Select(batch => DescribeIncomplete(batch, selection))]);
        IEnumerable<BatchView> failing = batches.Where(batch => batch.AwaitingRetry > 0);
        parsed.WriteNotices([.. failing.Select(batch => $"in {batch.Name}, {HumanFormat.AwaitingRetry(batch.AwaitingRetry)}.")]);
        if (selection.MayHideOthers && await HaveOtherClientsBatchesAsync(api, selection, cancellation))
        {
            parsed.WriteNotice("other clients have jobs in batches too; --all-clients counts everybody's.");
        }
    }

    private static string DescribeIncomplete(BatchView batch, JobSelection selection) =>
        $"{batch.Name} is incomplete: {string.Join(' ', Batches.DescribeSenders(batch.Senders, batch.Name, selection))}";

    private static ValueTask<bool> HaveOtherClientsBatchesAsync(
        ApiClient api, JobSelection own, CancellationToken cancellation) =>
        Batches.ListAsync(api, own.OfAllClients, cancellation)
            .AnyAsync(batch => batch.Owners!.Any(owner => owner != own.Client), cancellation);
}
