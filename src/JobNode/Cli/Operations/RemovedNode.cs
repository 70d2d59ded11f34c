using System.CommandLine;
using JobNode.Api.Config;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Http;

namespace JobNode.Cli.Operations;

/// <summary>A node that the leader has just removed, but that the status and the user's login may still list.</summary>
/// <param name="name">The ID or the address by which it was removed; null if it was found among the members.</param>
/// <param name="members">Its entry in the status before the removal, if it had one.</param>
/// <param name="certificates">The valid certificates of all nodes before the removal.</param>
internal sealed class RemovedNode(string? name, MemberStatus[] members, List<CertificateView> certificates)
{
    /// <summary>The leader renews its report every second, but there may be an election first.</summary>
    private static readonly TimeSpan StatusTimeout = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(200);

    /// <summary>The other nodes in the latest status. One of them may have the same address.</summary>
    private MemberStatus[] _others = [];

    /// <summary>Waits until the status agrees, and drops the node's addresses from the login.</summary>
    /// <remarks>The login comes last, because each status that lists the node adds it there again.</remarks>
    public async Task SettleAsync(ParseResult parsed, ApiClient api, CancellationToken cancellation)
    {
        try
        {
            if (await WaitUntilUnlistedAsync(api, cancellation) is { } problem)
            {
                parsed.WriteNotice($"the node is removed, but {problem}");
            }
        }
        finally
        {
            if (api.Login is { IsOfUser: true } login)
            {
                DropFrom(login, parsed);
            }
        }
    }

    /// <summary>A voter that has never reported has no ID in the status.</summary>
    private bool IsRemoved(MemberStatus node) =>
        Array.Exists(members, member => member.Id == node.Id && (member.Id.Length > 0 || member.Address == node.Address));

    /// <returns>Null if the status agrees in time, and otherwise why it does not.</returns>
    private async Task<string?> WaitUntilUnlistedAsync(ApiClient api, CancellationToken cancellation)
    {
        long started = api.Time.GetTimestamp();
        while (true)
        {
            string problem = "the status still lists it. Check again with 'jobnode members'.";
            try
            {
                IReadOnlyList<MemberStatus> nodes = (await api.GetStatusAsync(cancellation)).Status.Nodes;
                _others = [.. nodes.Where(node => !IsRemoved(node))];
                if (_others.Length == nodes.Count)
                {
                    return null;
                }
            }
            catch (JobNodeException failure) when (failure.IsTransient)
            {
                problem = $"no status confirms that: {failure.Message}";
            }

            if (api.Time.GetElapsedTime(started) >= StatusTimeout)
            {
                return problem;
            }

            await Task.Delay(PollInterval, api.Time, cancellation);
        }
    }

    private void DropFrom(SavedLogin login, ParseResult parsed)
    {
        // A node that has left is known only by its certificate.
        IEnumerable<CertificateView> revoked = certificates.Where(each => each.Node == name || each.ApiAddress == name);
        IEnumerable<string> addresses = members.Select(member => member.ApiAddress).Union(revoked.Select(each => each.ApiAddress))
            .Except(_others.Select(node => node.ApiAddress)).OfType<string>();
        try
        {
            SavedNodes.Forget(login, addresses);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            parsed.WriteNotice($"the login in {login.Root} may still send its token to the removed node: {error.Message}");
        }
    }
}
