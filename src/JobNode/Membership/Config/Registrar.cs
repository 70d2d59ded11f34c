using System.Security.Cryptography;
using Google.Protobuf;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Proposing;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Settings;

namespace JobNode.Membership.Config;

/// <summary>On the leader: signs nodes' certificates, and records which node has which, so that it can be revoked.</summary>
internal sealed class Registrar(LeaderConfig config, VoterSet voters, NodeOptions options, TimeProvider time)
{
    /// <summary>Records a node, and signs the request's key if it has one. No certificate leaves unless the log has its node.
    /// </summary>
    /// <param name="node">A new identity, or the one in the caller's certificate.</param>
    /// <param name="request">What the node says about itself.</param>
    /// <param name="invitation">For a new node, the hash of its invitation; otherwise empty.</param>
    /// <param name="token">Ends the wait for the log.</param>
    /// <exception cref="EnrollmentException">The node is refused.</exception>
    /// <exception cref="LeaderLostException">This node does not lead.</exception>
    public async Task<string> EnrollAsync(
        NodeIdentity node, EnrollRequest request, ByteString invitation, CancellationToken token)
    {
        if (!voters.Supports(LogProtocol.Oldest))
        {
            throw new LeaderLostException(mayBeLogged: false);
        }

        DateTimeOffset now = time.GetUtcNow();
        string certificate = request.PublicKey.IsEmpty ? "" : Sign(node, request, now);
        ClusterConfig stored = await config.ReadAsync(token);
        var record = new EnrolledNode
        {
            Identity = node.Name,
            IsComputeOnly = node.IsComputeOnly,
            Node = request.Node,
            Address = request.Address,
            ApiAddress = request.ApiAddress,
            ExpiresMs = FindExpiryMs(node, stored, now),
        };
        ConfigChange[] changes = [new() { Enroll = record, Invitation = invitation }, .. ExtendOldRecords(node, stored, now)];
        return await config.ChangeAsync(changes, token) switch
        {
            Code.Ok => certificate,
            Code.TooManyRules =>
                throw new EnrollmentException(
                    $"The cluster has revoked too many nodes. See {Manual.Link("docs/security.md#replacing-the-ca")}."),
            _ => throw new EnrollmentException("The node or its invitation has been revoked. Ask for a new invitation."),
        };
    }

    /// <summary>When the log may forget a node, because it can no longer have a valid certificate.</summary>
    private long FindExpiryMs(NodeIdentity node, ClusterConfig stored, DateTimeOffset now)
    {
        if (!node.IsComputeOnly)
        {
            // A node that may vote has the CA's key, so it can renew its own certificate for as long as the CA is valid.
            return ReadCaExpiryMs();
        }

        // Never shorten the recorded expiry: the node may hold a certificate from a leader whose clock was ahead.
        long recordedMs = stored.Nodes.FirstOrDefault(known => known.Identity == node.Name)?.ExpiresMs ?? 0;
        return Math.Max(recordedMs, (now + NodeIdentity.Lifetime).ToUnixTimeMilliseconds());
    }

    /// <summary>
    /// Returns the changes that extend the records of nodes with the CA's key until the CA expires. A leader up to version 0.27
    /// recorded them only for a certificate's lifetime, so the log would forget nodes that can still renew their own
    /// certificates.
    /// </summary>
    private IEnumerable<ConfigChange> ExtendOldRecords(NodeIdentity enrolling, ClusterConfig stored, DateTimeOffset now)
    {
        // Extend only records that are more than two days old. A running node replaces its record daily, and an extended copy of
        // its old record could overwrite a concurrent update.
        long silentMs = (now + NodeIdentity.Lifetime).AddDays(-2).ToUnixTimeMilliseconds();
        long caExpiryMs = ReadCaExpiryMs();
        return stored.Nodes
            .Where(known => known is { IsComputeOnly: false, IsRevoked: false }
                && known.Identity != enrolling.Name
                && known.ExpiresMs < Math.Min(silentMs, caExpiryMs))
            .Select(known => new ConfigChange { Enroll = new EnrolledNode(known) { ExpiresMs = caExpiryMs } });
    }

    private long ReadCaExpiryMs() => new DateTimeOffset(NodeCredentials.Of(options)!.ReadCa().NotAfter).ToUnixTimeMilliseconds();

    private string Sign(NodeIdentity node, EnrollRequest request, DateTimeOffset now)
    {
        if (request.Hosts.Count is 0 or > Authority.MaxHosts || !request.Hosts.All(Authority.IsHost))
        {
            throw new EnrollmentException($"A certificate needs 1 to {Authority.MaxHosts} host names or IP addresses.");
        }

        try
        {
            using var key = ECDsa.Create();
            key.ImportSubjectPublicKeyInfo(request.PublicKey.Span, out _);
            return NodeCredentials.Of(options)!.Issue(node, key, request.Hosts, now);
        }
        catch (Exception error) when (error is CryptographicException or ArgumentException)
        {
            throw new EnrollmentException($"The key must be an ECDSA public key, and the names valid: {error.Message}");
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new EnrollmentException(
                $"The leader cannot sign certificates: {error.Message.TrimEnd('.')}. Run 'jobnode transfer', and try again.");
        }
    }
}

/// <summary>The leader does not enroll a node. The message gives the remedy.</summary>
internal sealed class EnrollmentException(string message) : Exception(message);
