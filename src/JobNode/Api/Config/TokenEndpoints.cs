using Google.Protobuf;
using JobNode.Api.Changes;
using JobNode.Api.Proxying;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Membership.Config;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Api.Config;

/// <summary>The routes for the API tokens that the cluster stores.</summary>
internal static class TokenEndpoints
{
    public static void Map(IEndpointRouteBuilder routes)
    {
        routes.MapGet("/tokens", ListAsync).RequireScope("admin")
            .WithName("ListTokens")
            .WithSummary("List the API tokens that the cluster stores")
            .Produces<List<TokenView>>();
        routes.MapPost("/tokens/{name}", AddAsync).RequireScope("admin")
            .WithName("AddToken")
            .WithSummary("Create an API token for a client")
            .WithDescription(
                "Only this response has the token. From the first one on, requests need a token, except for what a `*` line in a "
                + "node's token file allows.")
            .Produces<TokenView>();
        routes.MapDelete("/tokens/{name}", RemoveOnceAsync).RequireScope("admin")
            .WithName("RemoveToken")
            .WithSummary("Remove a token by its ID, or all tokens and invitations of a client by its name")
            .Produces<Done>();
        routes.MapPost("/logout", LogOutAsync).Allow(Audience.Client)
            .WithName("LogOut")
            .WithSummary("Remove the stored token that the request carries")
            .Produces<Done>();
    }

    /// <summary>Returns a token for the <see cref="GrantIssuer"/>, with the name and the scopes of a client.</summary>
    public static Grant TokenFor(Grant client, TimeProvider time) =>
        new() { Name = client.Name, Scopes = { client.Scopes }, CreatedMs = time.GetUtcNow().ToUnixTimeMilliseconds() };

    private static async Task<IResult> ListAsync(HttpContext http, LeaderConfig config) =>
        new JsonResponse((await config.ReadAsync(http.RequestAborted)).Tokens.Select(TokenView.Of).ToList());

    private static async Task<IResult> AddAsync(
        HttpContext http,
        string name,
        string? scopes,
        LeaderConfig config,
        GrantIssuer issuer,
        AcceptedTokens accepted,
        NodeOptions options,
        EventLog log)
    {
        Grant client = new Grant().WithClient(name, scopes, accepted);
        if (options.IsClusterPortOpen)
        {
            return Problems.ConfigRefused(
                $"Anyone could bypass tokens through the open --cluster-listen {options.ClusterListen}. First start all nodes "
                + "with --join-token-file, or better, with --cluster-ca, --cluster-cert and --cluster-key.");
        }

        if (!accepted.AreRequired && !IsAdmin(client))
        {
            return Problems.ConfigRefused(
                "With the first token, all nodes begin to require one. Give it the scope admin, or nobody could add another.");
        }

        await config.ReadAsync(http.RequestAborted);
        return await issuer.IssueAsync(http, new ConfigChange { AddToken = TokenFor(client, http.Time) }, issued =>
        {
            TokenView token = TokenView.Of(issued.Grant) with { Token = issued.Secret };
            if (issued.IsNew)
            {
                log.Add(http, $"added the token {token.Id} for {token.Name}, with {string.Join(',', token.Scopes)}");
            }

            return new JsonResponse(token);
        });
    }

    /// <summary>
    /// Removes tokens at most once per idempotency key. Otherwise a delayed duplicate of the request would remove a token that
    /// was created under the same name in the meantime.
    /// </summary>
    private static Task<IResult> RemoveOnceAsync(
        HttpContext http, string name, ChangeSequencer sequencer, LeaderConfig config, AcceptedTokens accepted, EventLog log) =>
        sequencer.RunAsync(http, async (_, isReplay) => isReplay
            ? new JsonResponse(new Done("An earlier request with this key has removed it."))
            : await RemoveAsync(http, name, config, accepted, log));

    /// <summary>
    /// Removes the tokens and invitations that match a client name, an ID or a secret. No message quotes the text, because it may
    /// be a secret.
    /// </summary>
    private static async Task<IResult> RemoveAsync(
        HttpContext http, string text, LeaderConfig config, AcceptedTokens accepted, EventLog log)
    {
        ByteString hash = Secrets.Hash(Invitation.Parse(text)?.Secret ?? text);
        bool IsMeant(Grant grant) => grant.Name == text || grant.Hash == hash || Secrets.IdOf(grant) == text;
        ClusterConfig stored = await config.ReadAsync(http.RequestAborted);
        Grant[] tokens = [.. stored.Tokens.Where(IsMeant)];
        Grant[] invitations = [.. stored.Invitations.Where(IsMeant)];
        string inFile = DescribeInFile(text, accepted);
        if (tokens.Length + invitations.Length == 0)
        {
            // The text may mean the token in some node's credentials. The leader does not know those of other nodes, so it can
            // only add a hint.
            string ofNode = accepted.HasLocalToken && inFile.Length == 0 && text.All(char.IsAsciiHexDigit)
                ? " If it is a node's own, it is still valid: write another one ('openssl rand -hex 16') into credentials/token "
                    + "in that node's data directory, and restart the node."
                : "";
            return WriteProgress.Of(http).MayHaveEffect
                ? new JsonResponse(new Done($"No such token is stored any more.{inFile}"))
                : Problems.ConfigUnknown(
                    $"No stored token has that name, ID or secret; 'jobnode tokens list' shows them.{inFile}{ofNode}");
        }

        RequireAdminLeft(stored, tokens, accepted);

        // Remove the invitations first, and then list the tokens again: until its invitations are gone, the client can use them
        // to get more tokens.
        await RemoveAllAsync(invitations);
        tokens = [.. tokens.UnionBy((await config.ReadAsync(http.RequestAborted)).Tokens.Where(IsMeant), token => token.Hash)];
        await RemoveAllAsync(tokens);
        string removed = HumanFormat.Count(tokens.Length, "token")
            + (invitations.Length > 0 ? $" and {HumanFormat.Count(invitations.Length, "invitation")}" : "")
            + (tokens.Concat(invitations).First().Name is { Length: > 0 } client ? $" of {client}" : "");
        log.Add(http, $"removed {removed}");
        return new JsonResponse(new Done($"Removed {removed}.{inFile}"));

        async Task RemoveAllAsync(Grant[] grants)
        {
            if (grants.Length > 0)
            {
                await config.ChangeAsync(
                    grants.Select(grant => new ConfigChange { RemoveGrant = grant.Hash }), http.RequestAborted);
                WriteProgress.Of(http).MayHaveEffect = true;
            }
        }
    }

    /// <summary>
    /// Returns a sentence if the token to remove is in this node's token file, and otherwise an empty string. Names are also
    /// matched by their hashed ID: the CLI cannot tell a long name from a secret, and sends the ID of either.
    /// </summary>
    private static string DescribeInFile(string text, AcceptedTokens accepted)
    {
        bool IsMeant(string word) => word == text || Secrets.IdOf(word) == text;
        return accepted.FileTokens.FirstOrDefault(token => IsMeant(token.Name) || IsMeant(token.Secret)) is { } listed
            ? $" A token of {listed.Name} is still in --api-token-file: remove it there, on every node."
            : "";
    }

    private static async Task<IResult> LogOutAsync(HttpContext http, LeaderConfig config, AcceptedTokens accepted, EventLog log)
    {
        ClusterConfig stored = await config.ReadAsync(http.RequestAborted);
        ByteString hash = Secrets.Hash(Caller.Of(http).Token?.Secret ?? "");
        if (stored.Tokens.FirstOrDefault(token => token.Hash == hash) is not { } own)
        {
            return Problems.ConfigUnknown("The request carries no token that the cluster stores, so there is nothing to remove.");
        }

        RequireAdminLeft(stored, [own], accepted);
        await config.ChangeAsync([new ConfigChange { RemoveGrant = hash }], http.RequestAborted);
        log.Add(http, $"logged out, which removed the token {Secrets.IdOf(own)}");
        return new JsonResponse(new Done($"The token {Secrets.IdOf(own)} was removed."));
    }

    private static bool IsAdmin(Grant token) => token.Scopes.Contains("admin");

    private static void RequireAdminLeft(ClusterConfig stored, Grant[] removed, AcceptedTokens accepted)
    {
        if (!accepted.HasOwnAdmin && removed.Any(IsAdmin) && !stored.Tokens.Except(removed).Any(IsAdmin))
        {
            throw new ProblemException(Problems.ConfigRefused(
                "That is the last token with the scope admin, and the nodes keep requiring tokens. Add another one first."));
        }
    }
}
