using System.CommandLine;
using JobNode.Cli.Http;
using JobNode.Hashing;
using JobNode.Jobs.Sharing;
using JobNode.Settings;

namespace JobNode.Cli.Files;

/// <summary>
/// What the jobs of one command have in common. Every sender of jobs uses <see cref="Query"/>, so a new field of a job needs no
/// change to the CLI outside this file.
/// </summary>
internal sealed record JobOptions
{
    /// <summary>Distinguishes this run's jobs from all others, if they are not identified by their paths.</summary>
    private readonly string _runKey = ApiClient.NewKey();

    /// <summary>The iterations of every job, or 0 if each job states its own.</summary>
    public ulong Iterations { get; init; }

    public required HashFunction Function { get; init; }

    public int Priority { get; init; }

    public string? Batch { get; init; }

    public bool HasProof { get; init; }

    public string? Key { get; init; }

    public bool IsAgain { get; init; }

    /// <summary>Whether the run supersedes all else that the client has in the batch.</summary>
    public bool Replaces { get; init; }

    /// <summary>The fields as query parameters. Defaults are left out, so that a node needs to know only those in use.</summary>
    public string Query => string.Join('&', ListParameters());

    /// <summary>Adds the flags to a command, and returns the function that reads them.</summary>
    public static Func<ParseResult, JobOptions> DefineFlags(Verb verb)
    {
        Option<ulong?> iterations = verb.Define(
            Flags.Iterations("--iterations", "How many times to apply the function: 1000, 5M, 1e9 or 2^32.")
                .Alias("-i").Required());
        Option<HashFunction?> hash = verb.Define(Flags.Hash($"The hash function (default {HashSetting.Default})."));
        Option<int?> priority = verb.Define(
            Flags.Number("--priority", "From 0 to 9; higher runs first (default 0).", 0, Limits.MaxPriority));
        Option<string?> batch = verb.Define(
            Flags.Text("--batch", "NAME", "Batch name for these jobs; other commands can select by it.").Alias("-b"));
        Option<bool> proof = verb.Define(
            Flags.Switch("--proof", "Keep a proof, so that 'jobnode verify' can check the result in parallel."));
        Option<string?> key = verb.Define(Flags.IdempotencyKey("Idempotency key, for a single file."));
        Option<bool> again = verb.Define(Flags.Switch(
            "--again",
            "Create new jobs even if the cluster already has them. Without this flag, a file that you sent with the same path, "
            + "bytes, batch, function, iterations, priority and --proof maps to the same job until that job expires "
            + "(--retention)."));
        return parsed => new JobOptions
        {
            Iterations = parsed.GetRequiredValue(iterations)!.Value,
            Function = parsed.GetValue(hash) ?? HashSetting.Default,
            Priority = parsed.GetValue(priority) ?? 0,
            Batch = parsed.GetValue(batch) is { Length: > 0 } name ? name : null,
            HasProof = parsed.GetValue(proof),
            Key = parsed.GetValue(key),
            IsAgain = parsed.GetValue(again),
        };
    }

    /// <summary>Returns the idempotency key of a file's job, or null if its path and content identify it.</summary>
    public string? KeyOf(InputFile file, int index)
    {
        if (Key is not null)
        {
            return Key;
        }

        bool needsNewJob = IsAgain || file.IsStream;
        return needsNewJob ? $"{_runKey}-{index}" : null;
    }

    private IEnumerable<string> ListParameters()
    {
        if (Iterations != 0)
        {
            yield return $"iterations={Iterations}";
        }

        if (Function != HashSetting.Default)
        {
            yield return $"hash={Function.Name}";
        }

        if (Priority != 0)
        {
            yield return $"priority={Priority}";
        }

        if (Batch is not null)
        {
            yield return $"batch={Uri.EscapeDataString(Batch)}";
        }

        if (HasProof)
        {
            yield return "proof=true";
        }
    }
}
