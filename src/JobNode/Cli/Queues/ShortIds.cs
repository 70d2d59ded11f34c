using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Client.Api;
using JobNode.Jobs;

namespace JobNode.Cli.Queues;

/// <summary>A short ID is the end of a job's ID. Its start is a timestamp, which the jobs of a batch share.</summary>
/// <remarks>
/// An index would cost memory for every job, so this uses the search of <c>GET /jobs</c>, which also applies the caller's
/// permissions.
/// </remarks>
internal static class ShortIds
{
    public const string Advice = "Specify a whole ID, or at least its last 6 digits, as 'jobnode jobs' shows them.";

    /// <summary>The last group of a UUID. Among 20 million jobs, one such ID in 14 million is ambiguous.</summary>
    private const int Length = 12;

    private const int MaxCandidates = 5;

    public static string Of(string id) => id[Math.Max(0, id.Length - Length)..];

    /// <summary>Whether a word is a whole or short ID, and not a batch name such as 202701311200 or facade.</summary>
    public static bool IsLikelyId(string word)
    {
        bool mayBeDate = !word.Any(char.IsLetter) && (word.Length != Length || word.StartsWith("20", StringComparison.Ordinal));
        return JobId.TryParse(word, out _) || (JobId.ParseSuffix(word).Mask != 0 && word.Any(char.IsDigit) && !mayBeDate);
    }

    /// <summary>Returns the whole ID for a short one, among the jobs that the caller may read. Other text is unchanged.</summary>
    /// <exception cref="CliException">No job matches, or several do.</exception>
    public static async Task<string> ExpandAsync(ApiClient api, string text, CancellationToken cancellation)
    {
        (UInt128 suffix, UInt128 mask) = JobId.ParseSuffix(text);
        bool isShortId = mask != 0 && !JobId.TryParse(text, out _);
        if (!isShortId)
        {
            return text;
        }

        // A search also matches names, lists a job again if its state changes, and takes several pages in a large queue.
        string path = new JobSelection { Search = text.Trim() }.AppendTo($"/jobs?limit={JobsVerb.MaxPageSize}");
        var found = new SortedSet<string>(StringComparer.Ordinal);
        JobPage? page = null;
        do
        {
            string cursor = page is null ? "" : $"&cursor={Uri.EscapeDataString(page.NextCursor!)}";
            page = await api.GetAsync(path + cursor, ApiJson.Default.JobPage, cancellation);
            found.UnionWith(page.Jobs.Select(job => job.Id).Where(HasSuffix));
        }
        while (page.NextCursor is not null);

        if (found.Count == 0)
        {
            throw new CliException($"no job that you may see has an ID that ends in {text}. It may have expired; "
                + "'jobnode jobs' lists the others. A short ID is the end of an ID, not its start.");
        }

        if (found.Count > 1)
        {
            string candidates = string.Join(", ", found.Take(MaxCandidates));
            string ending = found.Count > MaxCandidates ? ", ..." : ".";
            throw new CliException(
                $"{found.Count} jobs have an ID that ends in {text}. Specify more of it: {candidates}{ending}");
        }

        return found.Min!;

        bool HasSuffix(string id) => JobId.TryParse(id, out JobId job) && (job.Value & mask) == suffix;
    }
}
