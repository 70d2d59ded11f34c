// Needed for jobs and pulls stored by versions 0.1 to 0.5.
using Google.Protobuf;
using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Text;
using JobNode.Protocol;

namespace JobNode.Api.Legacy;

/// <summary>
/// The spellings under which an idempotency key or batch name may be stored. A command carries all of them, and the leader picks
/// the one that exists.
/// </summary>
internal static class LegacySpellings
{
    /// <summary>
    /// Returns the hashes that older versions may have stored for this key, the literal spelling first. Up to 0.4, surrounding
    /// quotes were part of the key.
    /// </summary>
    /// <inheritdoc cref="Query.ParseKey"/>
    public static ByteString[] KeyVariants(string? text, string scope, int part = 0)
    {
        if (Query.Unquote(text) is not { Length: > 0 } unquoted)
        {
            return [];
        }

        string other = text == unquoted ? $"\"{unquoted}\"" : unquoted;
        UInt128[] keys = [StoredKeys.OfRequest(text!, scope, part), StoredKeys.OfRequest(other, scope, part)];

        // Version 0.1 used a colon as the separator.
        UInt128[] oldest = part > 0 ? [] : [TextKey.Of($"{scope}:{other}"), TextKey.Of($"{scope}:{text}")];
        return [.. keys.Concat(oldest).Select(key => key.ToBytes())];
    }

    /// <summary>Returns the keys under which a state may hold the job with this Idempotency-Key.</summary>
    /// <exception cref="ProblemException">The key is too long.</exception>
    public static IEnumerable<UInt128> EnqueueKeys(JobTables tables, string text)
    {
        UInt128 key = Query.ParseKey(text, "enqueue");
        if (key == UInt128.Zero)
        {
            return [];
        }

        if (!tables.LegacyRules.MayHaveOldKeys)
        {
            return [key];
        }

        return KeyVariants(text, "enqueue").Select(variant => variant.ToUInt128());
    }

    /// <summary>
    /// Returns the keys this batch may be stored under. The last is used for new jobs; zero means all jobs. Up to 0.4, names were
    /// stored verbatim, possibly decomposed (macOS) or with a trailing space.
    /// </summary>
    public static UInt128[] BatchKeys(string? text) =>
        Query.ParseBatch(text) is { Length: > 0 } name ? NameVariants(name, text!) : [0];

    /// <summary>Returns the name to list a batch under, so that one stored under two spellings appears once.</summary>
    public static string DisplayName(string stored)
    {
        string name = UnicodeNfc.Compose(stored).Trim();
        bool isOldSpelling = name != stored && KeysListedAs(name).Contains(StoredKeys.OfBatch(stored));
        return isOldSpelling ? name : stored;
    }

    /// <summary>Returns the keys of all spellings that are listed under a <see cref="DisplayName"/>.</summary>
    public static UInt128[] KeysListedAs(string name) => NameVariants(name, name);

    /// <returns>The <see cref="BatchKeys"/>.</returns>
    public static UInt128[] AddTo(Pull pull, string? key, string? batch)
    {
        // Version 0.5 issued a second pull if the batch name was not normalized.
        bool isNormalized = Names.Normalize(batch) == (batch ?? "");
        if (!isNormalized)
        {
            pull.OldKeys.Add(KeyVariants(key, "pull", part: 1));
        }

        pull.OldKeys.Add(KeyVariants(key, "pull"));
        UInt128[] batches = BatchKeys(batch);
        pull.OldBatchKeys.Add(batches[..^1].Select(old => old.ToBytes()));
        return batches;
    }

    private static UInt128[] NameVariants(string name, string original)
    {
        string decomposed = UnicodeNfc.Decompose(name);
        string[] spellings = [name, $"{name} ", decomposed, $"{decomposed} ", original];
        return [.. spellings.Distinct().Reverse().Select(StoredKeys.OfBatch)];
    }
}
