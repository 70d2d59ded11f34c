using Google.Protobuf;
using JobNode.Runtime;
using JobNode.Security.Enrollment;
using JobNode.Settings;

namespace JobNode.Security;

/// <summary>
/// The API tokens that this node accepts: those in its file, those that the cluster has stored, and the one in its credentials.
/// </summary>
internal sealed class AcceptedTokens(NodeOptions options, ApiTokenFile file, KnownConfig config) : IFaultSource
{
    private readonly ByteString? _localHash =
        NodeCredentials.Of(options) is { } credentials ? Secrets.Hash(credentials.ReadLocalToken()) : null;

    private readonly ByteString? _authority =
        NodeCredentials.Of(options) is { } enrolled ? NodeCredentials.FingerprintOf(enrolled.ReadCa()) : null;

    /// <summary>Whether the API checks tokens. If not, it is open to anybody.</summary>
    public bool AreRequired => HasOwnTokens || config.Current.Config.RequiresTokens;

    /// <summary>Whether somebody could administer this node without any stored token.</summary>
    public bool HasOwnAdmin => HasLocalToken || FileTokens.Any(token => token.HasScope("admin"));

    public bool HasLocalToken => _localHash is not null;

    public IEnumerable<TokenFile.Token> FileTokens => file.Watched?.Current.Tokens ?? [];

    private bool HasOwnTokens => file.Watched is not null || HasLocalToken;

    /// <summary>
    /// What the token in a node's credentials grants: all that the node itself may do. Like an anonymous caller, its user is
    /// known by an address, and so keeps the jobs that were sent before <c>jobnode init</c>.
    /// </summary>
    public static TokenFile.Token OfLocalUser(bool isComputeOnly) =>
        new(Secret: "", isComputeOnly ? ["enqueue", "pull"] : ["admin"], Label: "");

    /// <summary>
    /// Warns if the API requires tokens while the cluster port is unauthenticated. With a token file, a node refuses to start
    /// like that. Stored tokens only get a warning: they may have been added before the port was opened, or through another node,
    /// and a refusal would stop a cluster that works.
    /// </summary>
    public void DeclareFaults(NodeConditions conditions)
    {
        string warning = "The cluster requires tokens, but anybody can bypass them through the open cluster port "
            + $"{options.ClusterListen}. Restart all nodes with the same --join-token-file, or move to TLS: see "
            + $"{Manual.Link("docs/security-reference.md#tokens-without-tls")}.";
        conditions.AddWarning(WarningKind.OpenClusterPort, () => options.IsClusterPortOpen && AreRequired ? warning : null);
    }

    /// <summary>Whether this is the token in the node's credentials.</summary>
    public bool IsLocal(string presented) => Secrets.Hash(presented) == _localHash;

    /// <summary>Whether a change of the cluster's config could shut out a caller with this token, or without one.</summary>
    public bool DependsOnConfig(TokenFile.Token? token) => token?.IsStored ?? !HasOwnTokens;

    /// <summary>Looks up a token, or returns null if it is unknown. An empty string denotes an anonymous caller.</summary>
    public TokenFile.Token? Find(string presented)
    {
        TokenFile.Token? listed = file.Watched?.Current.Find(presented);
        if (listed is not null || presented.Length == 0)
        {
            return listed;
        }

        // The tokens of a replaced CA are void, even before a leader has logged the new one.
        ConfigView known = config.Current;
        bool isOfOldCa = _authority is not null && !known.Config.Authority.IsEmpty && known.Config.Authority != _authority;
        if (!isOfOldCa && known.FindToken(presented) is { } stored)
        {
            return new TokenFile.Token(presented, [.. stored.Scopes], stored.Name) { IsStored = true };
        }

        // The token in this node's credentials counts as an admin's here, even on a compute-only node. The leader checks a
        // forwarded request again, and grants only the scopes that this node's certificate allows.
        return IsLocal(presented) ? OfLocalUser(isComputeOnly: false) : null;
    }
}
