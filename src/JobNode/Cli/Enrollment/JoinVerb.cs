using System.Buffers.Text;
using System.CommandLine;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using JobNode.Api;
using JobNode.Api.Rules;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Platform;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Cli.Enrollment;

/// <summary><c>jobnode join</c>: gets a certificate for a data directory, so that its node joins the invitation's cluster.
/// </summary>
internal sealed class JoinVerb(ParseResult parsed, ListenFlags flags, Invitation invitation)
{
    private static readonly TimeSpan KeyTimeout = TimeSpan.FromSeconds(10);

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
        string outcome;
        if (existing is not null && await IsStillMemberAsync(existing, cancellation))
        {
            RequireSameKind(existing);
            outcome = $"{_path} already belongs to this cluster.{flags.Update(parsed, existing)}";
        }
        else
        {
            outcome = await JoinAsync(existing, cancellation);
        }

        await parsed.WriteDetailAsync($"{outcome} Start its node with '{flags.StartCommand(parsed)}'.");
    }

    /// <summary>
    /// A script may run this command at every boot, long after the invitation has expired, and while the other nodes are still
    /// down. So a node counts as a member unless the cluster says otherwise.
    /// </summary>
    /// <exception cref="CliException">The directory belongs to another cluster.</exception>
    private async Task<bool> IsStillMemberAsync(NodeCredentials credentials, CancellationToken cancellation)
    {
        if (NodeCredentials.FingerprintOf(credentials.ReadCa()) != invitation.Fingerprint)
        {
            throw new CliException(
                $"{_path} belongs to another cluster than this invitation. Choose another --data-dir, or move that one away.");
        }

        bool hasExpired = !credentials.HasSigningKey
            && new DateTimeOffset(credentials.ReadCertificate().NotAfter) < parsed.Time.GetUtcNow();
        if (hasExpired || (!credentials.IsFounding && !DataDirectory.KnowsCluster(_path)))
        {
            return false;
        }

        try
        {
            using Inviter inviter = await Inviter.FindAsync(parsed, invitation, cancellation);
            string path = $"/join?identity={credentials.ReadIdentity().Name}";
            return !(await inviter.PresentAsync(path, ApiJson.Default.AdmissionView, attempts: 1, cancellation)).IsRevoked;
        }
        catch (Client.JobNodeException)
        {
            return true;
        }
    }

    private void RequireSameKind(NodeCredentials credentials)
    {
        bool isComputeOnly = credentials.ReadIdentity().IsComputeOnly;
        if (isComputeOnly != (invitation.Kind == InvitationKind.ComputeOnly))
        {
            throw new CliException(
                $"{_path} already belongs to this cluster, as a node that {(isComputeOnly ? "never votes" : "may vote")}, and "
                + "the invitation is for the other kind. To change that, run 'jobnode members remove' for it, and join again.");
        }
    }

    private async Task<string> JoinAsync(NodeCredentials? existing, CancellationToken cancellation)
    {
        Listening listening = flags.Read(parsed, existing is null ? new Listening() : Listening.Read(existing));
        using var directory = new DataDirectory(_path);
        int jobs = await OfflineData.CountJobsAsync(directory, cancellation);
        if (jobs > 0 && existing is null)
        {
            throw HoldsJobs(jobs);
        }

        using Inviter inviter = await parsed.RetryAsync(() => Inviter.FindAsync(parsed, invitation, cancellation), cancellation);
        listening = listening with { Preferred = inviter.LocalAddress?.ToString() };
        NodeOptions options = flags.ToOptions(parsed, listening);
        using ECDsa key = Authority.CreateKey();
        AdmissionView admission = await AskAsync(inviter, directory, options, key, cancellation);
        bool isOwnLog = directory.ClusterId == admission.ClusterId;
        if (jobs > 0 && !isOwnLog)
        {
            throw HoldsJobs(jobs);
        }

        using X509Certificate2 certificate = X509Certificate2.CreateFromPem(admission.Certificate).CopyWithPrivateKey(key);
        string signingKey = await FetchSigningKeyAsync(admission.Voters[0].Address, certificate, inviter.Ca, cancellation);

        // A directory that knows its voters never founds a cluster of its own.
        string[] voters = [.. admission.Voters.Select(voter => $"{voter.Name} {voter.Address}")];
        if (directory.HasLog && !isOwnLog)
        {
            directory.StartOver("it has joined another cluster", voters, keepsLog: false);
        }

        directory.KnownVoters = voters;
        NodeCredentials.Create(_path, inviter.Ca.ExportCertificatePem(), credentials =>
        {
            credentials.WriteCertificate(admission.Certificate!, key);
            listening.Write(credentials);
            if (signingKey.Length > 0)
            {
                credentials.WriteSigningKey(signingKey);
            }
        });
        string role = signingKey.Length > 0 ? "" : " as a compute-only node";
        return $"{OwnAddresses.Of(options).Api} has joined the cluster of {inviter.Address}{role}.";
    }

    private CliException HoldsJobs(int jobs) => new(
        $"{_path} holds {HumanFormat.Count(jobs, "job")} of another cluster, which joining would lose. Choose another "
        + "--data-dir.");

    private static async Task<AdmissionView> AskAsync(
        Inviter inviter, DataDirectory directory, NodeOptions options, ECDsa key, CancellationToken cancellation)
    {
        OwnAddresses self = OwnAddresses.Of(options);
        byte[] publicKey = key.ExportSubjectPublicKeyInfo();
        var request = new EnrollRequest
        {
            Node = directory.NodeId,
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
            return await inviter.PresentAsync(path, ApiJson.Default.AdmissionView, Retries.DefaultAttempts, cancellation);
        }
        finally
        {
            await answered.CancelAsync();
            await answering.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>
    /// The signing key travels only between nodes, so this calls the cluster port with the new certificate. That also shows that
    /// the port can be reached from here.
    /// </summary>
    /// <returns>Empty for a compute-only node.</returns>
    private async Task<string> FetchSigningKeyAsync(
        string leader, X509Certificate2 certificate, X509Certificate2 ca, CancellationToken cancellation)
    {
        using var handler = new SocketsHttpHandler { UseProxy = false, SslOptions = Inviter.TrustVotersOf(ca) };
        handler.SslOptions.ClientCertificates = [Crypto.PrepareForTls(certificate)];
        using var channel = GrpcChannel.ForAddress($"https://{leader}", new GrpcChannelOptions { HttpHandler = handler });
        using var timeout = new TimeoutTokenSource(KeyTimeout, parsed.Time, cancellation);
        try
        {
            return (await new Nodes.NodesClient(channel).ReadSigningKeyAsync(new(), cancellationToken: timeout.Token)).Pem;
        }
        catch (RpcException error)
        {
            cancellation.ThrowIfCancellationRequested();
            string reason = error.StatusCode == StatusCode.Cancelled
                ? "timed out"
                : error.Status.DebugException?.GetBaseException().Message ?? error.Status.Detail;
            throw new CliException(
                ExitCode.Unreachable,
                $"no answer from the cluster port {leader} ({reason.TrimEnd('.')}). Open it to this machine, and repeat the "
                + "command.");
        }
    }
}
