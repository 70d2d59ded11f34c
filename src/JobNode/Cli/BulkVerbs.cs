using System.CommandLine;
using JobNode.Api;
using JobNode.Jobs;
using Spectre.Console;

namespace JobNode.Cli;

/// <summary>
/// <c>jobnode cancel</c>, <c>pause</c>, <c>resume</c> and <c>prioritize</c>. Each takes job IDs or the filters of <c>jobnode
/// jobs</c>.
/// </summary>
internal static class BulkVerbs
{
    public static Verb CreateCancel() => Create(
        "cancel",
        "Cancel unfinished jobs, by ID or by filter.",
        "jobnode cancel 0198c0de-0000-7000-8000-000000000000",
        "jobnode cancel --batch photos",
        "jobnode cancel --client ana --search draft");

    public static Verb CreatePause() => Create(
        "pause",
        "Pause unfinished jobs until they are resumed.",
        "jobnode pause --batch photos",
        "jobnode pause --client ana");

    public static Verb CreateResume() => Create(
        "resume",
        "Resume paused jobs.",
        "jobnode resume --batch photos",
        "jobnode resume --state paused            # all of them");

    public static Verb CreatePrioritize()
    {
        Verb verb = Create(
            "prioritize",
            "Change the priority of unfinished jobs.",
            "jobnode prioritize --batch photos --priority 9");
        verb.Add(Flags.Number("--priority", "From 0 to 9; higher runs first.", 0, Limits.MaxPriority).Required());
        return verb;
    }

    private static Verb Create(string name, string summary, params string[] examples) => new Verb(name, summary, examples)
    {
        JobVerbs.IdsArgument(ArgumentArity.ZeroOrMore),
        JobVerbs.BatchFlag("Select jobs in this batch."),
        Flags.Text("--client", "NAME", "Select jobs from this client (its token name or address)."),
        Flags.Text("--search", "TEXT", "Select jobs whose name contains this text."),
        Flags.Choice("--state", "Select jobs in this state; pending means all unfinished ones.", "pending", "running", "paused"),
        Flags.Switch("--yes", "Skip the confirmation prompt shown on a terminal."),
        Flags.Switch("--json", "Print the node's responses, a line of JSON each."),
    }
    .WithApiAction((parsed, client, cancellation) => RunAsync(name, parsed, client, cancellation));

    private static Task<int> RunAsync(string verb, ParseResult parsed, ApiClient client, CancellationToken cancellation)
    {
        string[] ids = parsed.GetValue<string[]>("ID") ?? [];
        string[] selection = [.. ((string[])["batch", "client", "search", "state"])
            .Where(flag => parsed.GetValue<string>($"--{flag}") is not null)
            .Select(flag => $"{flag}={Uri.EscapeDataString(parsed.GetValue<string>($"--{flag}")!)}")];
        if (ids.Length == 0 == (selection.Length == 0))
        {
            throw new CliException(
                ExitCode.Usage, "specify either job IDs or a filter: --batch, --client, --search or --state.");
        }

        string priority = verb == "prioritize" ? $"&priority={parsed.GetRequiredValue<int?>("--priority")}" : "";
        string path = $"/jobs/{(verb == "prioritize" ? "priority" : verb)}?{string.Join('&', selection)}{priority}";
        return JobVerbs.ForEachAsync(parsed, ids.Length > 0 ? [.. ids.Distinct()] : [""], async id =>
        {
            if (id.Length == 0 && !await ConfirmAsync(parsed, client, path, cancellation))
            {
                await parsed.Error.WriteLineAsync("jobnode: nothing was changed.");
                return;
            }

            // Prefer the two DELETE routes where they fit: older nodes support them too.
            (HttpMethod method, string url) = verb != "cancel"
                    ? (HttpMethod.Post, $"{path}{(id.Length > 0 ? $"&search={Uri.EscapeDataString(id)}" : "")}")
                : id.Length > 0 ? (HttpMethod.Delete, $"/jobs/{Uri.EscapeDataString(id)}")
                : selection is [var only] && only.StartsWith("batch=", StringComparison.Ordinal)
                    ? (HttpMethod.Delete, $"/batches/{only["batch=".Length..]}")
                : (HttpMethod.Post, path);

            // Cancelling a single job is idempotent, so it needs no key.
            string? key = verb == "cancel" && id.Length > 0 ? null : ApiClient.NewKey();
            await client.ChangeAsync(parsed, method, url, cancellation, key);
        });
    }

    /// <summary>In an interactive session, shows the result of a dry run and asks for confirmation.</summary>
    private static async Task<bool> ConfirmAsync(
        ParseResult parsed, ApiClient client, string path, CancellationToken cancellation)
    {
        if (parsed.GetValue<bool>("--yes") || Console.IsInputRedirected || !new AnsiConsoleOutput(parsed.Error).IsTerminal)
        {
            return true;
        }

        string dryRun = await client.SendAsync(HttpMethod.Post, $"{path}&dryRun=true", cancellation);
        await parsed.Error.WriteAsync($"{ApiClient.Deserialize(dryRun, ApiJson.Default.ChangedJobs).Detail} Continue? (y/n) ");
        return Console.ReadLine()?.Trim().StartsWith('y') == true;
    }
}
