// Needed for data of versions up to 0.13. In a new cluster, these are the first commands.
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Settings;

namespace JobNode.Raft.Legacy;

/// <summary>The commands that switch the state machine to newer rules. The leader logs each once all voters support it.</summary>
internal sealed class DataMigrations(VoterSet voters, NodeOptions options)
{
    public void AddDue(Entry entry, JobTables tables)
    {
        if (tables.Clients.Buckets is { } buckets && IsSupported(LogProtocol.NamedClients))
        {
            entry.Commands.Add(new UnnamedTokens(ReadTokens).NameClients(buckets, tables.LegacyRules.PausesOfBuckets));
        }

        if (!tables.LegacyRules.HasFairLimits && IsSupported(LogProtocol.FairLimits))
        {
            entry.Commands.Add(new Command { UseFairLimits = true });
            entry.Commands.Add(new UnnamedTokens(ReadTokens).RepairPauses(tables));
        }
    }

    private bool IsSupported(uint feature) => voters.Supports(feature) || voters is { IsSoleVoter: true, Learner: null };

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
