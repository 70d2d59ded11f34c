using System.CommandLine;
using System.CommandLine.Invocation;
using System.ComponentModel;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Platform;
using JobNode.Hashing.Gpus;
using JobNode.Platform;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Cli;

/// <summary>Runs a command, and turns its failure into a message and an exit code.</summary>
/// <param name="serve">Runs a node until the token is cancelled.</param>
internal sealed class CommandLine(Func<NodeOptions, CancellationToken, Task<int>> serve)
{
    public TextWriter Output { get; init; } = Console.Out;

    public TextWriter Error { get; init; } = Console.Error;

    /// <summary>Answers to confirmation prompts. By default, standard input if the session is interactive.</summary>
    public TextReader? Answers { get; init; }

    public Variables Variables { get; init; } = Variables.FromEnvironment();

    public StateFolders StateFolders { get; init; } = StateFolders.None;

    /// <summary>The user's data directory, such as ~/.local/share. It may not exist yet.</summary>
    public string UserData { get; init; } = Environment.GetFolderPath(
        Environment.SpecialFolder.LocalApplicationData, Environment.SpecialFolderOption.DoNotVerify);

    public TimeProvider Time { get; init; } = TimeProvider.System;

    /// <summary>Starts an OpenCL driver, or returns null if the machine has none.</summary>
    public Func<CancellationToken, IGpuDriver?> StartGpuDriver { get; init; } = DriverProcess.Start;

    public async Task<int> RunAsync(IReadOnlyList<string> arguments)
    {
        arguments = ConnectionFlags.MoveAfterCommand([.. arguments]);
        using var interrupts = new Interrupts(Time, handlesHangUp: arguments is not ["serve", ..]);
        try
        {
            var parsed = ParsedArguments.Parse(CommandTree.Build(serve), arguments, Variables);
            return await RunVerbAsync(parsed, interrupts.Token);
        }
        catch (OperationCanceledException) when (interrupts.Token.IsCancellationRequested)
        {
            return ExitCode.Interrupted;
        }
        catch (IOException error) when (StandardOutput.IsBrokenPipe(error))
        {
            // The reader exited early, as in 'jobnode jobs | head'. That is not an error.
            return 0;
        }
        catch (Exception error)
        {
            await WriteMessageAsync(HideSecrets(MessageOf(error), arguments));
            return error.Code;
        }
    }

    private static string MessageOf(Exception error) => error switch
    {
        FileNotFoundException { FileName: null } => "the current directory no longer exists. Change to another one.",
        OutOfMemoryException => "out of memory. Raise this command's memory limit, or give it less input at a time.",
        CliException or JobNodeException or IOException or InvalidDataException or UnauthorizedAccessException
            or PlatformNotSupportedException or Win32Exception => error.Explanation,
        _ => $"this should not have happened: {error.Message.TrimEnd('.')}. "
            + "Please report it with the command and the output of 'jobnode version'.",
    };

    /// <summary>Hides a secret that was pasted in place of a name or a file. Commands for jobs must still show digests.</summary>
    private static string HideSecrets(string message, IReadOnlyList<string> arguments)
    {
        if (arguments is ["tokens" or "invite" or "members" or "transfer" or "config" or "login" or "join", ..])
        {
            foreach (string word in arguments.Where(word => word.Length > 0 && word.All(char.IsAsciiHexDigit)))
            {
                message = message.Replace(word, Printable.WithoutSecrets(word), StringComparison.Ordinal);
            }
        }

        return Printable.WithoutInvitations(message);
    }

    private async Task<int> RunVerbAsync(ParsedArguments arguments, CancellationToken cancellation)
    {
        ParseResult parsed = arguments.Result;
        bool runsCommand = parsed.Action == parsed.CommandResult.Command.Action;
        bool hidesNotices = runsCommand && WouldNoticesSpoilOutput(parsed);
        if (runsCommand)
        {
            Variables.RejectRemoved(parsed.CommandResult.Command);
        }

        if (!hidesNotices && Variables.FindUnknown(parsed) is { } unknown)
        {
            await WriteMessageAsync(unknown);
        }

        // These come first: a flag that took the place of a value or an argument makes the parser blame the real argument.
        UsageErrors.RejectFlagsAsValues(arguments);
        UsageErrors.RejectUnknownFlags(arguments);
        if (arguments.IsEmpty)
        {
            await parsed.RootCommandResult.Command.Parse("--help").InvokeAsync(new() { Output = Error }, cancellation);
            return ExitCode.Usage;
        }

        if (parsed.Action is ParseErrorAction)
        {
            throw UsageErrors.Explain(arguments);
        }

        var settings = new VerbInvocation(Time, Variables)
        {
            Output = Output,
            Error = Error,
            Answers = Answers,
            StateFolders = StateFolders,
            UserData = UserData,
            StartGpuDriver = StartGpuDriver,
            UsedVariables = [.. arguments.UsedVariables.Select(used => used.Name)],
            HidesNotices = hidesNotices,
            EnableDefaultExceptionHandler = false,
            ProcessTerminationTimeout = null,
        };
        try
        {
            return await parsed.InvokeAsync(settings, cancellation);
        }
        catch (Exception error) when (error.IsCommandFailure || error is IOException)
        {
            (string? name, string value) = FindRelatedVariable(error, arguments.UsedVariables);
            if (name is null || error is CliException { IsComplete: true })
            {
                throw;
            }

            string period = error.Explanation.EndsWith('?') ? "" : ".";
            throw new CliException(
                error.Code,
                $"{error.Explanation.TrimEnd('.')}{period} The variable {name} is set to {value}: change it, or run "
                + $"'{Shell.UnsetCommand(name)}'.");
        }
    }

    /// <summary>Under nohup, standard error goes to the file that standard output is redirected to.</summary>
    private bool WouldNoticesSpoilOutput(ParseResult parsed)
    {
        FileSystem files = FileSystem.Current;
        bool printsFile = parsed.CommandResult.Command is Verb { Output: not null } && parsed.OutputPath is null;
        return printsFile
            && Output == Console.Out
            && files.Stat(StandardStream.Output).IsSameRegularFile(files.Stat(StandardStream.Error));
    }

    private Task WriteMessageAsync(string message) => Error.WriteLineAsync(Terminal.Format(Error, $"jobnode: {message}"));

    /// <summary>Finds the variable that supplied the address or path in an error; the user may have forgotten it.</summary>
    private static (string? Name, string Value) FindRelatedVariable(
        Exception error, List<(string Name, string Value)> variables) =>
        variables.Find(
            used => used.Value.AsSpan().ContainsAny(':', '/')
                && error.Explanation.Contains(used.Value, StringComparison.Ordinal));
}
