// Needed for jobs and pulls that versions 0.1 to 0.5 have stored, and while a voter has version 0.2 to 0.4.
using Google.Protobuf;
using JobNode.Api.Parsing;
using JobNode.Jobs;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;

namespace JobNode.Api.Legacy;

/// <summary>All forms that a key or the name of a batch may have in the state. Of those in a command, the leader chooses the one
/// that is known.</summary>
internal static class OldSpellings
{
    /// <summary>What earlier versions may have made of this key, beginning with the way in which it is written: up to 0.4,
    /// quotation marks counted. Leaders of version 0.5 only look at the last one.</summary>
    /// <inheritdoc cref="Query.Key"/>
    public static ByteString[] OfKey(string? text, string use, int part = 0)
    {
        if (Query.Unquote(text) is not { Length: > 0 } plain)
        {
            return [];
        }

        string other = text == plain ? $"\"{plain}\"" : plain;
        UInt128[] keys = [Query.HashKey(text!, use, part), Query.HashKey(other, use, part)];

        // As version 0.1 did.
        UInt128[] first = part > 0 ? [] : [Query.Hash($"{use}:{other}"), Query.Hash($"{use}:{text}")];
        return [.. keys.Concat(first).Select(key => key.ToBytes())];
    }

    /// <summary>The keys that this batch may have; the last one is that of new jobs, and zero stands for all jobs. Up to 0.4,
    /// names were stored exactly as they were written: with separate accents on a Mac, or a space at the end.</summary>
    public static UInt128[] OfBatch(string? text) => Query.Batch(text) is { Length: > 0 } name ? FormsOf(name, text!) : [0];

    /// <summary>The name under which a batch is listed. A batch that was stored in two forms appears once.</summary>
    public static string ShownBatch(string stored)
    {
        string name = Composition.Compose(stored).Trim();
        return name == stored || !FormsOf(name, name).Contains(Query.BatchKey(stored)) ? stored : name;
    }

    public static void AddTo(Pull pull, string? key, string? batch, Roster roster)
    {
        ByteString[] keys = OfKey(key, "pull");
        pull.Key = KeyFor(roster, pull.Key, keys);

        // Version 0.5 made a second pull if the name of the batch was not in its usual form.
        pull.OldKeys.Add(Query.Name(batch) == (batch ?? "") ? [] : OfKey(key, "pull", part: 1));
        pull.OldKeys.Add(keys);
        pull.OldBatchKeys.Add(OfBatch(batch)[..^1].Select(old => old.ToBytes()));
    }

    /// <summary>The key in the form that all voters know.</summary>
    public static ByteString KeyFor(Roster roster, ByteString key, IReadOnlyList<ByteString> old) =>
        old.Count == 0 || roster.Allows(LogProtocol.PlainKeys) ? key : old[0];

    private static UInt128[] FormsOf(string name, string written)
    {
        string apart = Composition.Decompose(name);
        return [.. new[] { name, $"{name} ", apart, $"{apart} ", written }.Distinct().Reverse().Select(Query.BatchKey)];
    }
}
