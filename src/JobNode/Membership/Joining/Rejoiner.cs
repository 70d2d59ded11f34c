using JobNode.Forwarding;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Joining;

/// <summary>
/// Decides when a node may set its data aside and return as a new one: only once a live leader of its own cluster has answered.
/// Until then, the data may be the only copy, even if this node cannot read it.
/// </summary>
internal sealed class Rejoiner(
    RaftStartup startup,
    RaftLog log,
    VoterSet voters,
    LeaderDiscovery discovery,
    AddressBook addresses,
    ClusterIdentity identity,
    DataDirectory directory,
    OwnAddresses self,
    NodeOptions options,
    NodeLifetime lifetime,
    TimeProvider time) : BackgroundService
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(500);

    private readonly TaskCompletionSource _begun = new(TaskCreationOptions.RunContinuationsAsynchronously);

    private string Problem => $"The data in {directory.Root} is corrupt: {startup.Corruption}.";

    /// <summary>Handles a leader's notice that this voter was removed, by starting over as a new node. It first verifies that the
    /// sender leads this node's cluster, because the notice alone does not prove that.</summary>
    public async Task OnRemovedAsync(string leader, CancellationToken token)
    {
        if (discovery.MayFollow && await discovery.GreetAsync(leader, token) is { } reply)
        {
            GreetReply?[] witnesses = discovery.IsOwn(reply) ? [] : await discovery.GreetOthersAsync(token);
            TryRejoin(reply, [.. witnesses.OfType<GreetReply>()], SetAsideData.VoterRemoved);
        }
    }

    /// <summary>Call this once the node has tried to read its data. If that has failed, the node halts, or exits if it knows no
    /// other node.</summary>
    public void Begin()
    {
        if (startup.Corruption is not null)
        {
            HaltOrFail();
        }

        _begun.SetResult();
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        await _begun.Task.WaitAsync(stoppingToken);
        while (startup.Corruption is not null && !lifetime.Stopping.IsCancellationRequested)
        {
            await FindLeaderAsync(stoppingToken);
            await Task.Delay(PollInterval, time, stoppingToken);
        }

        // Watch for this node's removal from the voters. It must then start over to be promoted again, because DotNext never
        // again takes part in raft once it has applied its own removal.
        bool wasVoter = false;
        while (!lifetime.Stopping.IsCancellationRequested)
        {
            wasVoter |= voters.IsVoter;
            if (wasVoter && !voters.IsVoter && discovery.Current is { } leader)
            {
                await OnRemovedAsync(leader, stoppingToken);
            }

            await Task.Delay(PollInterval, time, stoppingToken);
        }
    }

    private void HaltOrFail()
    {
        if (!self.HasPeers && addresses.LastVoterAddresses.All(address => address == self.Cluster))
        {
            FailAlone();
            return;
        }

        if (identity.Id.Length == 0)
        {
            identity.SetPersisted(directory.ClusterId);
        }

        lifetime.Halt(
            ConditionKind.Corrupt,
            $"{Problem} This node keeps it until a leader of its cluster answers, and then copies the jobs from there. Start the "
            + "other voters. If none has intact data, or the cluster was restored elsewhere, see "
            + $"{Manual.Link("docs/recovery.md#data-is-corrupt")}.");
    }

    private void FailAlone() => lifetime.Fail(
        $"{Problem} There is no other node to copy it from. Start from a backup with 'jobnode restore', or see which jobs are "
        + $"left: {new NodeCommands(options.StateFolders, directory.Root).Line("recover")}");

    private async Task FindLeaderAsync(CancellationToken token)
    {
        GreetReply?[] greetings = await discovery.GreetOthersAsync(token);
        if (greetings.Length > 0 && greetings.All(reply => reply?.Address == self.Cluster))
        {
            // --peers has only other names of this node.
            FailAlone();
            return;
        }

        GreetReply[] replies = [.. greetings.OfType<GreetReply>()];
        foreach (string address in replies.Select(reply => reply.LeaderOrHint).Where(leader => leader.Length > 0).Distinct())
        {
            if (await discovery.GreetAsync(address, token) is { } leader)
            {
                TryRejoin(leader, replies, $"the data is corrupt ({startup.Corruption})");
            }
        }
    }

    /// <param name="leader">The greeting of a node that may be the leader.</param>
    /// <param name="witnesses">Greetings of other nodes, which can vouch for a leader that this node does not know.</param>
    /// <param name="cause">Why this node's data is of no use.</param>
    private void TryRejoin(GreetReply leader, GreetReply[] witnesses, string cause)
    {
        // A node names itself as the leader only while a quorum answers it, so this rules out a leader that is cut off.
        bool isLive = leader.Leader == leader.Address;
        bool isVouchedFor = !identity.IsForeign(leader)
            && witnesses.Any(witness => witness.Leader == leader.Address && discovery.IsOwn(witness));
        if (isLive && (discovery.IsOwn(leader) || isVouchedFor) && !IsBehindThisNode(leader))
        {
            lifetime.Rejoin(new Rejoin(
                $"{cause}, so this node copies the jobs from the leader {leader.Address}", AddressBook.LinesOf(leader)));
        }
    }

    /// <summary>Detects a leader that runs on an old copy of its data directory.</summary>
    private bool IsBehindThisNode(GreetReply leader) =>
        discovery.HasOlderVoters(leader) || (leader.HasCommitIndex && voters.IsVoter && leader.CommitIndex < log.CommitIndex);
}
