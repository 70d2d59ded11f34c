// Needed for jobs and pulls that versions 0.1 to 0.5 have stored.
using Google.Protobuf;
using JobNode.Api.Parsing;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Api.Legacy;

/// <summary>All forms that a key or the name of a batch may have in the state. Of those in a command, the leader chooses the one
/// that is known.</summary>
internal static class LegacySpellings
{
    /// <summary>What earlier versions may have made of this key, beginning with the way in which it is written: up to 0.4,
    /// quotation marks counted.</summary>
    /// <inheritdoc cref="Query.ParseKey"/>
    public static ByteString[] KeyVariants(string? text, string scope, int part = 0)
    {
        if (Query.Unquote(text) is not { Length: > 0 } unquoted)
        {
            return [];
        }

        string other = text == unquoted ? $"\"{unquoted}\"" : unquoted;
        UInt128[] keys = [Query.HashKey(text!, scope, part), Query.HashKey(other, scope, part)];

        // As version 0.1 did.
        UInt128[] oldest = part > 0 ? [] : [Query.Hash($"{scope}:{other}"), Query.Hash($"{scope}:{text}")];
        return [.. keys.Concat(oldest).Select(key => key.ToBytes())];
    }

    /// <summary>The keys that this batch may have; the last one is that of new jobs, and zero stands for all jobs. Up to 0.4,
    /// names were stored exactly as they were written: with separate accents on a Mac, or a space at the end.</summary>
    public static UInt128[] BatchKeys(string? text) => Query.ParseBatch(text) is { Length: > 0 } name ? NameVariants(name, text!) : [0];

    /// <summary>The name under which a batch is listed. A batch that was stored in two forms appears once.</summary>
    public static string DisplayName(string stored)
    {
        string name = UnicodeNfc.Compose(stored).Trim();
        return name == stored || !NameVariants(name, name).Contains(Query.BatchKey(stored)) ? stored : name;
    }

    public static void AddTo(Pull pull, string? key, string? batch)
    {
        // Version 0.5 made a second pull if the name of the batch was not in its usual form.
        pull.OldKeys.Add(Query.NormalizeName(batch) == (batch ?? "") ? [] : KeyVariants(key, "pull", part: 1));
        pull.OldKeys.Add(KeyVariants(key, "pull"));
        pull.OldBatchKeys.Add(BatchKeys(batch)[..^1].Select(old => old.ToBytes()));
    }

    private static UInt128[] NameVariants(string name, string original)
    {
        string decomposed = UnicodeNfc.Decompose(name);
        return [.. new[] { name, $"{name} ", decomposed, $"{decomposed} ", original }.Distinct().Reverse().Select(Query.BatchKey)];
    }
}
