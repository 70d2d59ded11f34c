// Needed for data of versions up to 0.11, and while such a voter is in the cluster.
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Legacy;

/// <summary>The migration from hash buckets to named clients, which the leader starts once all voters support it.</summary>
internal static class ClientNaming
{
    /// <summary>The command carries the leader's names, because they were not part of the digest and so might differ.</summary>
    public static Command CreateCommand(ClientBuckets buckets) => new()
    {
        NameClients = new NameClients
        {
            Names = { buckets.All.Select(known => new ClientName(known) { Name = Client.Normalize(known.Name) }) },
        },
    };

    /// <summary>
    /// Turns each bucket that has jobs into a client. The jobs of a shared bucket cannot be told apart, so they stay together
    /// under a name such as "dev or production".
    /// </summary>
    public static Code NameClients(this JobTables tables, NameClients command)
    {
        if (tables.Clients.AreNamed)
        {
            return Code.Duplicate;
        }

        var buckets = new ClientBuckets(command.Names);
        (tables.Clients.Buckets, tables.Pauses.Limit) = (null, PauseLimit.Shared);
        for (int bucket = 0; bucket < ClientBuckets.Count; bucket++)
        {
            string name = buckets.Describe(bucket);
            while (tables.Clients.Find(name) is not null)
            {
                name += $" ({bucket})";
            }

            if (tables.Clients.Add(bucket, name) is { Jobs: 0 } unused)
            {
                tables.Forget(unused);
            }
        }

        // A shared bucket could not be paused, so a rule was meant for the bucket's first name.
        Pause[] rules = [.. tables.Pauses.All];
        tables.Pauses.Remove(new Pause());
        foreach (Pause rule in rules.Where(rule => !rule.HasClient || buckets.Of((int)rule.Client).Count > 0))
        {
            var named = new Pause(rule) { ClientName = rule.HasClient ? buckets.Of((int)rule.Client)[^1] : "" };
            tables.Pauses.Add(Pauses.Normalize(named, areClientsNamed: true));
        }

        return Code.Ok;
    }
}
