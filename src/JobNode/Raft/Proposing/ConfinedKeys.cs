using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Raft.Proposing;

/// <summary>
/// Resolves idempotency key collisions for confined clients, whose scope "own" hides the jobs of others. If another client has
/// used the same key, the enqueue would count as a retry, and return a job that the caller cannot read. So the leader stores the
/// job under a key derived from the client's name. It does so only on a collision, so that all other retries find their job
/// through nodes of any version.
/// </summary>
internal static class ConfinedKeys
{
    /// <summary>Returns the key under which a confined client's job is stored, or is to be.</summary>
    public static UInt128 KeyOf(JobTables tables, UInt128 key, string client)
    {
        UInt128 clientKey = ClientKey(key, client);
        Tombstones tombstones = tables.Jobs.Tombstones;
        bool usesClientKey = tables.Jobs.Keys.Find(clientKey) >= 0 || tombstones.Find(clientKey) is not null;
        bool isTaken = tables.Jobs.FindByKey(key) is { } job
            ? tables.Clients.IsForeign(job, client)
            : tombstones.Find(key) is { } tombstone && tombstone.Client != Tombstone.HashOf(client);
        return usesClientKey || isTaken ? clientKey : key;
    }

    /// <summary>Resolves the keys of an entry's confined enqueues before it is appended to the log.</summary>
    public static void Resolve(JobTables tables, Entry entry)
    {
        // The state does not know the keys that earlier commands of the same entry take.
        Dictionary<UInt128, string>? claimed = null;
        for (int i = 0; i < entry.Commands.Count; i++)
        {
            if (entry.Commands[i] is { IsConfined: true, NewJob: { Key.IsEmpty: false } job })
            {
                UInt128 key = KeyOf(tables, job.Key.ToUInt128(), job.ClientName);
                claimed ??= [];
                claimed.TryAdd(key, job.ClientName);
                if (claimed[key] != job.ClientName)
                {
                    key = ClientKey(key, job.ClientName);
                }

                job.Key = key.ToBytes();
            }
        }
    }

    private static UInt128 ClientKey(UInt128 key, string client) => TextKey.Of($"enqueue by {client}\0{key:x32}");
}
