// Needed for data of versions up to 0.11, even if 0.12 or 0.13 has migrated it.
using JobNode.Jobs;
using JobNode.Jobs.Legacy;
using JobNode.Protocol;
using JobNode.Settings;
using JobNode.Settings.Legacy;

namespace JobNode.Raft.Legacy;

/// <summary>
/// A token without a name used to be "the token in line N", and is now named after its secret. Its jobs and pauses must follow.
/// Lines move, so the token is found by its hash bucket.
/// </summary>
/// <param name="readTokens">Reads the token file. It is called only if the state has such a name.</param>
internal sealed class UnnamedTokens(Func<IEnumerable<TokenFile.Token>> readTokens)
{
    private const string Prefix = "the token in line ";

    private readonly Lazy<ILookup<int, string>> _namesByBucket = new(() =>
        readTokens().Where(token => token.Label.Length == 0).ToLookup(LegacyBuckets.Of, token => token.Name));

    /// <summary>Returns the NameClients command, followed by the commands that rewrite the tokens' pauses.</summary>
    public List<Command> NameClients(ClientBuckets buckets, IEnumerable<Pause> rules)
    {
        Command naming = buckets.ToCommand();
        foreach (ClientName known in naming.NameClients.Names)
        {
            if (Find(known.Name, (int)known.Client) is [var only])
            {
                known.Name = only;
            }
        }

        var named = new ClientBuckets(naming.NameClients.Names);
        IEnumerable<(Pause Rule, string OldName, int Bucket)> renamed =
            from rule in rules
            let bucket = (int)rule.Client
            where rule.HasClient && buckets.Of(bucket).Count > 0
            select (new Pause(rule) { ClientName = named.Of(bucket)[^1] }, buckets.Of(bucket)[^1], bucket);
        return [naming, .. Move(renamed)];
    }

    /// <summary>Rewrites the pauses that an earlier migration left under an old name, whose number is the bucket.</summary>
    public List<Command> RepairPauses(JobTables tables) =>
        Move(tables.Pauses.All.Select(rule => (rule, rule.ClientName, tables.Clients.Find(rule.ClientName)?.Number ?? -1)));

    /// <summary>Returns the new names of a bucket's unnamed tokens, or none if the old name is not that of a token.</summary>
    private string[] Find(string name, int bucket) =>
        name.StartsWith(Prefix, StringComparison.Ordinal) ? [.. _namesByBucket.Value[bucket]] : [];

    /// <summary>
    /// Returns the commands that move pause rules to the tokens' new names: a resume of each old rule, and a pause under each new
    /// name. All resumes come first, because a resume also removes the narrower rules.
    /// </summary>
    private List<Command> Move(IEnumerable<(Pause Rule, string OldName, int Bucket)> rules)
    {
        List<Command> resumes = [];
        List<Command> pauses = [];
        foreach ((Pause rule, string oldName, int bucket) in rules)
        {
            foreach (string name in Find(oldName, bucket))
            {
                string description = rule.Name.Replace(oldName, name, StringComparison.Ordinal);
                resumes.Add(new Command { Resume = rule });
                pauses.Add(new Command { Pause = new Pause(rule) { ClientName = name, Name = description } });
            }
        }

        return [.. resumes, .. pauses];
    }
}
