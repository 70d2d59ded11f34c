// Needed for data of versions up to 0.13. In a new cluster, these are the first commands.
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Settings;

namespace JobNode.Raft.Legacy;

/// <summary>The commands that switch the state machine to newer rules. The leader puts them into its first entry.</summary>
internal sealed class DataMigrations(NodeOptions options)
{
    public void AddDue(Entry entry, JobTables tables)
    {
        if (tables.LegacyRules.HasFairLimits)
        {
            return;
        }

        var tokens = new UnnamedTokens(ReadTokens);
        if (tables.Clients.Buckets is { } buckets)
        {
            entry.Commands.Add(tokens.NameClients(buckets, tables.LegacyRules.PausesOfBuckets));
        }

        entry.Commands.Add(new Command { UseFairLimits = true });
        entry.Commands.Add(tokens.RepairPauses(tables));
    }

    private IEnumerable<TokenFile.Token> ReadTokens()
    {
        try
        {
            return options.ApiTokenFile is { } path ? new TokenFile(path, hasScopes: true).Tokens : [];
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The file has become invalid since the start, which the API reports. The log must go on regardless.
            return [];
        }
    }
}
