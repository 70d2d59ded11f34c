using System.Text.Json.Serialization;
using JobNode.Protocol;
using JobNode.Security;

namespace JobNode.Api.Config;

/// <summary>A stored API token.</summary>
/// <param name="Id">Identifies it, and reveals nothing of it.</param>
/// <param name="Name">The client that it stands for.</param>
/// <param name="Scopes">What it allows.</param>
/// <param name="CreatedAt">When it was added.</param>
/// <param name="Token">The token itself; only in the response that creates it.</param>
internal sealed record TokenView(
    string Id,
    string Name,
    IReadOnlyList<string> Scopes,
    string CreatedAt,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Token = null)
{
    public static TokenView Of(Grant token) =>
        new(Secrets.IdOf(token), token.Name, token.Scopes, IsoTime.Format(token.CreatedMs));
}

/// <summary>An invitation.</summary>
/// <param name="Id">Identifies it, and reveals nothing of it.</param>
/// <param name="Kind">node, compute-only or client.</param>
/// <param name="Name">For a client, its name; otherwise null.</param>
/// <param name="Scopes">For a client, the scopes of its token.</param>
/// <param name="ExpiresAt">Until when it can be used.</param>
/// <param name="Invitation">The invitation itself; only in the response that creates it.</param>
internal sealed record InvitationView(
    string Id,
    string Kind,
    string? Name,
    IReadOnlyList<string> Scopes,
    string ExpiresAt,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Invitation = null)
{
    public static InvitationView Of(Grant invitation) => new(
        Secrets.IdOf(invitation),
        Security.Enrollment.Invitation.NameOf(invitation.Kind),
        invitation.Name.Length > 0 ? invitation.Name : null,
        invitation.Scopes,
        IsoTime.Format(invitation.ExpiresMs));
}

/// <summary>A node's certificate that is neither revoked nor expired.</summary>
/// <param name="Node">The ID by which to remove the node.</param>
/// <param name="ApiAddress">Where the node was last.</param>
/// <param name="Member">Whether the status lists the node. If not, it can return until it is removed.</param>
/// <param name="HasCaKey">Whether it was invited as a node that may vote. It then renews its certificate by itself.</param>
/// <param name="ExpiresBy">The latest time at which it expires, if the node stays away.</param>
internal sealed record CertificateView(string Node, string ApiAddress, bool Member, bool HasCaKey, string ExpiresBy)
{
    public static CertificateView Of(KnownNode node, EnrolledNode certificate) => new(
        node.Id,
        certificate.ApiAddress,
        Member: node.Info is not null,
        HasCaKey: !certificate.IsComputeOnly,
        IsoTime.Format(certificate.ExpiresMs));
}

/// <summary>A setting that concerns the whole cluster.</summary>
/// <param name="Name">Its flag, without the dashes.</param>
/// <param name="Value">The value that is in effect on the leader.</param>
/// <param name="Stored">Whether the value is stored, and so holds for all nodes. Otherwise each goes by its flag.</param>
/// <param name="Overruled">The API addresses of the nodes whose flag says otherwise than the stored value.</param>
/// <param name="OverruledNames">What messages call those nodes.</param>
/// <param name="KeepsLongJobs">Whether this is the default retention, which spares the results of long jobs.</param>
internal sealed record SettingView(
    string Name,
    string Value,
    bool Stored,
    IReadOnlyList<string> Overruled,
    IReadOnlyList<string>? OverruledNames = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool KeepsLongJobs = false);

/// <summary>What a change of a setting would do to the jobs.</summary>
/// <param name="Detail">The effect in words; null unless the setting is a retention.</param>
/// <param name="ExpiredJobs">How many jobs would be deleted now; null unless a retention would become shorter.</param>
internal sealed record SettingPreview(string? Detail, int? ExpiredJobs);

/// <summary>What a new node needs.</summary>
/// <param name="Certificate">Its certificate in PEM format; null if it has only asked about its identity.</param>
/// <param name="ClusterId">The cluster.</param>
/// <param name="Voters">The name and the cluster address of each voter, the leader first.</param>
/// <param name="IsRevoked">Whether that identity is revoked.</param>
/// <param name="IsConnected">Whether a node with that identity is running; null unless the invitation is valid.</param>
internal sealed record EnrollmentView(
    string? Certificate, string ClusterId, IReadOnlyList<VoterView> Voters, bool IsRevoked = false, bool? IsConnected = null);

internal sealed record VoterView(string Name, string Address);

/// <summary>What a new client needs.</summary>
/// <param name="Token">Its token.</param>
/// <param name="Nodes">The API addresses of the voters.</param>
internal sealed record LoginView(TokenView Token, IReadOnlyList<string> Nodes);
