using System.IO.Hashing;
using Google.Protobuf;
using Google.Protobuf.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>The config that holds for all nodes: API tokens, settings, invitations and enrolled nodes.</summary>
internal sealed class ConfigStore
{
    /// <summary>The limit for each kind of item. Changes are rare, so each copies the whole.</summary>
    public const int MaxOfEachKind = 10_000;

    /// <summary>An expired invitation stays this long, so that whoever presents it learns why it is refused.</summary>
    private const long ExpiredInvitationMs = 7 * 86_400_000L;

    /// <summary>
    /// The grants that were removed at <see cref="_removedAtMs"/>, but are still in <see cref="_state"/>. Removing a client takes
    /// a command for each of its tokens, and those share one copy.
    /// </summary>
    private readonly HashSet<ByteString> _removed = [];
    private long _removedAtMs;
    private (ClusterConfig Config, UInt128 Checksum) _state = (new(), 0);

    /// <summary>The message is never modified, so a snapshot or a reader may keep it.</summary>
    public ClusterConfig Current => FlushRemovals().Config;

    /// <summary>It is 0 for an empty config, as in the versions that have none.</summary>
    public UInt128 Checksum => FlushRemovals().Checksum;

    public bool IsEmpty => Checksum == 0;

    public Holdings Holdings
    {
        get
        {
            ClusterConfig config = Current;
            bool hasAuthority = !config.Authority.IsEmpty || config.Invitations.Count > 0 || config.Nodes.Count > 0;
            bool hasOnlyRequirement = config is { RequiresTokens: true, Tokens.Count: 0 } && !hasAuthority;
            return (config.Tokens.Count > 0 ? Holdings.Tokens : Holdings.None)
                | (hasOnlyRequirement ? Holdings.TokenRequirement : Holdings.None)
                | (config.Settings.Count > 0 ? Holdings.Settings : Holdings.None)
                | (hasAuthority ? Holdings.Authority : Holdings.None);
        }
    }

    public static UInt128 ChecksumOf(ClusterConfig config) =>
        config.ToByteArray() is { Length: > 0 } bytes ? XxHash128.HashToUInt128(bytes) : 0;

    public void Restore(ClusterConfig config)
    {
        _state = (config, ChecksumOf(config));
        _removed.Clear();
    }

    public Code Apply(ConfigChange change, long nowMs)
    {
        if (change is { KindCase: ConfigChange.KindOneofCase.RemoveGrant, Invitation.IsEmpty: true })
        {
            if (nowMs != _removedAtMs)
            {
                FlushRemovals();
            }

            _removed.Add(change.RemoveGrant);
            _removedAtMs = nowMs;
            return Code.Ok;
        }

        ClusterConfig config = CopyUnexpired(Current, nowMs);
        bool isInvited = change.Invitation.IsEmpty || config.Invitations.Any(known => known.Hash == change.Invitation);
        Code code = isInvited ? Apply(change, config) : Code.Stale;
        if (code == Code.Ok)
        {
            Restore(config);
        }

        return code;
    }

    private (ClusterConfig Config, UInt128 Checksum) FlushRemovals()
    {
        if (_removed.Count > 0)
        {
            ClusterConfig config = CopyUnexpired(_state.Config, _removedAtMs);
            RemoveGrants(config, _removed);
            Restore(config);
        }

        return _state;
    }

    private static ClusterConfig CopyUnexpired(ClusterConfig original, long nowMs)
    {
        ClusterConfig config = original.Clone();
        RemoveAll(config.Invitations, invitation => invitation.ExpiresMs < nowMs - ExpiredInvitationMs);

        // A voter has the signing key, and so can renew its own certificate long after its revocation.
        RemoveAll(config.Nodes, node => node.ExpiresMs < nowMs && (!node.IsRevoked || node.IsComputeOnly));
        return config;
    }

    private static void RemoveGrants(ClusterConfig config, HashSet<ByteString> hashes)
    {
        RemoveAll(config.Tokens, token => hashes.Contains(token.Hash));
        RemoveAll(config.Invitations, invitation => hashes.Contains(invitation.Hash));
    }

    private static Code Apply(ConfigChange change, ClusterConfig config)
    {
        switch (change.KindCase)
        {
            case ConfigChange.KindOneofCase.AddToken:
                config.RequiresTokens = true;
                return Add(config.Tokens, change.AddToken);
            case ConfigChange.KindOneofCase.AddInvitation:
                return Add(config.Invitations, change.AddInvitation);
            case ConfigChange.KindOneofCase.RemoveGrant:
                RemoveGrants(config, [change.RemoveGrant]);
                return Code.Ok;
            case ConfigChange.KindOneofCase.Setting:
                RemoveAll(config.Settings, setting => setting.Flag == change.Setting.Flag);
                if (change.Setting.Text.Length > 0)
                {
                    config.Settings.Add(change.Setting);
                }

                return Code.Ok;
            case ConfigChange.KindOneofCase.Enroll:
                return Enroll(config.Nodes, change.Enroll);
            case ConfigChange.KindOneofCase.Revoke:
                config.Nodes.FirstOrDefault(node => node.Identity == change.Revoke)?.IsRevoked = true;
                return Code.Ok;
            case ConfigChange.KindOneofCase.Found:
                return Found(config, change.Found);
            default:
                throw new NewerDataException();
        }
    }

    private static Code Add(RepeatedField<Grant> grants, Grant grant)
    {
        if (grants.Any(known => known.Hash == grant.Hash))
        {
            return Code.Duplicate;
        }

        if (grants.Count >= MaxOfEachKind)
        {
            return Code.TooManyRules;
        }

        grants.Add(grant);
        return Code.Ok;
    }

    /// <summary>Nodes enroll daily, so the one that has been silent longest makes room. A revocation never does.</summary>
    private static Code Enroll(RepeatedField<EnrolledNode> nodes, EnrolledNode node)
    {
        if (nodes.Any(known => known.Identity == node.Identity && known.IsRevoked))
        {
            return Code.Stale;
        }

        RemoveAll(nodes, known => known.Identity == node.Identity);
        if (nodes.Count >= MaxOfEachKind)
        {
            if (nodes.FirstOrDefault(known => !known.IsRevoked) is not { } oldest)
            {
                return Code.TooManyRules;
            }

            nodes.Remove(oldest);
        }

        nodes.Add(node);
        return Code.Ok;
    }

    /// <summary>A CA is replaced after a theft or a restore, and either may have brought tokens that must not work.</summary>
    private static Code Found(ClusterConfig config, ClusterConfig founding)
    {
        if (config.Authority == founding.Authority)
        {
            return Code.Duplicate;
        }

        if (!config.Authority.IsEmpty)
        {
            config.Tokens.Clear();
        }

        config.Authority = founding.Authority;
        config.RequiresTokens = true;
        config.Nodes.Clear();
        config.Invitations.Clear();
        config.Invitations.Add(founding.Invitations);
        return Code.Ok;
    }

    private static void RemoveAll<T>(RepeatedField<T> items, Func<T, bool> isGone)
    {
        T[] kept = [.. items.Where(item => !isGone(item))];
        items.Clear();
        items.Add(kept);
    }
}
