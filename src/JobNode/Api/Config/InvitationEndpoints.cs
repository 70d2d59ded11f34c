using JobNode.Api.Changes;
using JobNode.Api.Proxying;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Membership.Config;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Settings.Text;
using JobNode.Transport;

namespace JobNode.Api.Config;

/// <summary>The routes that make, list and revoke invitations. <see cref="EnrollmentEndpoints"/> takes them.</summary>
internal static class InvitationEndpoints
{
    public static void Map(IEndpointRouteBuilder routes)
    {
        routes.MapGet("/invitations", ListAsync).RequireScope("admin")
            .WithName("ListInvitations")
            .WithSummary("List the invitations that have not expired")
            .Produces<List<InvitationView>>();
        routes.MapPost("/invitations", CreateAsync).RequireScope("admin")
            .WithName("CreateInvitation")
            .WithSummary("Create an invitation for nodes or for a client")
            .WithDescription("Only this response has the invitation. It can be used any number of times until it expires.")
            .Produces<InvitationView>();
        routes.MapDelete("/invitations/{id}", RevokeAsync).RequireScope("admin")
            .WithName("RevokeInvitation")
            .WithSummary("Revoke an invitation")
            .WithDescription("The nodes and clients that have used it stay.")
            .Produces<Done>();
    }

    /// <exception cref="ProblemException">The cluster has no CA of its own.</exception>
    public static NodeCredentials RequireCredentials(NodeOptions options) =>
        NodeCredentials.Of(options) ?? throw new ProblemException(Problems.ConfigRefused(
            "Only a cluster that began with 'jobnode init' has invitations. Here, give a new node the flags and files of the "
            + "others, and a client a token from 'jobnode tokens add NAME --scopes SCOPE,SCOPE'."));

    private static async Task<IResult> ListAsync(HttpContext http, LeaderConfig config)
    {
        long nowMs = http.Time.GetUtcNow().ToUnixTimeMilliseconds();
        ClusterConfig stored = await config.ReadAsync(http.RequestAborted);
        return new JsonResponse(
            stored.Invitations.Where(invitation => invitation.ExpiresMs > nowMs).Select(InvitationView.Of).ToList());
    }

    private static async Task<IResult> CreateAsync(
        HttpContext http,
        string? kind,
        string? client,
        string? scopes,
        string? expires,
        LeaderConfig config,
        GrantIssuer issuer,
        AcceptedTokens accepted,
        ClusterView view,
        OwnAddresses self,
        NodeOptions options,
        EventLog log)
    {
        RequireCredentials(options);
        ClusterConfig stored = await config.ReadAsync(http.RequestAborted);
        string[] apis = [.. view.ListVoterApis(self.Api).Union(self.ListApis()).Take(Invitation.MaxAddresses)];
        var invitation = new Invitation(ParseKind(kind), stored.Authority, Secret: "", apis);
        Grant grant = invitation.ToGrant(http.Time.GetUtcNow(), ParseLifetime(expires));
        if (invitation.Kind == InvitationKind.Client)
        {
            grant.WithClient(client, scopes, accepted);
        }
        else if ((client ?? scopes) is not null)
        {
            return Problems.ConfigInvalid("Only an invitation for a client has a name and scopes: omit them.");
        }

        return await issuer.IssueAsync(http, new ConfigChange { AddInvitation = grant }, issued =>
        {
            if (issued.IsNew)
            {
                log.Add(http, $"created the invitation {Secrets.IdOf(issued.Grant)} for {Describe(issued.Grant)}");
            }

            string word = (invitation with { Secret = issued.Secret }).Word;
            return new JsonResponse(InvitationView.Of(issued.Grant) with { Invitation = word });
        });
    }

    private static Task<IResult> RevokeAsync(
        HttpContext http, string id, ChangeSequencer sequencer, LeaderConfig config, EventLog log)
    {
        id = Invitation.Parse(id) is { } pasted ? Secrets.IdOf(pasted.Secret) : Printable.WithoutSecrets(id);
        return sequencer.RunAsync(http, async (propose, isReplay) =>
        {
            ClusterConfig stored = await config.ReadAsync(http.RequestAborted);
            if (stored.Invitations.FirstOrDefault(invitation => Secrets.IdOf(invitation) == id) is { } found)
            {
                await propose(new Command { ChangeRules = new() { RemoveGrant = found.Hash } });
                log.Add(http, $"revoked the invitation {id} for {Describe(found)}");
            }
            else if (!isReplay && !WriteProgress.Of(http).MayHaveEffect)
            {
                return Problems.ConfigUnknown("No invitation has that ID; 'jobnode invite list' shows them.");
            }

            return new JsonResponse(
                new Done($"The invitation {id} is revoked. The nodes and clients that have used it stay."));
        });
    }

    private static string Describe(Grant invitation) => invitation.Kind switch
    {
        InvitationKind.Node => "nodes",
        InvitationKind.ComputeOnly => "compute-only nodes",
        InvitationKind.Client => $"the client {invitation.Name}, with {string.Join(',', invitation.Scopes)}",
    };

    private static InvitationKind ParseKind(string? text)
    {
        InvitationKind[] found = Array.FindAll(Enum.GetValues<InvitationKind>(), kind => Invitation.NameOf(kind) == text);
        return found is [var only]
            ? only
            : throw new ProblemException(Problems.ConfigInvalid("\"kind\" must be node, compute-only or client."));
    }

    private static TimeSpan ParseLifetime(string? text)
    {
        if (text is null)
        {
            return Invitation.DefaultLifetime;
        }

        return InputParser.TryParseDuration(text, needsUnit: true, out TimeSpan lifetime, out _) && lifetime > TimeSpan.Zero
            ? lifetime
            : throw new ProblemException(Problems.ConfigInvalid("\"expires\" must be a time with a unit, such as 30m or 7d."));
    }
}
