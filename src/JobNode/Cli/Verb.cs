using System.CommandLine;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client.Platform;
using JobNode.Hashing.Gpus;

namespace JobNode.Cli;

/// <summary>A command with examples in its help.</summary>
/// <remarks>A flag is an object that the action reads, so a wrong name or type does not compile.</remarks>
internal sealed class Verb(string name, string description, params string[] examples) : Command(name, description)
{
    private Option<bool>? _discard;

    public IReadOnlyList<string> Examples { get; } = examples;

    /// <summary>The headings under which the help lists the flags of a command that has many.</summary>
    public IReadOnlyList<(string Task, Option[] Flags)> FlagGroups { get; set; } = [];

    /// <summary>The flag <c>--json</c>; null unless the command has it.</summary>
    public Option<bool>? Json { get; private set; }

    /// <summary>The connection flags; null unless the command connects to a node.</summary>
    public ConnectionFlags? Connection { get; private set; }

    /// <summary>
    /// The switch without which the command stays on this machine; null unless it has one. It sends secrets away, so no variable
    /// sets it. Without it, the connection's variables are not read.
    /// </summary>
    public Option<bool>? OptIn { get; private set; }

    /// <summary>
    /// The flag <c>--output</c>; null unless the command has it. No variable sets it, since that would leave a script's
    /// redirection empty.
    /// </summary>
    public Option<string?>? Output { get; private set; }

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

    public void DefineOutput(string description) => Output = Define(Flags.Path("--output", "FILE", description).Alias("-o"));

    public void DefineConnection() => Connection = new ConnectionFlags(this);

    /// <summary>Adds the <see cref="OptIn"/> switch, and the connection flags.</summary>
    public Option<bool> DefineOptIn(Option<bool> flag)
    {
        OptIn = Define(flag);
        DefineConnection();
        return flag;
    }

    /// <summary>Adds a switch that discards work, so that no variable sets it.</summary>
    public Option<bool> DefineDiscard(Option<bool> flag) => _discard = Define(flag);

    public bool HasVariable(Option flag) => flag != OptIn && flag != Output && flag != _discard;

    /// <summary>Whether a flag that the command line lacks is taken from its variable.</summary>
    public bool ReadsVariable(Option flag, ParseResult parsed)
    {
        bool staysLocal = OptIn is not null && parsed.GetResult(OptIn) is not { Implicit: false };
        return HasVariable(flag) && !(staysLocal && Connection!.All.Contains(flag));
    }

    /// <summary>Adds the connection flags and passes a client to the action.</summary>
    public Verb WithApiAction(Func<ParseResult, ApiClient, CancellationToken, Task<int>> action)
    {
        DefineConnection();
        return WithAction(async (parsed, cancellation) =>
        {
            using ApiClient api = await ConnectionFlags.ConnectAsync(parsed);
            return await action(parsed, api, cancellation);
        });
    }

    /// <summary>This overload is for actions that report failure only by throwing.</summary>
    public Verb WithApiAction(Func<ParseResult, ApiClient, CancellationToken, Task> action) =>
        WithApiAction(async (parsed, api, cancellation) =>
        {
            await action(parsed, api, cancellation);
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
internal sealed class VerbInvocation(TimeProvider time, Variables variables) : InvocationConfiguration
{
    public TimeProvider Time => time;

    public Variables Variables => variables;

    public required StateFolders StateFolders { get; init; }

    /// <inheritdoc cref="CommandLine.UserData"/>
    public required string UserData { get; init; }

    /// <inheritdoc cref="CommandLine.StartGpuDriver"/>
    public Func<CancellationToken, IGpuDriver?> StartGpuDriver { get; init; } = _ => null;

    /// <inheritdoc cref="CommandLine.Answers"/>
    public TextReader? Answers { get; init; }

    /// <summary>The names of the environment variables that supplied a flag.</summary>
    public IReadOnlyList<string> UsedVariables { get; init; } = [];

    /// <summary>Whether notices are dropped, because they would end up in a lock, a secret or a proof.</summary>
    public bool HidesNotices { get; init; }

    /// <summary>The progress bar, while one is shown that can be erased.</summary>
    public BarWriter? Bar { get; set; }
}
