using System.CommandLine;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Google.Protobuf;
using JobNode.Cli.Output;
using JobNode.Client.Settings;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Cli.Enrollment;

/// <summary><c>jobnode init</c>: makes a data directory that of the first node of a secure cluster.</summary>
internal sealed class InitVerb(ParseResult parsed, ListenFlags flags)
{
    private const string OperatorName = "operator";

    private readonly string _path = flags.DataDirectory(parsed);

    public static Verb Create()
    {
        var verb = new Verb(
            "init",
            "Create a secure cluster here, and print invitations.",
            "jobnode init && jobnode serve",
            "jobnode init --data-dir /var/lib/jobnode --advertise 10.0.0.1");
        var flags = new ListenFlags(verb);
        verb.DefineJson("Print a line of JSON: {\"detail\", \"node\", \"client\"}. The last two are the invitations.");
        return verb.WithAction((parsed, _) => flags.EnrollAsync(parsed, NodeVerb.Init, new InitVerb(parsed, flags).RunAsync));
    }

    /// <param name="hosts">See <see cref="LocalAddress.List"/>.</param>
    /// <returns>Null if there was nothing to choose.</returns>
    internal static string? DescribeChoice(string[] hosts) => hosts switch
    {
        [] => LocalAddress.Problem
            ?? "this machine has no network address. Once it has one, 'jobnode invite' makes invitations for other machines.",
        [_] => null,
        _ => $"this node advertises {hosts[0]}, but the machine also has {string.Join(", ", hosts[1..])}. To make the other "
            + "nodes use one of those, repeat this command with --advertise ADDRESS.",
    };

    private Task RunAsync()
    {
        string serve = flags.StartCommand(parsed);
        if (NodeCredentials.Find(_path) is { } existing)
        {
            string detail = $"{_path} already belongs to a cluster, so none was founded.{flags.Update(parsed, existing)}";
            return parsed.WriteAsync(
                $"{detail}\nStart its node with '{serve}'. Then 'jobnode invite' makes invitations.",
                new FoundedCluster(detail, Node: null, Client: null),
                CliJson.Default.FoundedCluster);
        }

        Listening listening = flags.Read(parsed) with { Preferred = LocalAddress.List().FirstOrDefault() };
        NodeOptions options = flags.ToOptions(parsed, listening);
        OwnAddresses self = OwnAddresses.Of(options);
        string api = self.Api;
        (Invitation node, Invitation client) = Found(listening, options, [.. self.ListApis().Take(Invitation.MaxAddresses)]);
        if (HostPort.TryParse(api, null, out HostPort address, out _) && address.IsLoopback)
        {
            parsed.WriteNotice($"the invitations name {api}, so they work only on this machine.");
        }

        if (self.IsLearned && DescribeChoice(LocalAddress.List()) is { } choice)
        {
            parsed.WriteNotice(choice);
        }

        string founded = $"Founded a cluster at {api}. Start its first node with '{serve}'.";
        if (parsed.AsJson)
        {
            return parsed.WriteAsync("", new FoundedCluster(founded, node.Word, client.Word), CliJson.Default.FoundedCluster);
        }

        // If this node is the packaged service, print the join command for that service: the other machines probably have
        // the package too.
        var commands = new NodeCommands(parsed.StateFolders, _path);
        string join = commands.IsService ? $"{commands.Line("join")} {node.Word}" : node.Command;

        // The commands are not wrapped, so that they can be copied. This text and the first output of 'serve' must together fit a
        // terminal of 24 rows.
        return parsed.Out.WriteLineAsync($"""
            {Terminal.Format(parsed.Out, founded)}

            To add a machine, run this on it, and then '{(commands.IsService ? serve : "jobnode serve")}':
              {join}

            To use and manage the cluster from your own computer:
              {client.Command}
            Or paste that line into the page at https://{api}/

            Keep both lines secret. They work for a day, and 'jobnode invite' makes more.
            """);
    }

    private (Invitation Node, Invitation Client) Found(Listening listening, NodeOptions options, string[] apis)
    {
        using var directory = new DataDirectory(_path);
        RequireAlone(directory);
        DateTimeOffset now = parsed.Time.GetUtcNow();
        using ECDsa key = Authority.CreateKey();
        using X509Certificate2 ca = Authority.Create(key, now, Authority.DefaultDays);
        ByteString fingerprint = NodeCredentials.FingerprintOf(ca);
        var node = new Invitation(InvitationKind.Node, fingerprint, Secrets.Create(), apis);
        var client = new Invitation(InvitationKind.Client, fingerprint, Secrets.Create(), apis);
        var asOperator = new Grant(client.ToGrant(now, Invitation.DefaultLifetime)) { Name = OperatorName, Scopes = { "admin" } };
        NodeCredentials.Create(_path, ca.ExportCertificatePem(), credentials =>
        {
            credentials.WriteSigningKey(key.ExportPkcs8PrivateKeyPem());
            credentials.Renew(NodeIdentity.Create(isComputeOnly: false), Listening.HostsOf(options), now);
            credentials.WriteFounding(new() { Invitations = { node.ToGrant(now, Invitation.DefaultLifetime), asOperator } });
            listening.Write(credentials);
        });
        if (directory.StoppedPartner.Count > 0)
        {
            // Forget the stopped voter of a former two-voter cluster. It has no certificate from the new CA, so it can return
            // only as a new node.
            directory.StoppedPartner = [];
        }

        return (node, client);
    }

    /// <summary>A new CA would cut a node off from the others of its cluster.</summary>
    private void RequireAlone(DataDirectory directory)
    {
        string self = VoterName.Of(directory.NodeId).Authority;
        VoterLine[] voters = VoterLine.ParseAll(directory.KnownVoters);
        string[] others = [.. voters
            .Where(voter => voter.IsAddressOnly ? voters.Length > 1 : voter.Name != self)
            .Select(voter => voter.Address)];
        if (others.Length > 0)
        {
            throw new CliException(
                $"{_path} belongs to a cluster with other voters ({string.Join(", ", others)}). To move that to 'jobnode init', "
                + $"see {Manual.Link("docs/growing.md#tls-and-tokens")}. For a new cluster, choose another --data-dir.");
        }
    }
}
