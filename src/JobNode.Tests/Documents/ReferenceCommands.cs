using System.CommandLine;
using System.Text.RegularExpressions;
using JobNode.Cli;
using JobNode.Cli.Http;
using static JobNode.Tests.Documents.ReferencePage;

namespace JobNode.Tests.Documents;

/// <summary>The reference's sections on the CLI: commands, flags, environment variables and exit codes.</summary>
internal static partial class ReferenceCommands
{
    private static readonly string[] FlagHeaders = ["argument or flag", "variable", "default", "description"];

    private static readonly Dictionary<int, string> ExitCodes = new()
    {
        [0] = "Success.",
        [ExitCode.Failed] = "The command failed: for example, a request was rejected or a result is wrong.",
        [ExitCode.Usage] = "Usage error: an invalid flag, argument or variable.",
        [ExitCode.Unreachable] = "The node is unreachable or timed out.",
        [ExitCode.NoLeader] = "The node reaches no leader, or it responded with 503 for another reason.",
        [ExitCode.Interrupted] = "Interrupted by SIGINT, SIGTERM or SIGHUP before the work was done.",
    };

    /// <summary>Listed by hand, because libraries read most of them.</summary>
    private static readonly (string Name, string Description)[] OtherVariables =
    [
        ("JOBNODE_TOKEN", "The API token for client commands. `--token-file` takes precedence."),
        ("NO_COLOR", "Disables colors on a terminal."),
        ("TZ", "The time zone of the times that commands print. Defaults to that of `/etc/localtime`."),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "If set, a node also exports metrics and traces to this OTLP collector. Without a "
            + "scheme, gRPC and port 443 use TLS except on loopback, and other HTTP is plain."),
        ("OTEL_EXPORTER_OTLP_INSECURE", "`true` switches off TLS for a gRPC collector whose address has no scheme."),
        ("OTEL_EXPORTER_OTLP_CERTIFICATE", "A PEM file with the collector's CA."),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "`grpc` or `http/protobuf`. Defaults to gRPC on port 4317, and to HTTP on any other."),
        ("OTEL_EXPORTER_OTLP_HEADERS", "Headers for the collector, as `NAME=VALUE,NAME=VALUE`."),
        ("OTEL_EXPORTER_OTLP_METRICS_*", "`ENDPOINT` (a whole URL), `PROTOCOL`, `HEADERS`, `TIMEOUT`, `COMPRESSION`, `INSECURE`, "
            + "`CERTIFICATE`, `CLIENT_CERTIFICATE` and `CLIENT_KEY`, for metrics alone. They take precedence, and the log names "
            + "any whose value is invalid."),
        ("OTEL_EXPORTER_OTLP_TRACES_*", "The same for traces. Logs are not exported."),
        ("OTEL_METRICS_EXPORTER", "If set, metrics are exported only if this list names `otlp`, in any case."),
        ("OTEL_TRACES_EXPORTER", "The same for traces."),
        ("OTEL_SDK_DISABLED", "`true` switches off both exports. `/metrics` still works."),
        ("OTEL_SERVICE_NAME", "The service name in exported telemetry. Defaults to `jobnode`."),
        ("OTEL_RESOURCE_ATTRIBUTES", "Additional resource attributes, as `NAME=VALUE,NAME=VALUE`."),
        ("OTEL_*", "All others are passed to the OpenTelemetry SDK."),
    ];

    public static void Write(ReferencePage page)
    {
        Command[] commands = [.. Descendants(CommandTree.Build((_, _) => Task.FromResult(0)))];
        var client = new Verb("client", "");
        _ = new ConnectionFlags(client);

        page.Add("## Commands");
        page.Add("""
            A flag can also be set by its environment variable; the flag takes precedence. Switches are off by default, and
            their variables accept `yes` or `no`. Every command accepts `--help`, which also shows examples. A value that is
            itself a flag of the command must be attached, as in `--batch=--wait`.
            """);
        Command cancel = commands.Single(command => command.Name == "cancel");
        foreach (Command command in commands.Where(command => command.Action is not null))
        {
            WriteCommand(page, command, client, cancel);
        }

        page.Add("## Client flags");
        page.Add("Accepted by every command that connects to a node. They may also precede the command.");
        page.AddTable(["flag", .. FlagHeaders[1..]], client.Options.Where(flag => !flag.Hidden).Select(RowOf));

        page.Add("## Environment variables");
        page.Add("These are read in addition to the variables of the flags.");
        page.AddTable(
            ["variable", "description"], OtherVariables.Select(variable => new[] { Code(variable.Name), variable.Description }));

        // Indexing fails for an exit code that has no description yet.
        page.Add("## Exit codes");
        page.AddTable(
            ["code", "meaning"],
            typeof(ExitCode).GetFields().Select(field => (int)field.GetRawConstantValue()!).Append(0).Order()
                .Select(code => new[] { $"{code}", ExitCodes[code] }));
    }

    private static void WriteCommand(ReferencePage page, Command command, Command client, Command cancel)
    {
        bool isClient = client.Options.All(shared => command.Options.Any(flag => flag.Name == shared.Name));
        Option[] flags = [.. command.Options.Where(
            flag => !flag.Hidden && !(isClient && client.Options.Any(shared => shared.Name == flag.Name)))];

        // Placeholders get their own code spans, because DocumentTests parses every span that has a command.
        List<string> usage =
        [
            Code(CommandTree.PathOf(command)),
            .. command.Arguments.Select(argument => Code(Help.UsageOf(argument))),
            .. flags.Where(flag => flag.Required).Select(flag => Code(Help.UsageOf(flag))),
        ];
        usage.AddRange(flags.Any(flag => !flag.Required) ? ["[flags]"] : []);
        usage.AddRange(isClient ? ["[[client flags](#client-flags)]"] : []);

        page.Add($"### {CommandTree.PathOf(command)}");
        page.Add(Prose(command.Description));
        page.Add($"Usage: {string.Join(' ', usage)}");
        IEnumerable<string[]> rows = RowsOf(command, flags);

        // The commands that change jobs share one table.
        HashSet<string> ofCancel = [.. RowsOf(cancel, cancel.Options).Select(TextOf)];
        if (command != cancel && ofCancel.IsSubsetOf(RowsOf(command, command.Options).Select(TextOf)))
        {
            page.Add("Takes the arguments and flags of [`jobnode cancel`](#jobnode-cancel).");
            rows = rows.ExceptBy(ofCancel, TextOf);
        }

        page.AddTable(FlagHeaders, rows);

        static string TextOf(string[] row) => string.Join('|', row);
    }

    private static IEnumerable<string[]> RowsOf(Command command, IEnumerable<Option> flags) =>
        command.Arguments.Select(RowOf).Concat(flags.Where(flag => !flag.Hidden).Select(RowOf));

    private static string[] RowOf(Argument argument) =>
    [
        Code(Help.NameOf(argument)),
        "",
        argument.HasDefaultValue ? Code($"{argument.GetDefaultValue()}") : "",
        Prose(argument.Description),
    ];

    /// <summary>Moves the "(default ...)" of the help text to its own column.</summary>
    private static string[] RowOf(Option flag) =>
    [
        Code([.. flag.Aliases, Help.UsageOf(flag)]),
        flag.Parents.OfType<Verb>().Any(verb => !verb.HasVariable(flag)) ? "" : Code(Variables.NameOf(flag)),
        flag.Required ? "required" : Prose(Default().Match(flag.Description!).Groups["value"].Value),
        Prose(Default().Replace(flag.Description!, "")),
    ];

    private static IEnumerable<Command> Descendants(Command command) =>
        command.Subcommands.Where(child => !child.Hidden).SelectMany(child => Descendants(child).Prepend(child));

    [GeneratedRegex(@" \(default:? (?<value>[^)]+)\)", RegexOptions.ExplicitCapture)]
    private static partial Regex Default();
}
