using JobNode.Api;
using JobNode.Api.Status;
using JobNode.Cli.Http;
using JobNode.Client.Api;
using JobNode.Client.Settings;
using JobNode.Settings.Text;

namespace JobNode.Cli.Operations;

/// <summary>Finds the member that a command names by its ID, an ID prefix or one of its addresses.</summary>
internal static class MemberLookup
{
    /// <summary>
    /// A new leader's status lacks the IDs of the voters that have not reported yet. Within this time, each has reported or
    /// counts as unreachable.
    /// </summary>
    private static readonly TimeSpan ReportTimeout = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(200);

    /// <summary>Fetches a status to search. In a new cluster, the first ones lack the IDs and API addresses.</summary>
    public static async Task<ClusterStatus> ReadStatusAsync(ApiClient api, CancellationToken cancellation)
    {
        long started = api.Time.GetTimestamp();
        while (true)
        {
            ClusterStatus status = (await api.GetStatusAsync(cancellation)).Status;
            bool haveAllReported = status.Nodes.Count > 0 && !status.Nodes.Any(node => node is { Alive: true, ApiAddress: null });
            if (haveAllReported || api.Time.GetElapsedTime(started) >= ReportTimeout)
            {
                return status;
            }

            await Task.Delay(PollInterval, api.Time, cancellation);
        }
    }

    /// <exception cref="CliException">No node matches, or several do.</exception>
    public static MemberStatus Find(IReadOnlyList<MemberStatus> nodes, string text)
    {
        MemberStatus[] found = FindAll(nodes, text);
        if (found is [var only])
        {
            return only;
        }

        string problem = found.Length == 0
            ? $"no node has the ID or address '{Printable.WithoutPassword(text)}'"
            : $"'{text}' matches {found.Length} nodes";
        if (nodes.Count == 0)
        {
            throw new CliException($"{problem}, because no leader has reported the members yet. See 'jobnode status'.");
        }

        throw new CliException($"{problem}: choose one of {string.Join(", ", nodes.Select(Describe))}.");

        static string Describe(MemberStatus node) => node.Id.Length > 0 ? $"{node.Id} ({Verdict.NameOf(node)})" : node.Address;
    }

    /// <summary>Returns the route value of a member, or of a quarantined node that has left, which has only an ID.</summary>
    /// <exception cref="CliException">No node matches, or several do.</exception>
    public static string FindToRelease(ClusterStatus status, string text)
    {
        string[] departed = [.. status.ListDepartedInQuarantine().Select(each => each.Node).Where(id => IsPrefix(text, id))];
        if (departed.Length == 0)
        {
            return ToRouteValue(Find(status.Nodes, text));
        }

        string[] ids = [.. departed, .. FindAll(status.Nodes, text).Select(node => node.Id)];
        return ids is [var only]
            ? Routes.Segment(only)
            : throw new CliException($"'{text}' matches {ids.Length} nodes: choose one of {string.Join(", ", ids)}.");
    }

    /// <summary>A host without a port means the default API port, or else the default cluster port.</summary>
    public static MemberStatus[] FindAll(IReadOnlyList<MemberStatus> nodes, string text)
    {
        string name = text.Trim();
        MemberStatus[] addressed = At(ToAddress(name, HostPort.DefaultApiPort));
        if (addressed.Length == 0)
        {
            addressed = At(ToAddress(name, HostPort.DefaultClusterPort));
        }

        return [.. addressed.Union(nodes.Where(node => IsPrefix(name, node.Id)))];

        MemberStatus[] At(string? address) =>
            [.. nodes.Where(node => IsAt(node, name) || (address is not null && IsAt(node, address)))];
    }

    /// <summary>What a route takes for a node. The status has no ID for a voter that the leader has never heard from.</summary>
    public static string ToRouteValue(MemberStatus node) => Routes.Segment(node.Id.Length > 0 ? node.Id : node.Address);

    public static bool IsPrefix(string text, string id) =>
        text.Length > 0 && id.StartsWith(text, StringComparison.OrdinalIgnoreCase);

    /// <returns>The canonical form, or null if the text is no address.</returns>
    public static string? ToAddress(string text, int defaultPort) =>
        HostPort.TryParse(text, defaultPort, out HostPort endpoint, out _) ? endpoint.ToString() : null;

    private static bool IsAt(MemberStatus node, string address) => node.Address == address || node.ApiAddress == address;
}
