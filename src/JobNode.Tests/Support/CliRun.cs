using JobNode.Cli;
using JobNode.Client.Platform;
using JobNode.Settings;
using JobNode.Tests.Hashing.Gpus;

namespace JobNode.Tests.Support;

/// <summary>One in-process run of the CLI, with an isolated environment.</summary>
internal sealed record CliRun(int Code, string Output, string Errors, NodeOptions? Served)
{
    /// <summary>Without this variable, each run has a data directory of its own.</summary>
    public const string UserDataVariable = "XDG_DATA_HOME";

    /// <summary>A command that hangs fails its test, before the runner aborts all others after five minutes.</summary>
    public static readonly TimeSpan Deadline = TimeSpan.FromMinutes(4.5);

    public static Task<CliRun> OfAsync(string line, params (string Name, string Value)[] variables) =>
        OfAsync(Split(line), variables);

    public static Task<CliRun> OfAsync(string[] words, params (string Name, string Value)[] variables) =>
        OfAsync(new LenientClock(), words, variables);

    public static Task<CliRun> OfAsync(TimeProvider time, string[] words, params (string Name, string Value)[] variables) =>
        OfAsync(time, answers: null, words, variables);

    /// <summary>With answers, the session is interactive.</summary>
    public static Task<CliRun> OfAsync(
        TimeProvider time, TextReader? answers, string[] words, params (string Name, string Value)[] variables) =>
        RunAsync(StateFolders.None, time, answers, words, variables);

    /// <summary>Runs a command on a machine that keeps records of its nodes.</summary>
    public static Task<CliRun> OnAsync(StateFolders machine, string line, params (string Name, string Value)[] variables) =>
        RunAsync(machine, new LenientClock(), answers: null, Split(line), variables);

    /// <summary>Runs a command on a machine that has OpenCL. No other run has.</summary>
    public static Task<CliRun> WithGpusAsync(FakeGpus gpus, string line, params (string Name, string Value)[] variables) =>
        RunAsync(StateFolders.None, new LenientClock(), answers: null, Split(line), variables, gpus);

    /// <summary>Runs a command whose streams may fail, and returns its exit code.</summary>
    public static async Task<int> WithStreamsAsync(
        TimeProvider time, string[] words, TextWriter output, TextWriter errors, string? userData = null)
    {
        using var ownData = TempPath.CreateDirectory();
        var cli = new CommandLine((_, _) => Task.FromResult(0))
        {
            Output = output,
            Error = errors,
            Variables = new([]),
            UserData = userData ?? ownData,
            Time = time,
            StartGpuDriver = _ => null,
        };
        return await cli.RunAsync(words).WaitAsync(Deadline);
    }

    /// <summary>Splits a line at its spaces, except for those in the path of the checkout.</summary>
    private static string[] Split(string line)
    {
        string checkout = Repository.PathOf("");
        return [.. line.Replace(checkout, checkout.Replace(' ', '\0'))
            .Split(' ', StringSplitOptions.RemoveEmptyEntries)
            .Select(word => word.Replace('\0', ' '))];
    }

    private static async Task<CliRun> RunAsync(
        StateFolders machine,
        TimeProvider time,
        TextReader? answers,
        string[] words,
        (string Name, string Value)[] variables,
        FakeGpus? gpus = null)
    {
        using var output = new StringWriter();
        using var errors = new StringWriter();
        using var ownData = TempPath.CreateDirectory();
        NodeOptions? served = null;
        var cli = new CommandLine((options, _) =>
        {
            served = options;
            return Task.FromResult(0);
        })
        {
            // Commands may write from several threads.
            Output = TextWriter.Synchronized(output),
            Error = TextWriter.Synchronized(errors),
            Variables = new Variables(variables),
            StateFolders = machine,
            UserData = Array.Find(variables, variable => variable.Name == UserDataVariable).Value ?? ownData,
            Time = time,
            Answers = answers,
            StartGpuDriver = _ => gpus?.Start(),
        };
        try
        {
            return new CliRun(await cli.RunAsync(words).WaitAsync(Deadline), output.ToString(), errors.ToString(), served);
        }
        catch (TimeoutException error)
        {
            throw new TimeoutException($"'jobnode {string.Join(' ', words)}' has not ended. It has written: {errors}", error);
        }
    }
}
