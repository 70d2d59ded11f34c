using System.IO.Hashing;
using Google.Protobuf;
using Google.Protobuf.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>The rules that hold for all nodes: API tokens, settings, invitations and enrolled nodes.</summary>
internal sealed class RuleStore
{
    /// <summary>The limit for each kind of rule. Changes are rare, so each copies the whole.</summary>
    public const int MaxOfEachKind = 10_000;

    /// <summary>An expired invitation stays this long, so that whoever presents it learns why it is refused.</summary>
    private const long ExpiredInvitationMs = 7 * 86_400_000L;

    /// <summary>
    /// The grants that were removed at <see cref="_removedAtMs"/>, but are still in <see cref="_state"/>. Removing a client takes
    /// a command for each of its tokens, and those share one copy.
    /// </summary>
    private readonly HashSet<ByteString> _removed = [];
    private long _removedAtMs;
    private (ClusterRules Rules, UInt128 Checksum) _state = (new(), 0);

    /// <summary>The message is never modified, so a snapshot or a reader may keep it.</summary>
    public ClusterRules Current => FlushRemovals().Rules;

    /// <summary>It is 0 without rules, as in the versions that have none.</summary>
    public UInt128 Checksum => FlushRemovals().Checksum;

    public bool IsEmpty => Checksum == 0;

    public static UInt128 ChecksumOf(ClusterRules rules) =>
        rules.ToByteArray() is { Length: > 0 } bytes ? XxHash128.HashToUInt128(bytes) : 0;

    public void Restore(ClusterRules rules)
    {
        _state = (rules, ChecksumOf(rules));
        _removed.Clear();
    }

    public Code Apply(RuleChange change, long nowMs)
    {
        if (change is { KindCase: RuleChange.KindOneofCase.RemoveGrant, Invitation.IsEmpty: true })
        {
            if (nowMs != _removedAtMs)
            {
                FlushRemovals();
            }

            _removed.Add(change.RemoveGrant);
            _removedAtMs = nowMs;
            return Code.Ok;
        }

        ClusterRules rules = CopyUnexpired(Current, nowMs);
        bool isInvited = change.Invitation.IsEmpty || rules.Invitations.Any(known => known.Hash == change.Invitation);
        Code code = isInvited ? Apply(change, rules) : Code.Stale;
        if (code == Code.Ok)
        {
            Restore(rules);
        }

        return code;
    }

    private (ClusterRules Rules, UInt128 Checksum) FlushRemovals()
    {
        if (_removed.Count > 0)
        {
            ClusterRules rules = CopyUnexpired(_state.Rules, _removedAtMs);
            RemoveGrants(rules, _removed);
            Restore(rules);
        }

        return _state;
    }

    private static ClusterRules CopyUnexpired(ClusterRules original, long nowMs)
    {
        ClusterRules rules = original.Clone();
        RemoveAll(rules.Invitations, invitation => invitation.ExpiresMs < nowMs - ExpiredInvitationMs);

        // A voter has the signing key, and so can renew its own certificate long after its revocation.
        RemoveAll(rules.Nodes, node => node.ExpiresMs < nowMs && (!node.IsRevoked || node.IsComputeOnly));
        return rules;
    }

    private static void RemoveGrants(ClusterRules rules, HashSet<ByteString> hashes)
    {
        RemoveAll(rules.Tokens, token => hashes.Contains(token.Hash));
        RemoveAll(rules.Invitations, invitation => hashes.Contains(invitation.Hash));
    }

    private static Code Apply(RuleChange change, ClusterRules rules)
    {
        switch (change.KindCase)
        {
            case RuleChange.KindOneofCase.AddToken:
                rules.RequiresTokens = true;
                return Add(rules.Tokens, change.AddToken);
            case RuleChange.KindOneofCase.AddInvitation:
                return Add(rules.Invitations, change.AddInvitation);
            case RuleChange.KindOneofCase.RemoveGrant:
                RemoveGrants(rules, [change.RemoveGrant]);
                return Code.Ok;
            case RuleChange.KindOneofCase.Setting:
                RemoveAll(rules.Settings, setting => setting.Flag == change.Setting.Flag);
                if (change.Setting.Text.Length > 0)
                {
                    rules.Settings.Add(change.Setting);
                }

                return Code.Ok;
            case RuleChange.KindOneofCase.Enroll:
                return Enroll(rules.Nodes, change.Enroll);
            case RuleChange.KindOneofCase.Revoke:
                rules.Nodes.FirstOrDefault(node => node.Identity == change.Revoke)?.IsRevoked = true;
                return Code.Ok;
            case RuleChange.KindOneofCase.Found:
                return Found(rules, change.Found);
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
    private static Code Found(ClusterRules rules, ClusterRules founding)
    {
        if (rules.Authority == founding.Authority)
        {
            return Code.Duplicate;
        }

        if (!rules.Authority.IsEmpty)
        {
            rules.Tokens.Clear();
        }

        rules.Authority = founding.Authority;
        rules.RequiresTokens = true;
        rules.Nodes.Clear();
        rules.Invitations.Clear();
        rules.Invitations.Add(founding.Invitations);
        return Code.Ok;
    }

    private static void RemoveAll<T>(RepeatedField<T> items, Func<T, bool> isGone)
    {
        T[] kept = [.. items.Where(item => !isGone(item))];
        items.Clear();
        items.Add(kept);
    }
}
