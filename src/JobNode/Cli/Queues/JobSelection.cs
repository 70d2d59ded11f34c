using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Settings;

namespace JobNode.Cli.Queues;

/// <summary>
/// The jobs that a command line selects, by ID or by filter. Without <c>--client</c> or <c>--all-clients</c>, a filter selects
/// the caller's own jobs, or everybody's if the caller has none (<see cref="JobScope"/>).
/// </summary>
internal sealed record JobSelection
{
    private const string IdsName = "ID";
    private const string AllClientsName = "--all-clients";

    private static readonly string[] FilterNames = ["--batch", "--client", "--search", "--state"];

    public IReadOnlyList<string> Ids { get; init; } = [];

    public string? Batch { get; init; }

    public string? Client { get; init; }

    public string? Search { get; init; }

    public string? State { get; init; }

    public bool IsAllClients { get; init; }

    /// <summary>Whether <see cref="JobScope"/> chose the clients, rather than a flag.</summary>
    public bool IsDefaultScope { get; init; }

    /// <summary>Whether the jobs of other clients are left out although no flag says so.</summary>
    public bool MayHideOthers => IsDefaultScope && !IsAllClients;

    /// <summary>The same filter for all clients.</summary>
    public JobSelection OfAllClients => this with { Client = null, IsAllClients = true };

    /// <summary>Whether requests carry <c>Prefer: own-jobs</c>.</summary>
    public bool PrefersOwnJobs => Client is null && !IsAllClients;

    public bool HasFilter => (Batch ?? Client ?? Search ?? State) is not null;

    /// <summary>The flags that select the same batch and clients in a suggested command, with a leading space.</summary>
    public string AsFlags => (Batch is null ? "" : $" --batch {InputParser.ShellQuote(Batch)}")
        + (IsDefaultScope ? ""
            : Client is not null ? $" --client {InputParser.ShellQuote(Client)}"
            : IsAllClients ? $" {AllClientsName}"
            : "");

    public static Argument<string[]> IdsArgument()
    {
        var ids = new Argument<string[]>(IdsName)
        {
            Description = "Job IDs, as printed by enqueue.",
            Arity = ArgumentArity.ZeroOrMore,
        };
        ids.Validators.Add(result =>
        {
            if (result.Tokens.Any(token => string.IsNullOrWhiteSpace(token.Value)))
            {
                result.AddError("A job ID is empty.");
            }
        });
        return ids;
    }

    public static Option<string?> BatchFlag(string description) => FilterFlag("--batch", "NAME", description).Alias("-b");

    /// <param name="description">The start of a sentence, such as "Only jobs".</param>
    public static Option<string?> ClientFlag(string description) =>
        FilterFlag("--client", "NAME", $"{description} from this client (its token name or address).");

    public static Option<string?> SearchFlag(string description) => FilterFlag("--search", "TEXT", description);

    public static Option<bool> AllClientsFlag(string description = "The default is your own jobs, if you have any.") =>
        Flags.Switch(AllClientsName, $"Include the jobs of all clients. {description}");

    /// <summary>Rejects an empty value, which usually comes from an unset shell variable and would match every job.</summary>
    public static Option<string?> FilterFlag(string name, string valueName, string description)
    {
        Option<string?> flag = Flags.Text(name, valueName, description);
        flag.Validators.Add(result =>
        {
            // Without quotes, the variable vanishes and the next flag becomes the value.
            IEnumerable<Option> flags = flag.Parents.OfType<Command>().SelectMany(command => command.Options);
            if (result.Tokens.Any(token => string.IsNullOrWhiteSpace(token.Value)
                || flags.Any(other => other.Name == token.Value.Split('=')[0])))
            {
                result.AddError($"{name} is empty. Specify a value, or omit the flag.");
            }
        });
        return flag;
    }

    /// <summary>Reads whichever of the selection's flags the command has. Arguments override environment variables.</summary>
    /// <exception cref="CliException">The flags contradict each other.</exception>
    public static JobSelection Of(ParseResult parsed)
    {
        Command command = parsed.CommandResult.Command;
        string? ValueOf(string flag) =>
            command.Options.Any(option => option.Name == flag) ? parsed.GetValue<string>(flag) : null;

        if (command.Arguments.Count > 0 && parsed.GetValue<string[]>(IdsName) is { Length: > 0 } ids)
        {
            return FilterNames.FirstOrDefault(flag => ValueOf(flag) is not null && !parsed.IsFromVariable(flag)) is { } filter
                ? throw new CliException(ExitCode.Usage, $"specify either job IDs or a filter such as {filter}, not both.")
                : new JobSelection { Ids = ids };
        }

        (string? client, bool isAllClients) = (ValueOf("--client"), parsed.GetValue<bool>(AllClientsName));
        if (client is not null && isAllClients)
        {
            (client, isAllClients) = parsed.IsFromVariable(AllClientsName) ? (client, false)
                : parsed.IsFromVariable("--client") ? (default(string), true)
                : throw new CliException(ExitCode.Usage, $"--client and {AllClientsName} cannot be used together.");
        }

        return new JobSelection
        {
            Batch = ValueOf("--batch"),
            Client = client,
            Search = ValueOf("--search"),
            State = ValueOf("--state"),
            IsAllClients = isAllClients,
        };
    }

    /// <summary>Returns the canonical form of a job ID.</summary>
    /// <exception cref="CliException">The text is not a complete ID.</exception>
    public static string ParseId(string text) => JobId.TryParse(text, out JobId id) ? id.ToString() : throw new CliException(
        $"'{text}' is not a job ID. To select jobs by name or by the end of an ID, use --search.");

    /// <summary>Appends the filter to the query of a path.</summary>
    public string AppendTo(string path)
    {
        foreach ((string name, string? value) in (ReadOnlySpan<(string, string?)>)
            [("state", State), ("batch", Batch), ("client", Client), ("search", Search)])
        {
            path += value is null ? "" : $"{(path.Contains('?') ? '&' : '?')}{name}={Uri.EscapeDataString(value)}";
        }

        return path;
    }

    /// <summary>Runs the action for each ID and its index; one failure does not stop the rest.</summary>
    /// <returns>The exit code.</returns>
    public async Task<int> ForEachIdAsync(ParseResult parsed, Func<string, int, Task> action)
    {
        int code = 0;
        foreach ((int index, string id) in Ids.Index())
        {
            try
            {
                await action(id, index);
            }
            catch (CliException failure) when (failure.Code == ExitCode.Failed && Ids.Count > 1)
            {
                parsed.WriteNotice($"{(failure.Message.Contains(id, StringComparison.Ordinal) ? "" : $"{id}: ")}{failure.Message}");
                code = ExitCode.Failed;
            }
        }

        return code;
    }
}
