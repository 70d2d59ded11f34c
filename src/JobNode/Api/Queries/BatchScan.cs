using System.Globalization;
using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Jobs;
using JobNode.Jobs.Queries;
using JobNode.Protocol;
using JobNode.Raft.Applying;

namespace JobNode.Api.Queries;

/// <summary>
/// Finds the batches on a page of <c>GET /batches</c>. Pages follow the order of the keys, which are hashes: only those are
/// indexed, and a cursor stays valid whichever batches come and go.
/// </summary>
/// <param name="Limit">The most batches to find.</param>
/// <param name="First">The key to start at.</param>
/// <param name="Search">The text that a batch's name must contain, or null.</param>
/// <param name="IsUnfinishedOnly">Whether a batch must have unfinished jobs or senders.</param>
internal sealed record BatchScan(int Limit, UInt128 First, JobSearch? Search, bool IsUnfinishedOnly)
{
    /// <summary>Bounds the time of a request whose filter matches few batches.</summary>
    public const int MaxScanned = 20_000;

    /// <exception cref="ProblemException">A parameter is invalid.</exception>
    public static BatchScan Parse(string? limit, string? cursor, string? search, string? unfinished)
    {
        int count = Query.ParseLimit(limit);
        if (!UInt128.TryParse(cursor ?? "0", NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out UInt128 first))
        {
            throw Query.InvalidCursor();
        }

        JobSearch? nameSearch = string.IsNullOrEmpty(search) ? null : new JobSearch(search);
        return new BatchScan(count, first, nameSearch, Query.ParseBool(unfinished, "unfinished", Problems.PageInvalid));
    }

    /// <summary>Returns the listed names by key, and the cursor of the next page, if any.</summary>
    public (Dictionary<UInt128, string> Names, string? NextCursor) Find(ReplicatedJobs jobs, string? owner)
    {
        bool hasFilter = Search is not null || IsUnfinishedOnly;
        int perRead = hasFilter ? BatchViews.BatchesPerRead : Limit + 1;
        IEnumerable<(UInt128, string?)> batches = jobs.ReadPages<(UInt128, string?), UInt128>((tables, from) =>
        {
            (UInt128[] keys, UInt128? next) = tables.ReadBatchKeys(owner, UInt128.Max(from, First), perRead);
            return (keys.Select(key => (key, ReadName(tables, key, owner))), next);
        });
        var names = new Dictionary<UInt128, string>();
        foreach ((int scanned, (UInt128 key, string? name)) in batches.Index())
        {
            if (names.Count == Limit || scanned == MaxScanned)
            {
                return (names, key.ToString("x", CultureInfo.InvariantCulture));
            }

            if (name is not null && MatchesSearch(name))
            {
                names.Add(key, LegacySpellings.DisplayName(name));
            }
        }

        return (names, null);
    }

    private bool MatchesSearch(string name) => Search is null || Search.MatchesName(name.ToCharArray());

    /// <returns>The batch's name, or null if <see cref="IsUnfinishedOnly"/> excludes it.</returns>
    private string? ReadName(JobTables tables, UInt128 key, string? owner)
    {
        if (tables.Senders.Of(key, owner).FirstOrDefault() is { } sender)
        {
            return sender.Batch;
        }

        bool isExcluded = IsUnfinishedOnly && tables.ListingsOf(key, owner).All(listing => listing[JobState.Pending] == 0);
        return isExcluded ? null : tables.Batches.NameOf(key);
    }
}
