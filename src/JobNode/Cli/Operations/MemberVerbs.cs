using System.CommandLine;
using System.Text.Json;
using JobNode.Api;
using JobNode.Api.Config;
using JobNode.Api.Status;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Client.Settings;
using Spectre.Console;

namespace JobNode.Cli.Operations;

/// <summary><c>jobnode members</c>, <c>jobnode transfer</c> and <c>jobnode drain</c>.</summary>
internal static class MemberVerbs
{
    private const int NodeIdLength = 16;

    /// <summary>A drain takes at most 10 seconds, so reaching this timeout means that the node is stuck.</summary>
    private static readonly TimeSpan DrainTimeout = TimeSpan.FromMinutes(1);

    /// <summary>How long the other nodes may take to elect a leader and remove a voter that has left.</summary>
    private static readonly TimeSpan LeaveTimeout = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(200);

    public static Verb CreateMembers()
    {
        var verb = new Verb(
            "members",
            "List or manage the cluster's nodes.",
            "jobnode members",
            "jobnode members remove 10.0.0.4:5000");
        verb.DefineJson("Print the nodes of GET /status, a line of JSON.");
        verb.Add(CreateChange("remove", "Remove a node that is gone, and revoke it if it joined.", RemoveAsync));
        verb.Add(CreateChange("release", "End a node's quarantine, and accept earlier results.", ReleaseAsync));
        return verb.WithApiAction(ListAsync);
    }

    public static Verb CreateTransfer()
    {
        var verb = new Verb(
            "transfer",
            "Transfer leadership to another voter.",
            "jobnode transfer",
            "jobnode transfer --to 10.0.0.2:5000");
        Option<string?> to = verb.Define(
            Flags.Text("--to", "ID", "ID, ID prefix or address of the next leader (default: any voter)."));
        verb.DefineJson();
        return verb.WithApiAction(async (parsed, api, cancellation) =>
        {
            string path = "/transfer";
            if (parsed.GetValue(to) is { } name)
            {
                ClusterStatus status = await MemberLookup.ReadStatusAsync(api, cancellation);
                path += $"?to={MemberLookup.ToRouteValue(MemberLookup.Find(status.Nodes, name))}";
            }

            await api.ChangeAsync(parsed, HttpMethod.Post, path, cancellation);
        });
    }

    public static Verb CreateDrain()
    {
        var verb = new Verb(
            "drain",
            "Stop a node gracefully, handing over its work first.",
            "jobnode drain --node 10.0.0.3:5000              # for maintenance",
            "jobnode drain --leave --node 10.0.0.3:5000      # permanently");
        Argument<string?> id = verb.Define(new Argument<string?>("ID")
        {
            Description = "The node's ID, ID prefix or address. If --node leads to another node, none is stopped.",
            Arity = ArgumentArity.ZeroOrOne,
        });
        Option<bool> leave = verb.Define(Flags.Switch("--leave", "Also remove the node from the cluster."));
        verb.DefineJson();
        return verb.WithApiAction(async (parsed, api, cancellation) =>
        {
            if (ConnectionFlags.HasSeveralNodes(parsed))
            {
                throw new CliException(ExitCode.Usage, "drain stops one node, but several are given. Name it with --node.");
            }

            if (api.Login is { IsOfUser: true } && !ConnectionFlags.NamesNode(parsed))
            {
                throw new CliException(ExitCode.Usage, "drain stops one node, but your login is for all. Name it with --node.");
            }

            bool isLeaving = parsed.GetValue(leave);
            ClusterStatus status = (await api.GetStatusAsync(cancellation)).Status;
            if (parsed.GetValue(id) is { } meant)
            {
                RequireSelf(status, meant, api);
            }

            NodeStatus node = status.Node;
            await api.ChangeAsync(parsed, HttpMethod.Post, isLeaving ? "/drain?leave=true" : "/drain", cancellation);
            await WaitUntilStoppedAsync(api, cancellation);
            MemberStatus[] peers = [.. status.Nodes.Where(other => other.Id != node.Id)];
            bool hasPeers = peers.Length > 0;
            string outcome = $"{status.NameOfSelf()} has stopped.";
            if (isLeaving && hasPeers && api.Login is { IsOfUser: false })
            {
                // No other node accepts this machine's token, so none can be asked.
                outcome += $" To be sure that it has left, and to revoke it, run 'jobnode members remove {node.Id}' on another "
                    + "machine.";
            }
            else if (isLeaving && node.IsVoter && hasPeers && Array.TrueForAll(peers, HasLocalApi))
            {
                outcome += " The other nodes answer only on their own machines. To be sure that it has left, run 'jobnode "
                    + "members' on one of them.";
            }
            else if (isLeaving && node.IsVoter && hasPeers)
            {
                await ConfirmLeftAsync(api, node, status.NameOfSelf(), cancellation);
            }

            await parsed.Error.WriteLineAsync(Terminal.Format(parsed.Error, outcome), CancellationToken.None);
        });
    }

    /// <summary>An address leads to different nodes from different machines, above all one on loopback.</summary>
    private static void RequireSelf(ClusterStatus status, string text, ApiClient api)
    {
        // Without a leader, the members may lack the responding node, or its ID.
        NodeStatus self = status.Node;
        bool namesSelf = MemberLookup.IsPrefix(text.Trim(), self.Id) || text.Trim() == self.Address;
        if (namesSelf && Array.TrueForAll(MemberLookup.FindAll(status.Nodes, text), IsSelf))
        {
            return;
        }

        MemberStatus meant = MemberLookup.Find(status.Nodes, text);
        if (!IsSelf(meant))
        {
            string scheme = api.Connection.Nodes.Current.Scheme;
            string flag = meant.ApiAddress is null ? "" : $", with --node {NodeAddress.ToArgument(meant.ApiAddress, scheme)}";
            throw new CliException(
                $"nothing was stopped, because {api.Node} leads to the node {status.Node.Id} ({status.NameOfSelf()}). To stop "
                + $"{Verdict.NameOf(meant)}, run this on its machine{flag}.");
        }

        bool IsSelf(MemberStatus node) => node.Id == self.Id || (node.Id.Length == 0 && node.Address == self.Address);
    }

    private static bool HasLocalApi(MemberStatus node) =>
        node.ApiAddress is { } api && node.Name != api && NodeName.IsApiLocal(api, node.Address);

    private static Verb CreateChange(
        string name, string description, Func<ParseResult, ApiClient, string, CancellationToken, Task> change)
    {
        var verb = new Verb(
            name,
            description,
            $"jobnode members {name} 10.0.0.4:5000",
            $"jobnode members {name} 1f2e                     # an ID prefix");
        Argument<string> id = verb.Define(new Argument<string>("ID") { Description = "The node's ID, ID prefix or address." });
        verb.DefineJson();
        return verb.WithApiAction(
            (parsed, api, cancellation) => change(parsed, api, parsed.GetRequiredValue(id).Trim(), cancellation));
    }

    private static string PathOf(MemberStatus node) => $"/members/{MemberLookup.ToRouteValue(node)}";

    private static async Task ReleaseAsync(ParseResult parsed, ApiClient api, string text, CancellationToken cancellation)
    {
        ClusterStatus status = await MemberLookup.ReadStatusAsync(api, cancellation);
        string path = $"/members/{MemberLookup.FindToRelease(status, text)}/release";
        await api.ChangeAsync(parsed, HttpMethod.Post, path, cancellation, ApiClient.NewKey());
    }

    private static async Task RemoveAsync(ParseResult parsed, ApiClient api, string text, CancellationToken cancellation)
    {
        ClusterStatus status = await MemberLookup.ReadStatusAsync(api, cancellation);
        MemberStatus[] members = MemberLookup.FindAll(status.Nodes, text);
        List<CertificateView> certificates = await ReadCertificatesAsync(api, status, cancellation);
        string? id = CompleteId(text, members, certificates);
        if (members is [var only] && only.Id == status.Node.Id && api.Login is { IsOfUser: true })
        {
            // The revocation would cut that node off before it could answer.
            api.FailOver();
        }

        // The leader resolves an address, since the list lacks a stopped partner, and nodes that left with a valid certificate.
        bool mayBeUnlisted = status.Node.Enrolled == true || status.StoppedPartner is not null;
        string? name = id ?? (mayBeUnlisted ? MemberLookup.ToAddress(text, HostPort.DefaultApiPort) : null);
        if (name is null || !await TryRemoveAsync(parsed, api, name, cancellation))
        {
            await api.ChangeAsync(parsed, HttpMethod.Delete, PathOf(MemberLookup.Find(status.Nodes, text)), cancellation);
        }

        await new RemovedNode(name, members, certificates).SettleAsync(parsed, api, cancellation);
    }

    /// <returns>Null if the text is neither an ID nor the prefix of a known one.</returns>
    private static string? CompleteId(string text, MemberStatus[] matching, List<CertificateView> certificates)
    {
        string[] certified =
            [.. certificates.Select(certificate => certificate.Node).Where(id => MemberLookup.IsPrefix(text, id))];
        string[] ids = [.. matching.Select(node => node.Id.Length > 0 ? node.Id : node.Address).Union(certified)];
        if (!certified.Concat(matching.Select(node => node.Id)).Any(id => MemberLookup.IsPrefix(text, id)))
        {
            return text.Length == NodeIdLength && text.All(char.IsAsciiHexDigitLower) ? text : null;
        }

        return ids is [var only]
            ? only
            : throw new CliException($"'{text}' matches {ids.Length} nodes: choose one of {string.Join(", ", ids)}.");
    }

    /// <returns>False if the leader knows no such node.</returns>
    private static async Task<bool> TryRemoveAsync(ParseResult parsed, ApiClient api, string name, CancellationToken cancellation)
    {
        try
        {
            await api.ChangeAsync(parsed, HttpMethod.Delete, $"/members/{Routes.Segment(name)}", cancellation);
            return true;
        }
        catch (JobNodeException failure) when (failure.Kind == "member-unknown")
        {
            return false;
        }
    }

    private static async Task<List<CertificateView>> ReadCertificatesAsync(
        ApiClient api, ClusterStatus status, CancellationToken cancellation) =>
        status.Node.Enrolled == true
            ? await api.GetAsync("/certificates", ApiJson.Default.ListCertificateView, cancellation)
            : [];

    private static async Task WaitUntilStoppedAsync(ApiClient api, CancellationToken cancellation)
    {
        long started = api.Time.GetTimestamp();
        try
        {
            while (api.Time.GetElapsedTime(started) < DrainTimeout)
            {
                await api.SendAsync(HttpMethod.Get, "/livez", cancellation);
                await Task.Delay(PollInterval, api.Time, cancellation);
            }
        }
        catch (JobNodeException failure) when (failure.Code == ExitCode.Unreachable)
        {
            return;
        }

        throw new CliException(
            $"{api.Node} is still running after {DrainTimeout.TotalSeconds} s. Its log says what it is waiting for.");
    }

    /// <summary>Asks the other nodes, some of which may be down, until one no longer lists a stopped node as a voter.</summary>
    private static async Task ConfirmLeftAsync(ApiClient api, NodeStatus node, string name, CancellationToken cancellation)
    {
        string problem = "no other node answers, so it may still be a voter. Check with 'jobnode members' once they are back.";
        long started = api.Time.GetTimestamp();
        for (int asked = 0; asked < api.Connection.Nodes.Count || api.Time.GetElapsedTime(started) < LeaveTimeout; asked++)
        {
            try
            {
                IReadOnlyList<MemberStatus> nodes = (await api.GetStatusAsync(cancellation)).Status.Nodes;
                bool isStillVoter = nodes.Any(other => other.Address == node.Address && other.IsVoter);
                if (nodes.Count > 0 && !isStillVoter)
                {
                    return;
                }

                string url = api.Connection.Nodes.Current.OriginalString.TrimEnd('/');
                problem = $"it is still a voter: run 'jobnode members remove {node.Id} --node {url}'. If the "
                    + "others have no majority, start it again instead.";
                api.FailOver();
            }
            catch (JobNodeException failure) when (failure.Code == ExitCode.Unreachable)
            {
                // The client has moved on to the next node.
            }

            await Task.Delay(PollInterval, api.Time, cancellation);
        }

        throw new CliException($"{name} has stopped, but {problem}");
    }

    private static async Task ListAsync(ParseResult parsed, ApiClient api, CancellationToken cancellation)
    {
        (ClusterStatus status, string json) = await api.GetStatusAsync(cancellation);
        if (parsed.AsJson)
        {
            using JsonDocument document = JsonDocument.Parse(json);
            await parsed.Out.WriteLineAsync(document.RootElement.GetProperty("nodes").GetRawText(), CancellationToken.None);
        }
        else
        {
            Terminal.Open(parsed.Out).Write(BuildTable(status));
        }

        // The members must be listed even while the cluster is broken.
        const string Incomplete = "other nodes may have valid certificates too";
        try
        {
            if (status is { Leader: null, Node.Enrolled: true })
            {
                parsed.WriteNotice($"{Incomplete}, but only a leader can list them.");
                return;
            }

            // That includes a voter whose ID the status lacks.
            List<CertificateView> certificates = await ReadCertificatesAsync(api, status, cancellation);
            WriteAbsent(parsed, certificates.FindAll(certificate => status.Nodes.All(node => node.Id != certificate.Node)));
        }
        catch (JobNodeException failure) when (failure.IsTransient)
        {
            parsed.WriteNotice($"{Incomplete}, but the leader has not listed them: {failure.Message}");
        }
    }

    /// <summary>This goes to standard error, because scripts take each row of the output for a member.</summary>
    private static void WriteAbsent(ParseResult parsed, List<CertificateView> absent)
    {
        if (absent.Count == 0)
        {
            return;
        }

        var table = new ResponsiveTable("ID", "LAST ADDRESS", "HAS CA KEY", "?EXPIRES BY");
        foreach (CertificateView certificate in absent)
        {
            table.AddRow(
                Style.Plain,
                certificate.Node,
                certificate.ApiAddress,
                certificate.HasCaKey ? "yes" : "no",
                Terminal.ToLocalTime(certificate.ExpiresBy, "yyyy-MM-dd"));
        }

        IAnsiConsole console = Terminal.Open(parsed.Error);
        console.WriteLine();
        console.Write(new Message(
            "These nodes are away, but their certificates are valid. If one is gone for good, revoke it with "
            + "'jobnode members remove ID'."));
        console.Write(table);
    }

    internal static ResponsiveTable BuildTable(ClusterStatus status)
    {
        var table = new ResponsiveTable("ID", "NODE", "ROLE", "+STATE", "?ZONE", "?VERSION", "?>THREADS", ">BEHIND");
        foreach (MemberStatus node in status.Nodes)
        {
            table.AddRow(
                StatusText.StyleOf(node),
                node.Id,
                Verdict.NameOf(node),
                node.ComputeOnly ? "compute-only" : node.Role,
                StatusText.StateOf(node),
                node.Zone.Length > 0 ? node.Zone : "-",
                node.Version,
                $"{node.HashThreads}",
                node.EntriesBehind is { } behind ? $"{behind}" : "-");
        }

        return table;
    }
}
