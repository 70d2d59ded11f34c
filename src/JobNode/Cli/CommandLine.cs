using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;
using System.CommandLine.Parsing;
using System.ComponentModel;
using System.Runtime.InteropServices;
using JobNode.Api;
using JobNode.Cli.Chains;
using JobNode.Cli.Files;
using JobNode.Cli.Http;
using JobNode.Cli.Legacy;
using JobNode.Cli.Operations;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Settings;

namespace JobNode.Cli;

/// <summary>Exit codes, shared by all commands.</summary>
internal static class ExitCode
{
    public const int Failed = 1;
    public const int Usage = 2;
    public const int Unreachable = 3;
    public const int NoLeader = 4;

    /// <summary>The shell convention for SIGINT: 128 + 2.</summary>
    public const int Interrupted = 130;
}

/// <summary>Terminates a command with an error message and an exit code.</summary>
internal sealed class CliException(int code, string message) : Exception(message)
{
    public CliException(string message)
        : this(ExitCode.Failed, message)
    {
    }

    public int Code => code;

    /// <summary>The node's response, if it rejected a request.</summary>
    public ProblemView? Problem { get; init; }

    /// <summary>Whether the node is too old to know the route or one of the parameters.</summary>
    public bool IsUnsupported => Problem?.Type
        is "/problems/parameter-invalid" or "/problems/method-not-allowed" or "/problems/path-unknown";

    /// <summary>Whether this node or a voter is too old for the request.</summary>
    public bool NeedsUpgrade => IsUnsupported || Problem?.Type == "/problems/node-outdated";
}

/// <summary>A command with examples in its help.</summary>
internal sealed class Verb(string name, string description, params string[] examples) : Command(name, description)
{
    public IReadOnlyList<string> Examples { get; } = examples;

    /// <summary>Null unless the command has <c>--json</c>.</summary>
    public Option<bool>? Json { get; private set; }

    /// <summary>Null unless the command connects to a node.</summary>
    public ConnectionFlags? Connection { get; private set; }

    /// <summary>Adds a flag, and returns it for the action to read. The help lists flags in this order.</summary>
    public Option<T> Define<T>(Option<T> flag)
    {
        Add(flag);
        return flag;
    }

    public Argument<T> Define<T>(Argument<T> argument)
    {
        Add(argument);
        return argument;
    }

    public void DefineJson(string description = "Print a line of JSON: {\"detail\"}.") =>
        Json = Define(Flags.Switch("--json", description));

    /// <summary>Adds the connection flags and passes a client to the action.</summary>
    public Verb WithApiAction(Func<ParseResult, ApiClient, CancellationToken, Task<int>> action)
    {
        Connection = new ConnectionFlags(this);
        return WithAction(async (parsed, cancellation) =>
        {
            using ApiClient client = ConnectionFlags.Connect(parsed);
            return await action(parsed, client, cancellation);
        });
    }

    /// <summary>Overload for actions that report failure only by throwing.</summary>
    public Verb WithApiAction(Func<ParseResult, ApiClient, CancellationToken, Task> action) =>
        WithApiAction(async (parsed, client, cancellation) =>
        {
            await action(parsed, client, cancellation);
            return 0;
        });

    public Verb WithAction(Func<ParseResult, CancellationToken, Task<int>> action)
    {
        SetAction(action);
        return this;
    }

    public Verb WithAction(Func<ParseResult, CancellationToken, Task> action)
    {
        SetAction(action);
        return this;
    }
}

/// <summary>What a command receives from its environment, besides the output and error writers.</summary>
internal sealed class VerbInvocation(TimeProvider time) : InvocationConfiguration
{
    public TimeProvider Time => time;

    /// <inheritdoc cref="CommandLine.Answers"/>
    public TextReader? Answers { get; init; }

    /// <summary>The names of the environment variables that supplied a flag.</summary>
    public IReadOnlyList<string> UsedVariables { get; init; } = [];

    /// <summary>While a progress bar is shown, the control codes that erase it; otherwise empty.</summary>
    public string EraseBar { get; set; } = "";
}

/// <summary>Parses arguments and environment variables, runs the command, and maps failures to exit codes.</summary>
/// <param name="serve">Runs a node until the token is cancelled.</param>
internal sealed class CommandLine(Func<NodeOptions, CancellationToken, Task<int>> serve)
{
    /// <summary>Everything after this token is positional, even if it starts with a dash.</summary>
    private const string EndOfFlags = "--";

    /// <summary>Treats an argument such as @list as a file name rather than a response file.</summary>
    private static readonly ParserConfiguration NoResponseFiles = new() { ResponseFileTokenReplacer = null };

    public TextWriter Output { get; init; } = Console.Out;

    public TextWriter Error { get; init; } = Console.Error;

    /// <summary>Answers to confirmation prompts. By default, standard input if the session is interactive.</summary>
    public TextReader? Answers { get; init; }

    public Variables Variables { get; init; } = Variables.FromEnvironment();

    public TimeProvider Time { get; init; } = TimeProvider.System;

    public async Task<int> RunAsync(IReadOnlyList<string> arguments)
    {
        const int SignalDebounceMs = 500;
        using var stop = new CancellationTokenSource();
        long stoppedAt = 0;
        void OnSignal(PosixSignalContext signal)
        {
            // The first Ctrl-C cancels the command; the second exits immediately. Debounced because timeout(1) sends each signal
            // twice.
            signal.Cancel = true;
            if (!stop.IsCancellationRequested)
            {
                stoppedAt = Time.GetTimestamp();
                stop.Cancel();
            }
            else if (Time.GetElapsedTime(stoppedAt).TotalMilliseconds > SignalDebounceMs)
            {
                Environment.Exit(ExitCode.Interrupted);
            }
        }

        using PosixSignalRegistration interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, OnSignal);
        using PosixSignalRegistration terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, OnSignal);

        // SIGHUP means that the terminal was closed. 'serve' installs its own handler.
        using PosixSignalRegistration? hangUp =
            arguments is ["serve", ..] ? null : PosixSignalRegistration.Create(PosixSignal.SIGHUP, OnSignal);
        try
        {
            // Scripts with CRLF line endings leave a CR on the last argument.
            string[] words = [.. arguments.Where(word => word != "\r").Select(word => word.TrimEnd('\r'))];
            return await RunVerbAsync(
                words switch
                {
                    ["help" or "/h" or "/?", ..] => [.. words[1..], "--help"],

                    // Shell completion. System.CommandLine fails on a partial --flag=value.
                    [['[', 's', ..] suggest, var line] => [suggest, line.Replace('=', ' ')],
                    _ => words,
                },
                stop.Token);
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            return ExitCode.Interrupted;
        }
        catch (IOException error) when (StandardOutput.IsBrokenPipe(error))
        {
            // The reader exited early, as in 'jobnode jobs | head'. Not an error.
            return 0;
        }
        catch (Exception error)
        {
            await Error.WriteLineAsync("jobnode: " + error switch
            {
                FileNotFoundException { FileName: null } => "the current directory no longer exists. Change to another one.",
                CliException or IOException or InvalidDataException or UnauthorizedAccessException
                    or PlatformNotSupportedException or Win32Exception => error.Message,
                _ => $"this should not have happened: {error.Message.ReplaceLineEndings(" ").TrimEnd('.')}. "
                    + "Please report it with the command and the output of 'jobnode version'.",
            });
            return (error as CliException)?.Code ?? ExitCode.Failed;
        }
    }

    /// <summary>Builds the command tree, from which the help, completions, man page and reference are generated.</summary>
    public RootCommand BuildTree()
    {
        var root = new RootCommand(
            "Iterated SHA-512 and SHA-256 on a cluster: submit jobs to any node, pull results from any node.")
        {
            ServeVerb.Create(serve),
            StatusVerbs.CreateStatus(),
            StatusVerbs.CreateTop(),
            EventsVerb.Create(),
            HealthVerb.Create(),
            EnqueueVerb.Create(),
            JobsVerb.Create(),
            BatchesVerb.Create(),
            ResultsVerb.Create(),
            PullVerb.Create(),
            WaitVerb.Create(),
            BulkVerbs.CreateCancel(),
            BulkVerbs.CreatePause(),
            BulkVerbs.CreateResume(),
            BulkVerbs.CreatePrioritize(),
            VerifyVerb.Create(),
            LockVerb.Create(),
            UnlockVerb.Create(),
            MemberVerbs.CreateMembers(),
            MemberVerbs.CreateTransfer(),
            MemberVerbs.CreateDrain(),
            CertsVerb.Create(),
            DataVerbs.CreateBackup(),
            DataVerbs.CreateRestore(),
            DataVerbs.CreateRecover(),
            DataVerbs.CreateCheck(),
            BenchVerb.Create(),
            BurnInVerb.Create(),
            ShellVerbs.CreateCompletion(),
            ShellVerbs.CreateMan(),
            ShellVerbs.CreateVersion(),
        };
        LegacyNames.AddTo(root);
        HelpOption help = root.Options.OfType<HelpOption>().Single();

        // These are switches on Windows but valid paths on Linux.
        help.Aliases.Remove("/h");
        help.Aliases.Remove("/?");
        help.Action = new HelpWithExamples((HelpAction)help.Action!);
        return root;
    }

    private async Task<int> RunVerbAsync(string[] arguments, CancellationToken cancellation)
    {
        RootCommand root = BuildTree();
        arguments = SplitEmptyValues(arguments, root.Parse(arguments, NoResponseFiles).CommandResult.Command);
        (string[] all, List<(string Name, string Value)> variables) =
            AddVariables(arguments, root.Parse(arguments, NoResponseFiles));
        ParseResult parsed = root.Parse(all, NoResponseFiles);
        foreach (string? warning in LegacyNames.FindWarnings(parsed, Variables).Append(Variables.FindUnknown(parsed)))
        {
            await Error.WriteAsync(warning is null ? "" : $"jobnode: {warning}\n");
        }

        if (parsed.Action is not ParseErrorAction errors)
        {
            RejectUnknownFlags(parsed, all);
            var settings = new VerbInvocation(Time)
            {
                Output = Output,
                Error = Error,
                Answers = Answers,
                UsedVariables = [.. variables.Select(used => used.Name)],
                EnableDefaultExceptionHandler = false,
                ProcessTerminationTimeout = null,
            };
            try
            {
                return await parsed.InvokeAsync(settings, cancellation);
            }
            catch (Exception error) when (error is CliException or IOException
                && FindRelatedVariable(error, variables) is { Name: not null } cause)
            {
                throw new CliException(
                    (error as CliException)?.Code ?? ExitCode.Failed,
                    $"{error.Message.TrimEnd('.')}. The variable {cause.Name} is set to {cause.Value}: change it, or run 'unset "
                    + $"{cause.Name}'.");
            }
        }

        Command command = parsed.CommandResult.Command;
        if (command.Subcommands.Count > 0 && parsed.UnmatchedTokens is [[not '-', ..] word, ..])
        {
            throw new CliException(
                ExitCode.Usage,
                $"Unknown command '{word}'.{Suggestions.ForCommand(word, command)} Run '{PathOf(command)} --help' for usage.");
        }

        errors.ShowHelp = arguments.Length == 0;
        errors.ShowTypoCorrections = false;
        await parsed.InvokeAsync(new InvocationConfiguration { Output = Error, Error = Error }, cancellation);
        foreach (string flag in parsed.UnmatchedTokens.Where(token => token.StartsWith('-')))
        {
            await Error.WriteAsync(Suggestions.ForFlag(flag, command) is { Length: > 0 } hint ? $"{hint.TrimStart()}\n" : "");
        }

        if (variables.Count > 0)
        {
            await Error.WriteLineAsync($"Set by environment variables: {string.Join(", ", variables.Select(used => used.Name))}");
        }

        if (!errors.ShowHelp)
        {
            await Error.WriteLineAsync($"Run '{PathOf(command)} --help' for usage.");
        }

        return ExitCode.Usage;
    }

    /// <summary>Injects environment variables as flags so that both get the same validation. Explicit flags win.</summary>
    private (string[] Arguments, List<(string Name, string Value)> Used) AddVariables(string[] arguments, ParseResult parsed)
    {
        Command command = parsed.CommandResult.Command;
        var flags = new List<string>();
        var used = new List<(string Name, string Value)>();
        foreach (Option option in command.Options.Where(
            option => option is not (HelpOption or LegacyFlag) && parsed.GetResult(option) is null or { Implicit: true }))
        {
            (string? value, string? variable) = LegacyNames.FindValue(option, parsed, Variables);
            if (value is not null)
            {
                flags.Add($"{option.Name}={value}");
                used.AddRange(variable is null ? [] : [(variable, value)]);
            }
        }

        int depth = PathOf(command).Count(c => c == ' ');
        IEnumerable<string> all = [.. arguments.Take(depth), .. flags, .. arguments.Skip(depth)];
        int count = all.TakeWhile(argument => argument != EndOfFlags).Count();
        return ([.. all.Take(count).Select(argument => NormalizeSwitch(argument, command)), .. all.Skip(count)], used);
    }

    /// <summary>Finds the variable that supplied the address or path in an error; the user may have forgotten it.</summary>
    private static (string? Name, string Value) FindRelatedVariable(
        Exception error, List<(string Name, string Value)> variables) =>
        variables.Find(
            used => used.Value.AsSpan().ContainsAny(':', '/') && error.Message.Contains(used.Value, StringComparison.Ordinal));

    /// <summary>System.CommandLine would accept a misspelled flag as a file name or ID.</summary>
    private static void RejectUnknownFlags(ParseResult parsed, string[] arguments)
    {
        string[] maybeFlags = [.. arguments.TakeWhile(argument => argument != EndOfFlags)];
        string? unknown = parsed.CommandResult.Children.OfType<ArgumentResult>()
            .SelectMany(result => result.Tokens)
            .Select(token => token.Value)
            .FirstOrDefault(word => word.Length > 1 && word[0] == '-' && maybeFlags.Contains(word));
        if (unknown is not null)
        {
            Command command = parsed.CommandResult.Command;
            string hint = Suggestions.ForFlag(unknown, command) is { Length: > 0 } nearest ? nearest
                : command.Arguments.All(argument => argument.Name == "ID") ? ""
                : $" For a file of that name, write ./{unknown}.";
            throw new CliException(ExitCode.Usage, $"Unknown flag {unknown}.{hint} Run '{PathOf(command)} --help' for usage.");
        }
    }

    /// <summary>System.CommandLine would take the argument after <c>--client=</c> as its value.</summary>
    private static string[] SplitEmptyValues(string[] arguments, Command command)
    {
        HashSet<string> empty = [.. command.Options.Where(option => option.ValueType == typeof(string))
            .SelectMany(option => option.Aliases.Append(option.Name)).Select(name => $"{name}=")];
        int count = arguments.TakeWhile(argument => argument != EndOfFlags).Count();
        return [.. arguments.SelectMany<string, string>(
            (word, i) => i < count && empty.Contains(word) ? [word[..^1], ""] : [word])];
    }

    /// <summary>
    /// System.CommandLine accepts only true and false, and would parse the "yes" of --insecure=yes as positional.
    /// </summary>
    private static string NormalizeSwitch(string argument, Command command)
    {
        string[] parts = argument.Split('=', 2);
        Option? option = parts.Length < 2 ? null : command.Options.FirstOrDefault(
            option => option.ValueType == typeof(bool) && option.Aliases.Append(option.Name).Contains(parts[0]));
        return option is null ? argument
            : InputParser.TryParseBool(parts[1], out bool value) ? $"{parts[0]}={value}"
            : throw new CliException(
                ExitCode.Usage,
                $"Invalid value '{parts[1]}' for {option.Name} ({Variables.NameOf(option)}): expected yes or no.");
    }

    /// <summary>For example <c>jobnode members remove</c>.</summary>
    public static string PathOf(Command command) => command.Parents.OfType<Command>().FirstOrDefault() is { } parent
        ? $"{PathOf(parent)} {command.Name}"
        : "jobnode";
}

/// <summary>The standard help, followed by examples.</summary>
internal sealed class HelpWithExamples(HelpAction help) : SynchronousCommandLineAction
{
    private static readonly string[] RootExamples =
    [
        "jobnode serve                                   # start a single-node cluster",
        "jobnode enqueue file.bin --iterations 3 --wait  # run a job, print its result",
        "jobnode enqueue photos/ -i 1000 --wait >sums    # the same for a directory",
        "jobnode status                                  # show the cluster's health",
        "jobnode top                                     # the same, live",
    ];

    /// <summary>Width in columns. Defaults to the terminal's.</summary>
    public int Width { set => help.MaxWidth = value; }

    public override bool ClearsParseErrors => true;

    public override int Invoke(ParseResult parseResult)
    {
        help.Invoke(parseResult);
        IReadOnlyList<string> examples = (parseResult.CommandResult.Command as Verb)?.Examples ?? RootExamples;
        parseResult.Out.WriteLine(
            $"""
            Examples:
              {string.Join("\n  ", examples)}

            Every flag has an environment variable: --data-dir is JOBNODE_DATA_DIR.
            Exit codes: 0 success, 1 failure, 2 usage error, 3 unreachable, 4 no leader.
            """);
        return 0;
    }
}
