using System.Buffers.Text;
using Google.Protobuf;
using JobNode.Api.Parsing;
using JobNode.Api.Status;
using JobNode.Client.Settings;
using JobNode.Membership.Config;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Transport;

namespace JobNode.Api.Config;

/// <summary>
/// The routes behind <c>jobnode join</c> and <c>jobnode login</c>. A request carries its invitation's secret where others carry
/// their token, so it is forwarded to the leader like those, and is in no URL.
/// </summary>
internal sealed class EnrollmentEndpoints(
    LeaderConfig config,
    GrantIssuer issuer,
    Registrar registrar,
    ClusterView clusterView,
    AddressBook addresses,
    ClusterIdentity cluster,
    OwnAddresses self,
    NodeOptions options,
    EventLog log,
    TimeProvider time)
{
    private const int MaxDescriptionLength = 600;

    private readonly GuessLimit _guesses = new(time);

    public static void Map(IEndpointRouteBuilder routes, IEndpointRouteBuilder onLeader)
    {
        routes.MapGet("/ca.pem", ReadCa)
            .Allow(Audience.Public)
            .WithTags("jobnode", "AdmissionEndpoints") // Its classes in clients generated from 0.26 and from 0.27.
            .WithName("ReadCa")
            .WithSummary("Get the certificate of the CA that 'jobnode init' has created")
            .Produces<string>(contentType: "text/plain");
        onLeader.MapPost(
                "/join",
                (HttpContext http, string? request, string? identity, EnrollmentEndpoints enrollment) =>
                    enrollment.JoinAsync(http, request, identity))
            .Allow(Audience.Public)
            .WithName("Join")
            .WithSummary("Enroll a node that has an invitation; for 'jobnode join'")
            .Produces<EnrollmentView>();
        onLeader.MapPost("/login", (HttpContext http, EnrollmentEndpoints enrollment) => enrollment.LogInAsync(http))
            .Allow(Audience.Public)
            .WithMetadata(new FieldNames())
            .WithName("LogIn")
            .WithSummary("Give a token to a client that has an invitation; for 'jobnode login'")
            .Produces<LoginView>();
    }

    /// <summary>
    /// Serves the CA's certificate, unless this node has been revoked. This is the first request of a join or a login, so the
    /// refusal makes the caller choose another address of its invitation.
    /// </summary>
    private static IResult ReadCa(NodeOptions node, Revocation revocation) => revocation.IsRevoked
        ? Problems.NodeRemoved()
        : Results.Text($"{InvitationEndpoints.RequireCredentials(node).ReadCa().ExportCertificatePem()}\n");

    /// <summary>Enrolls a new node, or reports on one that has joined before.</summary>
    /// <param name="http">The request.</param>
    /// <param name="encoded">An <see cref="EnrollRequest"/> in base64url.</param>
    /// <param name="identity">The identity in the caller's certificate from an earlier join. If given, the response only
    /// describes its status, and nothing is enrolled.</param>
    private async Task<IResult> JoinAsync(HttpContext http, string? encoded, string? identity)
    {
        InvitationEndpoints.RequireCredentials(options);
        ClusterConfig stored = await config.ReadAsync(http.RequestAborted);
        if (identity is not null)
        {
            return new JsonResponse(DescribeIdentity(http, stored, identity));
        }

        Grant invitation = FindInvitation(http, stored, isForClient: false);
        (EnrollRequest request, HostPort address) = Parse(encoded);
        var node = NodeIdentity.Create(isComputeOnly: invitation.Kind == InvitationKind.ComputeOnly);

        // Check that the leader can connect to the new node, as raft requires. A compute-only node is exempt: it never votes and
        // only dials out, so it may be behind a NAT or a firewall.
        if (!node.IsComputeOnly && await Callback.FindProblemAsync(address, request.PublicKey.ToByteArray(), time) is { } problem)
        {
            return Problems.InvitationRefused(
                $"The leader {self.Name} cannot call the new node at {address}: {problem}. Open that port to the cluster's "
                + "nodes, or name the right address with --advertise. A node from 'jobnode invite compute-only' needs no open "
                + "port.");
        }

        string certificate;
        try
        {
            certificate = await registrar.EnrollAsync(node, request, invitation.Hash, http.RequestAborted);
        }
        catch (EnrollmentException refusal)
        {
            return Problems.InvitationRefused(refusal.Message);
        }

        string role = node.IsComputeOnly ? "a compute-only node" : "a node that may vote";
        log.Add(http, $"was admitted at {address} as {role}, with the invitation {Secrets.IdOf(invitation)}", request.Node);
        return new JsonResponse(new EnrollmentView(certificate, cluster.Id, ListVoters()));
    }

    /// <summary>
    /// Describes the status of an enrolled identity. Anybody may learn whether it is revoked. The cluster ID, the voters and
    /// whether its node is connected require a valid invitation for nodes.
    /// </summary>
    private EnrollmentView DescribeIdentity(HttpContext http, ClusterConfig stored, string identity)
    {
        EnrolledNode? enrolled = stored.Nodes.FirstOrDefault(node => node.Identity == identity);
        var view = new EnrollmentView(Certificate: null, ClusterId: "", Voters: [], enrolled is { IsRevoked: true });
        if (view.IsRevoked || CheckInvitation(http, stored, isForClient: false, out _) is not null)
        {
            return view;
        }

        return view with
        {
            ClusterId = cluster.Id,
            Voters = ListVoters(),
            IsConnected = clusterView.Nodes.Any(node => node.IsConnected && node.Member.Id == enrolled?.Node),
        };
    }

    private VoterView[] ListVoters() =>
    [
        .. addresses.KnownVoters.OrderBy(voter => addresses.Find(voter.Name) != self.Cluster)
            .Select(voter => new VoterView(voter.Name, voter.Address)),
    ];

    private async Task<IResult> LogInAsync(HttpContext http)
    {
        InvitationEndpoints.RequireCredentials(options);
        Grant invitation = FindInvitation(http, await config.ReadAsync(http.RequestAborted), isForClient: true);
        var change = new ConfigChange { AddToken = TokenEndpoints.TokenFor(invitation, time), Invitation = invitation.Hash };
        return await issuer.IssueAsync(http, change, issued =>
        {
            TokenView token = TokenView.Of(issued.Grant) with { Token = issued.Secret };
            if (issued.IsNew)
            {
                string id = Secrets.IdOf(invitation);
                log.Add(http, $"was admitted as {token.Name}, with the invitation {id}, and has the token {token.Id}");
            }

            return new JsonResponse(new LoginView(token, clusterView.ListVoterApis(self.Api)));
        });
    }

    public static Problem Unknown() => Problems.InvitationRefused(
        "The cluster does not know this invitation: it has been revoked, or expired long ago. Ask the operator to run "
        + "'jobnode invite' for a new one.");

    private static (EnrollRequest Request, HostPort Address) Parse(string? encoded)
    {
        try
        {
            EnrollRequest request = EnrollRequest.Parser.ParseFrom(Base64Url.DecodeFromChars(encoded));
            bool isShort = request.Node.Length + request.Address.Length + request.ApiAddress.Length < MaxDescriptionLength;
            if (isShort && !request.PublicKey.IsEmpty && HostPort.TryParse(request.Address, null, out HostPort address, out _))
            {
                return (request, address);
            }
        }
        catch (Exception error) when (error is FormatException or InvalidProtocolBufferException)
        {
            // It is refused like any other invalid request.
        }

        throw new ProblemException(Problems.ConfigInvalid("\"request\" does not describe a node: use 'jobnode join'."));
    }

    /// <exception cref="ProblemException">The request has no valid invitation of this kind.</exception>
    private Grant FindInvitation(HttpContext http, ClusterConfig stored, bool isForClient) =>
        CheckInvitation(http, stored, isForClient, out Grant? invitation) is { } refusal
            ? throw new ProblemException(refusal)
            : invitation!;

    private Problem? CheckInvitation(HttpContext http, ClusterConfig stored, bool isForClient, out Grant? invitation)
    {
        ByteString hash = Secrets.Hash(ApiTokens.BearerOf(http));
        invitation = stored.Invitations.FirstOrDefault(known => known.Hash == hash);
        if (!_guesses.TryAttempt(Caller.Of(http).Name, isKnown: invitation is not null))
        {
            return Problems.TooManyGuesses();
        }

        return invitation switch
        {
            null => Unknown(),
            _ when invitation.ExpiresMs <= time.GetUtcNow().ToUnixTimeMilliseconds() => Problems.InvitationRefused(
                $"This invitation expired at {IsoTime.Format(invitation.ExpiresMs)}. Ask the operator to run 'jobnode invite' "
                + "for a new one."),
            { Kind: InvitationKind.Client } when !isForClient =>
                Problems.InvitationRefused("This invitation is for a client: use it with 'jobnode login'."),
            { Kind: not InvitationKind.Client } when isForClient =>
                Problems.InvitationRefused("This invitation is for nodes: use it with 'jobnode join'."),
            _ => null,
        };
    }
}
