using JobNode.Forwarding;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Transport;

namespace JobNode.Membership.Addresses;

/// <summary>
/// Brings together nodes that have lost each other's addresses. One greeting is enough for that, since both sides learn from it.
/// So this greets at addresses that the address book lacks: those that other nodes know, and those of the enrolled nodes.
/// </summary>
internal sealed class NodeSearch(
    LeaderDiscovery discovery,
    ClusterView view,
    VoterSet voters,
    RaftLog log,
    ReplicatedJobs jobs,
    AddressBook addresses,
    OwnAddresses self,
    ObserverLoop loop) : BackgroundService
{
    private const int GreetingsPerRound = 8;

    private static readonly TimeSpan RoundInterval = TimeSpan.FromSeconds(2);

    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        loop.RunLaterAsync("search for nodes that have moved", RoundInterval, SearchAsync, stoppingToken);

    private async Task SearchAsync(CancellationToken token)
    {
        if (!log.IsOpen || !voters.IsVoter)
        {
            return;
        }

        if (discovery.IsSelf && addresses.MovedFrom is not null)
        {
            // This leader has moved, so it tells the enrolled nodes that are not connected where it is. If all other voters have
            // moved too, a worker knows no address at which to ask.
            await GreetSomeAsync(ListAbsent().Select(node => node.Address), token);
        }
        else if (!voters.IsSoleVoter && view.SinceReport > RoundInterval)
        {
            await SearchVotersAsync(token);
        }
    }

    private async Task SearchVotersAsync(CancellationToken token)
    {
        // Besides the known addresses, try the enrolled ones of the voters (true) and workers (false). A worker that has kept its
        // address is greeted by every voter that has moved, and so can pass on their new ones. Also try this node's previous
        // address, since two voters may have traded addresses.
        ILookup<bool, string> enrolled = ListAbsent().ToLookup(
            node => voters.Names.Any(name => name.EndsWith($"-{node.Node}", StringComparison.Ordinal)), node => node.Address);
        GreetReply?[][] replies = await Task.WhenAll(
            discovery.GreetOthersAsync(token),
            GreetSomeAsync(enrolled[true].Append(addresses.MovedFrom).OfType<string>(), token),
            GreetSomeAsync(enrolled[false], token));
        IEnumerable<KnownVoter> heard =
            replies.SelectMany(some => some).OfType<GreetReply>().SelectMany(reply => reply.Voters);
        await GreetSomeAsync(heard.Where(voter => voters.Contains(voter.Name)).Select(voter => voter.Address), token);
    }

    private IEnumerable<EnrolledNode> ListAbsent()
    {
        HashSet<string> connected = [.. view.Nodes.Where(node => node.IsConnected).Select(node => node.Member.Id)];
        return jobs.Read(tables => tables.Config.Current).Nodes.Where(node => !node.IsRevoked && !connected.Contains(node.Node));
    }

    private Task<GreetReply?[]> GreetSomeAsync(IEnumerable<string> candidates, CancellationToken token) => Task.WhenAll(
        candidates.Except([self.Cluster, .. addresses.LastVoterAddresses])
            .Where(AddressBook.IsAddress)
            .Shuffle()
            .Take(GreetingsPerRound)
            .Select(address => discovery.CallBackAsync(address, token)));
}
