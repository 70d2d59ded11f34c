using System.Security.Cryptography;
using Google.Protobuf;
using Grpc.Core;
using JobNode.Forwarding;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Rules;

/// <summary>
/// Renews an enrolled node's certificate at each start, once a day, and when its machine gets an address. A node that may vote
/// signs its own, so a cluster that was off for a year still starts. The leader signs the others, and records all.
/// </summary>
internal sealed class CertificateRenewal(
    LeaderClient leader,
    Registrar registrar,
    DataDirectory directory,
    OwnAddresses self,
    NodeOptions options,
    TimeProvider time,
    [FailureClock] TimeProvider failureClock) : BackgroundService
{
    private const int FailuresBeforeWarning = 3;

    private static readonly TimeSpan Interval = TimeSpan.FromDays(1);
    private static readonly TimeSpan RetryDelay = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan AddressPollInterval = TimeSpan.FromSeconds(2);

    /// <summary>A timer stands still while its machine is suspended, so the wall clock is read this often.</summary>
    private static readonly TimeSpan PollInterval = TimeSpan.FromMinutes(1);

    /// <summary>Says why the renewal keeps failing; null if it does not.</summary>
    public string? Warning { get; private set; }

    /// <summary>Call this before the node reads its certificate, which may have expired, or be for another address.</summary>
    /// <exception cref="IOException">The certificate has expired, and cannot be renewed.</exception>
    public static void Prepare(NodeOptions options, DateTimeOffset now)
    {
        if (NodeCredentials.Of(options) is not { } credentials)
        {
            return;
        }

        bool hasExpired = new DateTimeOffset(credentials.ReadCertificate().NotAfter) < now;
        if (hasExpired && !credentials.HasSigningKey)
        {
            throw new IOException(
                $"This node has been away for more than {NodeIdentity.Lifetime.Days} days, so its certificate has expired. Run "
                + "'jobnode join' with a new invitation.");
        }

        try
        {
            credentials.WriteLocalAddress(options.Listen);
            RenewIfSigner(credentials, options, now);
        }
        catch (IOException) when (!hasExpired)
        {
            // A full disk must not keep a node from starting. The service tries again, and warns.
        }
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        if (NodeCredentials.Of(options) is not { } credentials)
        {
            return;
        }

        while (true)
        {
            using var round = CancellationTokenSource.CreateLinkedTokenSource(stoppingToken);
            Task moving = WaitForNewAddressAsync(round.Token);
            Task renewing = RenewDailyAsync(credentials, round.Token);
            Task first = await Task.WhenAny(moving, renewing);
            await round.CancelAsync();
            await Task.WhenAll(moving, renewing).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await first;
        }
    }

    private async Task WaitForNewAddressAsync(CancellationToken token)
    {
        string advertised = self.Cluster;
        HashSet<string> known = [.. LocalAddress.List()];
        while (self.Cluster == advertised && (!options.Listen.IsWildcard || known.IsSupersetOf(LocalAddress.List())))
        {
            await Task.Delay(AddressPollInterval, time, token);
        }
    }

    private async Task RenewDailyAsync(NodeCredentials credentials, CancellationToken token)
    {
        DateTimeOffset? renewedAt = null;
        int failures = 0;
        while (true)
        {
            DateTimeOffset now = time.GetUtcNow();
            if (renewedAt is not { } last || (now - last).Duration() >= Interval)
            {
                string? failure = await TryRenewAsync(credentials, now, token);
                renewedAt = failure is null ? now : null;
                failures = failure is null ? 0 : failures + 1;
                Warning = failures < FailuresBeforeWarning ? null : $"Cannot renew this node's certificate: {failure}";
            }

            await Task.Delay(renewedAt is null ? RetryDelay : PollInterval, time, token);
        }
    }

    private static void RenewIfSigner(NodeCredentials credentials, NodeOptions options, DateTimeOffset now)
    {
        if (credentials.HasSigningKey)
        {
            credentials.Renew(credentials.ReadIdentity(), Listening.HostsOf(options), now);
        }
    }

    /// <returns>Why it failed, or null.</returns>
    private async Task<string?> TryRenewAsync(NodeCredentials credentials, DateTimeOffset now, CancellationToken token)
    {
        try
        {
            await DedicatedThread.RunAsync(() => RenewIfSigner(credentials, options, now));
            NodeIdentity identity = credentials.ReadIdentity();
            using ECDsa? key = credentials.HasSigningKey ? null : Authority.CreateKey();
            var request = new EnrollRequest
            {
                Node = directory.NodeId,
                Hosts = { Listening.HostsOf(options) },
                PublicKey = ByteString.CopyFrom(key?.ExportSubjectPublicKeyInfo() ?? []),
            };
            string certificate = await leader.CallAsync((target, abort) => EnrollAsync(target, identity, request, abort), token);
            if (key is not null)
            {
                await DedicatedThread.RunAsync(() => credentials.WriteCertificate(certificate, key));
            }

            return identity.IsComputeOnly || credentials.HasSigningKey
                ? null
                : $"{credentials.Root} lacks ca-key.pem, which this node needs as a leader. Copy it from another voter.";
        }
        catch (Exception error) when (error is EnrollmentException or IOException or UnauthorizedAccessException)
        {
            return error.Message;
        }
    }

    private async ValueTask<string> EnrollAsync(
        Leader target, NodeIdentity identity, EnrollRequest request, CancellationToken token)
    {
        // This node may have got its address only while it was waiting for a leader.
        request.Address = self.Cluster;
        request.ApiAddress = self.Api;
        if (target.IsSelf)
        {
            return await registrar.EnrollAsync(identity, request, ByteString.Empty, token);
        }

        using var timeout = new TimeoutTokenSource(CallTimeout, failureClock, token);
        try
        {
            return (await target.Rpc.RenewAsync(request, cancellationToken: timeout.Token)).Certificate;
        }
        catch (RpcException refusal) when (refusal.StatusCode == StatusCode.PermissionDenied)
        {
            throw new EnrollmentException(refusal.Status.Detail);
        }
        catch (Exception error) when (ClusterNetwork.IsTransportError(error))
        {
            token.ThrowIfCancellationRequested();
            throw new LeaderLostException(mayBeLogged: true, error);
        }
    }
}
