using JobNode.Api.Proxying;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Membership.Config;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Proposing;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Api.Config;

/// <summary>
/// On the leader: removes nodes, and lists the certificates that a removal would revoke. An enrolled node is revoked first. That
/// cuts it off, so it may even be running.
/// </summary>
internal sealed class MemberRemoval(
    VoterReconciler reconciler,
    ClusterView view,
    StatusView status,
    ClusterMonitor monitor,
    VoterSet voters,
    StoppedPartner partner,
    LeaderConfig config,
    NodeOptions options,
    EventLog log,
    IHostApplicationLifetime lifetime,
    TimeProvider time)
{
    /// <summary>
    /// How long to wait for a revoked node to become unreachable. Nodes learn of a revocation within a second, and check their
    /// connections every two.
    /// </summary>
    private static readonly TimeSpan CutOffTimeout = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    public async Task<IResult> ListCertificatesAsync(CancellationToken token) =>
        new JsonResponse((await ListNodesAsync(token)).SelectMany(node => node.Valid, CertificateView.Of).ToList());

    public async Task<IResult> RemoveAsync(HttpContext http, string id, bool ifUnreachable)
    {
        KnownNode? found = KnownNode.Find(await ListNodesAsync(http.RequestAborted), id);
        NodeInfo? node = found?.Info;
        if (node is { IsConnected: false, IsUnreachable: false })
        {
            // The node is neither connected nor known to be down, which this leader will settle within seconds. This exception
            // makes LeaderProxy retry the request.
            throw new LeaderLostException(mayBeLogged: false);
        }

        IReadOnlyList<MemberStatus> nodes = (await status.DescribeAllAsync(http.RequestAborted)).Nodes;
        MemberStatus? listed = nodes.FirstOrDefault(each => each.Id == node?.Member.Id && each.Address == node.Member.Address);
        string? label = listed is null ? node?.Member.Name : Verdict.NameOf(listed);
        if (ifUnreachable && node is { IsUnreachable: false })
        {
            return Problems.MembershipRefused($"{label} is back, so it was not removed.");
        }

        EnrolledNode[] enrolled = found?.Certificates ?? [];
        if (ifUnreachable && node is null && Array.Exists(enrolled, known => !known.IsRevoked))
        {
            // A new leader knows a worker only once that has called it.
            return Problems.MembershipRefused(
                $"The leader cannot tell whether {id} is running, so it was not removed. If it is gone for good, run "
                + $"'jobnode members remove {found!.Id}'.");
        }

        if (node is { IsUnreachable: false } && (enrolled.Length == 0 || !MayCutOff(node)))
        {
            // The suggested command names the node's ID as well as its address. From another machine, that address may lead to a
            // different node, which the ID keeps the command from stopping.
            bool needsTls = options is { ApiTls: not null, ApiAlsoPlain: false };
            string api = NodeAddress.ToArgument(node.Member.ApiAddress, needsTls ? "https" : "http");
            return Problems.MembershipRefused(
                $"{label} is running. Stop it with 'jobnode drain --leave --node {api} "
                + $"{node.Member.Id}' on its machine.");
        }

        if (Array.Exists(enrolled, known => known.Identity == http.Features.Get<NodeIdentity>()?.Name))
        {
            return Problems.MembershipRefused(
                "A node cannot remove itself, because it would be cut off before the answer. Run this on another machine.");
        }

        await RevokeAsync(enrolled, label, http);
        string revoked = enrolled.Length > 0 ? ", and its certificate is revoked" : "";
        bool wasPartner = partner.Forget(id) || (found is not null && partner.Forget(found.Id));
        if (node is null)
        {
            // The previous leader may have removed it, and failed before it could say so.
            bool isRemoved = wasPartner || enrolled.Length > 0 || WriteProgress.Of(http).MayHaveEffect;
            return isRemoved ? new JsonResponse(new Done($"{id} is no longer a member{revoked}.")) : Problems.MemberUnknown(id);
        }

        string name = VoterName.Of(node.Member);

        // A revoked voter counts as down until it is removed, so a caller that hangs up must not stop this halfway.
        CancellationToken token = enrolled.Length > 0 ? lifetime.ApplicationStopping : http.RequestAborted;
        await WaitUntilCutOffAsync(name, token);
        if (!await reconciler.RemoveAsync(name, token))
        {
            return Problems.MembershipRefused(
                $"{label} is still a voter, because a membership change is waiting for voters that are behind. "
                + "Try again when 'jobnode status' shows that they have caught up.");
        }

        monitor.Forget(name);
        log.Add(http, $"removed {label}", node.Member.Id);
        return new JsonResponse(new Done($"{label} is no longer a member{revoked}.{VoterLoss.Warn(nodes, listed)}"));
    }

    private async Task<KnownNode[]> ListNodesAsync(CancellationToken token)
    {
        IReadOnlyCollection<NodeInfo> members = view.Nodes;
        if (members.Count == 0 || (options.IsEnrolled && !voters.Supports(LogProtocol.Oldest)))
        {
            // A newly elected leader does not know its nodes or their protocols yet. This exception makes LeaderProxy retry.
            throw new LeaderLostException(mayBeLogged: false);
        }

        IEnumerable<EnrolledNode> enrolled = options.IsEnrolled ? (await config.ReadAsync(token)).Nodes : [];
        return KnownNode.List(members, enrolled, time.GetUtcNow());
    }

    /// <summary>Whether the other voters are a majority without this node, and it is not the leader.</summary>
    private bool MayCutOff(NodeInfo target)
    {
        string name = VoterName.Of(target.Member);
        int live = view.Nodes.Count(node => node is { IsConnected: true, Member.IsStalled: false }
            && VoterName.Of(node.Member) != name && voters.Contains(VoterName.Of(node.Member)));
        return name != voters.Self && (!voters.Contains(name) || RaftSettings.ToleranceOf(voters.Count, live) >= 0);
    }

    private async Task RevokeAsync(EnrolledNode[] enrolled, string? label, HttpContext http)
    {
        foreach (EnrolledNode node in enrolled.Where(node => !node.IsRevoked))
        {
            await config.ChangeAsync([new ConfigChange { Revoke = node.Identity }], http.RequestAborted);
            log.Add(http, $"revoked the certificate of {label ?? node.Address}", node.Node);
        }
    }

    private async Task WaitUntilCutOffAsync(string name, CancellationToken token)
    {
        long startedAt = time.GetTimestamp();
        while (view.Nodes.Any(node => VoterName.Of(node.Member) == name && !node.IsUnreachable)
            && time.GetElapsedTime(startedAt) < CutOffTimeout)
        {
            await Task.Delay(PollInterval, time, token);
        }
    }
}
