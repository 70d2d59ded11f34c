using JobNode.Jobs;
using JobNode.Raft.Applying;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Membership.Joining;

/// <summary>Answers the one question that a running node asks before it gives up its own cluster: would anything be lost?
/// </summary>
internal sealed class OwnHoldings(ReplicatedJobs jobs, NodeOptions options)
{
    private static readonly (Holdings Kind, string Name)[] Names =
    [
        (Holdings.Jobs, "jobs"),
        (Holdings.Pauses, "pauses"),
        (Holdings.Tokens, "tokens"),
        (Holdings.TokenRequirement, "the rule that requests need a token"),
        (Holdings.Settings, "settings"),
        (Holdings.Authority, "the CA from 'jobnode init'"),
    ];

    /// <summary>A new CA and its invitations are only in the node's credentials until it has led for a moment.</summary>
    public Holdings Current => jobs.Read(tables => tables.Holdings) | (options.IsEnrolled ? Holdings.Authority : Holdings.None);

    public int JobCount => jobs.Read(tables => tables.Jobs.Count);

    /// <inheritdoc cref="JobTables.HasEverHadJobs"/>
    public bool HasEverHadJobs => jobs.Read(tables => tables.HasEverHadJobs);

    /// <summary>Returns a list such as "jobs, tokens and settings".</summary>
    public static string Describe(Holdings holdings) =>
        HumanFormat.List([.. Names.Where(named => holdings.HasFlag(named.Kind)).Select(named => named.Name)]);
}
