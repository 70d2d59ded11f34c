using System.Buffers.Text;
using System.CommandLine;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Google.Protobuf;
using JobNode.Api;
using JobNode.Api.Config;
using JobNode.Cli.Output;
using JobNode.Jobs;
using JobNode.Membership.Joining;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Settings.Text;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Cli.Enrollment;

/// <summary><c>jobnode join</c>: gets a certificate for a data directory, so that its node joins the invitation's cluster.
/// </summary>
internal sealed class JoinVerb(ParseResult parsed, ListenFlags flags, Invitation invitation)
{
    private readonly string _path = flags.DataDirectory(parsed);

    public static Verb Create()
    {
        var verb = new Verb(
            "join",
            "Add this machine to a cluster, with an invitation.",
            "jobnode join INVITATION && jobnode serve",
            "jobnode join --invitation-file invitation.txt --data-dir /var/lib/jobnode");
        var invitation = new InvitationFlags(verb);
        var flags = new ListenFlags(verb);
        verb.DefineJson();
        return verb.WithAction((parsed, cancellation) =>
        {
            var join = new JoinVerb(parsed, flags, invitation.Read(parsed, isForClient: false));
            return flags.EnrollAsync(parsed, NodeVerb.Join, () => join.RunAsync(cancellation));
        });
    }

    private async Task RunAsync(CancellationToken cancellation)
    {
        NodeCredentials? existing = NodeCredentials.Find(_path);
        JoinStatus status = existing is null
            ? JoinStatus.Outsider
            : await new RepeatedJoin(parsed, invitation, _path, existing).CheckAsync(cancellation);
        string outcome;
        if (existing is not null && status == JoinStatus.Member)
        {
            RequireSameKind(existing);
            outcome = $"{_path} already belongs to this cluster.{flags.Update(parsed, existing)}";
        }
        else
        {
            outcome = await JoinAsync(existing, isStale: status == JoinStatus.Stale, cancellation);
        }

        await parsed.WriteDetailAsync($"{outcome} Start its node with '{flags.StartCommand(parsed)}'.");
    }

    private void RequireSameKind(NodeCredentials credentials)
    {
        bool isComputeOnly = credentials.ReadIdentity().IsComputeOnly;
        if (isComputeOnly != (invitation.Kind == InvitationKind.ComputeOnly))
        {
            throw new CliException(
                $"{_path} already belongs to this cluster, as a node that {(isComputeOnly ? "never votes" : "may vote")}, and "
                + "the invitation is for the other kind. To change that, run 'jobnode members remove ID', and join again.");
        }
    }

    private async Task<string> JoinAsync(NodeCredentials? existing, bool isStale, CancellationToken cancellation)
    {
        Listening listening = flags.Read(parsed);
        using var directory = new DataDirectory(_path);
        JobTables old = await OfflineData.ReadStateAsync(directory, cancellation);
        if (old.Jobs.Count > 0 && existing is null)
        {
            throw HoldsJobs(old.Jobs.Count);
        }

        if (isStale)
        {
            parsed.WriteNotice($"{_path} is from another machine or address, or out of date, so it joins as a new node.");
        }

        return await Inviter.UseAsync(
            parsed, invitation, inviter => EnrollAsync(inviter, directory, listening, old, isStale, cancellation), cancellation);
    }

    private async Task<string> EnrollAsync(
        Inviter inviter,
        DataDirectory directory,
        Listening listening,
        JobTables old,
        bool isStale,
        CancellationToken cancellation)
    {
        listening = listening with { Preferred = inviter.LocalHost };
        NodeOptions options = flags.ToOptions(parsed, listening);
        using ECDsa key = Authority.CreateKey();

        // A stale directory gets its new ID only once it is enrolled. Its node reports that when it starts.
        EnrollmentView enrollment = await AskAsync(inviter, isStale ? "" : directory.NodeId, options, key, cancellation);
        bool isOwnLog = directory.ClusterId == enrollment.ClusterId;
        if (old.Jobs.Count > 0 && !isOwnLog)
        {
            throw HoldsJobs(old.Jobs.Count);
        }

        using X509Certificate2 certificate = X509Certificate2.CreateFromPem(enrollment.Certificate).CopyWithPrivateKey(key);
        var port = new ClusterPortClient(certificate, inviter.Ca, parsed.Time);
        VoterView leader = enrollment.Voters[0];
        leader = leader with { Address = await FindLeaderAsync(port, inviter, leader, cancellation) };

        // The signing key travels only between nodes.
        string signingKey = await port.ReadSigningKeyAsync(leader.Address, cancellation);

        // A directory that knows its voters never founds a cluster of its own.
        string[] voters =
            [.. enrollment.Voters.Skip(1).Prepend(leader).Select(voter => new VoterLine(voter.Name, voter.Address).Text)];
        string? archive = null;
        if (isStale || (directory.HasLog && !isOwnLog))
        {
            string reason =
                isStale ? "it was a copy or out of date, and has joined as a new node" : "it has joined another cluster";
            archive = directory.StartOver(reason, voters, keepsLog: old.Holdings != Holdings.None);
        }

        directory.KnownVoters = voters;
        NodeCredentials.Create(_path, inviter.Ca.ExportCertificatePem(), credentials =>
        {
            credentials.WriteCertificate(enrollment.Certificate!, key);
            listening.Write(credentials);
            if (signingKey.Length > 0)
            {
                credentials.WriteSigningKey(signingKey);
            }
        });
        string role = signingKey.Length > 0 ? "" : " as a compute-only node";
        string setAside =
            archive is null ? "" : $" Its old log, which holds {OwnHoldings.Describe(old.Holdings)}, is set aside in {archive}.";
        return $"{OwnAddresses.Of(options).Api} has joined the cluster of {inviter.Address}{role}.{setAside}";
    }

    private CliException HoldsJobs(int jobs) => new(
        $"{_path} holds {HumanFormat.Count(jobs, "job")} of another cluster, which joining would lose. Choose another "
        + "--data-dir.");

    private static async Task<EnrollmentView> AskAsync(
        Inviter inviter, string node, NodeOptions options, ECDsa key, CancellationToken cancellation)
    {
        OwnAddresses self = OwnAddresses.Of(options);
        byte[] publicKey = key.ExportSubjectPublicKeyInfo();
        var request = new EnrollRequest
        {
            Node = node,
            Address = self.Cluster,
            ApiAddress = self.Api,
            Hosts = { Listening.HostsOf(options) },
            PublicKey = ByteString.CopyFrom(publicKey),
        };
        using var answered = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task answering;
        try
        {
            answering = Callback.AnswerAsync(options.ClusterListen, publicKey, answered.Token);
        }
        catch (SocketException error)
        {
            throw new CliException(
                $"--cluster-listen {options.ClusterListen} cannot be used: {error.Message}. Stop the program that has it, or "
                + "choose another one.");
        }

        try
        {
            string path = $"/join?request={Base64Url.EncodeToString(request.ToByteArray())}";
            return await inviter.PresentAsync(path, ApiJson.Default.EnrollmentView, cancellation);
        }
        finally
        {
            await answered.CancelAsync();
            await answering.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>
    /// Returns the address at which the leader's cluster port answers: the advertised one, or else the same port on the host
    /// whose API has answered this command. A leader that has only guessed its address learns the right one from this call.
    /// </summary>
    /// <exception cref="CliException">It answers at neither.</exception>
    private static async Task<string> FindLeaderAsync(
        ClusterPortClient port, Inviter inviter, VoterView leader, CancellationToken cancellation)
    {
        if ((await port.GreetAsync(leader.Address, cancellation)).Failure is not { } failure)
        {
            return leader.Address;
        }

        string other = inviter.WithPortOf(leader.Address);
        bool isLeader = other != leader.Address && (await port.GreetAsync(other, cancellation)).Name == leader.Name;
        return isLeader ? other : throw failure;
    }
}
