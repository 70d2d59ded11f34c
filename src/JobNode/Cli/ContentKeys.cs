using System.CommandLine;
using JobNode.Api;
using JobNode.Hashing;
using JobNode.Jobs;

namespace JobNode.Cli;

/// <summary>
/// Derives the idempotency keys that make repeating <c>jobnode enqueue</c> safe. Keys are global, so each one covers the client
/// and the batch as well as the file's content, function, iterations, priority and --proof.
/// </summary>
/// <remarks>
/// Versions before 0.12 left out the client and the batch. They sent files in order, so the first few show whether one of them
/// began this run.
/// </remarks>
internal sealed class ContentKeys
{
    /// <summary>How many files are looked up by their unscoped key before one has been found.</summary>
    private const int UnscopedProbes = 16;

    private readonly string _prefix;
    private readonly string _scope;
    private readonly string _caller;
    private readonly string _batch;
    private readonly bool _isDefaultFunction;

    /// <summary>The number of files seen so far per content digest.</summary>
    private readonly Dictionary<Digest512, int> _copies = [];

    private volatile bool _hasAdopted;

    private ContentKeys(ParseResult parsed, string caller)
    {
        _caller = caller;
        _batch = Batches.Normalize(parsed.GetValue<string>("--batch") ?? "");
        _scope = $"{(ulong)TextKey.Of($"{caller}\0{_batch}"):x16}";
        _isDefaultFunction = parsed.Function == HashFunction.Sha512;
        _prefix = $"cli-{parsed.GetValue<ulong?>("--iterations")}-{parsed.GetValue<int?>("--priority") ?? 0}"
            + (parsed.GetValue<bool>("--proof") ? "-proof" : "") + (_isDefaultFunction ? "" : $"-{parsed.Function.Name}");
    }

    public static async Task<ContentKeys> CreateAsync(ParseResult parsed, ApiClient client, CancellationToken cancellation)
    {
        try
        {
            return new ContentKeys(parsed, (await client.GetAsync("/caller", ApiJson.Default.CallerView, cancellation)).Name);
        }
        catch (CliException failure) when (failure.IsUnsupported)
        {
            return new ContentKeys(parsed, caller: "");
        }
    }

    /// <summary>Returns a file's key, and its unscoped key if that is worth a lookup.</summary>
    /// <remarks>Call it once per file, in order, so that files with identical content get the same keys in every run.</remarks>
    public (string Key, string? UnscopedKey) Next(Digest512 digest, int index)
    {
        int copy = _copies[digest] = _copies.GetValueOrDefault(digest) + 1;
        string content = copy == 1 ? $"{digest}" : $"{digest}-{copy}";
        bool mayBeUnscoped = _isDefaultFunction && (index < UnscopedProbes || _hasAdopted);
        return ($"{_prefix}-{_scope}-{content}", mayBeUnscoped ? $"{_prefix}-{content}" : null);
    }

    /// <summary>Accepts a job that was found by an unscoped key, if it belongs to this client and batch.</summary>
    public bool TryAdopt(JobView job)
    {
        if (job.Client != _caller || (job.Batch ?? "") != _batch)
        {
            return false;
        }

        _hasAdopted = true;
        return true;
    }
}
