using DotNext.IO.Log;
using JobNode.Api.Changes;
using JobNode.Api.Endpoints;
using JobNode.Api.Limiting;
using JobNode.Client.Api;
using JobNode.Client.Runtime;
using JobNode.Forwarding;
using JobNode.Raft.DotNext;
using JobNode.Raft.Proposing;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Settings.Text;
using JobNode.Transport;
using Microsoft.Net.Http.Headers;

namespace JobNode.Api.Proxying;

/// <summary>
/// Routes requests that only the leader can serve, for example because only it tracks the progress of running jobs. Other nodes
/// forward them unchanged, with the caller's token, to the leader's cluster port. A request starts again if its leader is lost,
/// so a write carries its <see cref="WriteProgress"/> from attempt to attempt.
/// </summary>
internal sealed class LeaderProxy(
    RaftNode raft,
    LeaderClient leaderClient,
    ConfigGate config,
    ClusterIdentity identity,
    IHostApplicationLifetime node,
    TimeProvider time)
{
    /// <summary>The path prefix of the API on the cluster port.</summary>
    public const string Prefix = "/api";

    /// <summary>Names the original caller of a forwarded request, who may have no token.</summary>
    private const string CallerHeader = "Jobnode-Caller";

    /// <summary>Takes the place of the token of a local user, which must not leave its node.</summary>
    private const string LocalUserHeader = "Jobnode-Local-User";

    /// <summary>The status of the response to a forwarded request if this node is not the leader.</summary>
    private const int NotLeader = StatusCodes.Status421MisdirectedRequest;

    /// <summary>A request may need several tickets, since a late one is revoked (<see cref="ChangeTickets"/>).</summary>
    private const int MaxTickets = 10;

    /// <summary>The size to which HttpClient lets the window of an HTTP/2 stream grow.</summary>
    private const int MaxWindowBytes = 16 << 20;

    private static readonly TimeSpan LeaderTimeout = TimeSpan.FromSeconds(10);

    /// <summary>Middleware before routing: rewrites a forwarded request so that the API, with its checks, serves it.</summary>
    public static Task AcceptForwardedAsync(HttpContext http, RequestDelegate next)
    {
        if (ListenerKind.Of(http) == ListenerKind.Api)
        {
            return next(http);
        }

        if (http.Request.Path.StartsWithSegments(Prefix, StringComparison.Ordinal, out PathString rest))
        {
            AcceptForwarded(http, rest);
        }
        else if (http.Request.Headers.ContainsKey(CallerHeader))
        {
            // Treat a request with the caller header as forwarded even without the prefix. A crafted path can make a node up to
            // 0.28.0 drop the prefix, and the client would then reach an internal endpoint with that node's certificate.
            AcceptForwarded(http, http.Request.Path);
        }

        return next(http);
    }

    internal static void AcceptForwarded(HttpContext http, PathString rest)
    {
        Caller node = Caller.Of(http);
        string escapedName = http.Request.Headers[CallerHeader].ToString();
        string name = escapedName.Length > 0 ? Uri.UnescapeDataString(escapedName) : node.Name;
        name = Printable.Truncate(name, ComputeOnlyCommands.MaxClientLength);
        bool isLocalUser = http.Request.Headers.ContainsKey(LocalUserHeader);
        http.Features.Set(node with { IsForwarded = true, IsLocalUser = isLocalUser, Name = name });
        http.Request.Path = rest;

        // The forwarding node percent-encoded the key, because headers between nodes are ASCII.
        http.Request.Headers[ApiHeaders.IdempotencyKey] =
            Uri.UnescapeDataString(http.Request.Headers[ApiHeaders.IdempotencyKey].ToString());
    }

    /// <summary>Endpoint filter: runs the request if this node is the leader, and forwards it otherwise.</summary>
    public ValueTask<object?> RunOnLeaderAsync(EndpointFilterInvocationContext context, EndpointFilterDelegate next)
    {
        if (IsRead(context.HttpContext.Request))
        {
            return RunAsync(context, next, progress: null);
        }

        return WriteAsync(context, next);
    }

    private static bool IsRead(HttpRequest request)
    {
        if (HttpMethods.IsGet(request.Method))
        {
            return true;
        }

        return InputParser.TryParseBool(request.Query["dryRun"].ToString(), out bool isDryRun) && isDryRun;
    }

    private async ValueTask<object?> WriteAsync(EndpointFilterInvocationContext context, EndpointFilterDelegate next)
    {
        HttpContext http = context.HttpContext;
        var progress = WriteProgress.Of(http);
        bool isForwarded = Caller.Of(http).IsForwarded;
        if (isForwarded)
        {
            progress.ReadHeader(http.Request.Headers[WriteProgress.Header].ToString());
        }

        object? result;
        try
        {
            result = await RunAsync(context, AttemptAsync, progress);
        }
        catch (Exception error) when (error is ProblemException or NoQuorumException)
        {
            result = ProblemException.ToProblem(error, http);
        }

        if (isForwarded)
        {
            http.Response.Headers[WriteProgress.Header] = progress.ToHeader();
        }

        return result is Problem problem ? progress.Explain(problem) : result;

        async ValueTask<object?> AttemptAsync(EndpointFilterInvocationContext attempt)
        {
            try
            {
                return await next(attempt);
            }
            catch (Exception error) when (LeavesOutcomeUnknown(error))
            {
                progress.MayHaveEffect = true;
                throw;
            }
        }
    }

    private static bool LeavesOutcomeUnknown(Exception error) => error switch
    {
        ProblemException => false,
        LeaderLostException lost => lost.MayBeLogged,
        NoQuorumException noQuorum => noQuorum.MayHaveCommitted,
        _ => true,
    };

    /// <param name="context">The request.</param>
    /// <param name="next">Serves the request on this node.</param>
    /// <param name="progress">The progress of a write, or null for a read.</param>
    private async ValueTask<object?> RunAsync(
        EndpointFilterInvocationContext context, EndpointFilterDelegate next, WriteProgress? progress)
    {
        HttpContext http = context.HttpContext;
        long startedAt = time.GetTimestamp();
        using var timeout = new TimeoutTokenSource(LeaderTimeout, time, http.RequestAborted, node.ApplicationStopping);
        try
        {
            return await leaderClient.CallAsync(AttemptAsync, timeout.Token);
        }
        catch (Exception error) when (!http.Response.HasStarted && IsClusterFailure(error, http))
        {
            return node.ApplicationStopping.IsCancellationRequested ? Problems.Stopping() : ProblemException.NoQuorum(http);
        }

        async ValueTask<object?> AttemptAsync(Leader leader, CancellationToken token)
        {
            bool isMisdirected = Caller.Of(http).IsForwarded && (!leader.IsSelf || identity.IsForeign(http.Request));
            if (isMisdirected)
            {
                return Results.StatusCode(NotLeader);
            }

            if (leader.IsSelf)
            {
                bool isStillLeader = await raft.ReadBarrierAsync(token) && await config.TryReauthorizeAsync(http, token);
                if (!isStillLeader)
                {
                    throw new LeaderLostException(mayBeLogged: false);
                }

                return await next(context);
            }

            // The request may take minutes, so suspend the timeout. A broken connection is detected within seconds.
            long attemptAt = time.GetTimestamp();
            timeout.Restart(Timeout.InfiniteTimeSpan);
            IResult? result = await TryForwardAsync(http, leader, progress, token);
            if (result is not null)
            {
                return result;
            }

            // After a long attempt, the search for the next leader gets the whole timeout again.
            if (time.GetElapsedTime(attemptAt) > LeaderTimeout)
            {
                startedAt = time.GetTimestamp();
            }

            TimeSpan remaining = LeaderTimeout - time.GetElapsedTime(startedAt);
            timeout.Restart(remaining > TimeSpan.Zero ? remaining : TimeSpan.Zero);
            throw new LeaderLostException(mayBeLogged: true);
        }
    }

    /// <summary>A cancellation that the client did not cause means a timeout, or that this node is stopping.</summary>
    private static bool IsClusterFailure(Exception error, HttpContext http) => error switch
    {
        IOException or IntegrityException => true,
        OperationCanceledException => !http.RequestAborted.IsCancellationRequested,
        _ => false,
    };

    /// <returns>Null if the other node is down or is not the leader.</returns>
    private static async Task<IResult?> TryForwardAsync(
        HttpContext http, Leader leader, WriteProgress? progress, CancellationToken token)
    {
        try
        {
            long startedAt = http.Time.GetTimestamp();
            string ticket = "none";
            for (int attempt = 0; attempt < MaxTickets; attempt++)
            {
                using HttpResponseMessage response = await SendAsync(http, leader, ticket, progress, token);
                if (!response.Headers.TryGetValues(ChangeSequencer.TicketHeader, out IEnumerable<string>? tickets))
                {
                    // HttpClient reads ahead of a slow client, by up to a whole window. A write's response is small, and a backup
                    // has no length, so neither waits.
                    long bytes = Math.Min(response.Content.Headers.ContentLength ?? 0, MaxWindowBytes);
                    await RequestMemory.Of(http).ReserveAsync(bytes, http.Time.GetElapsedTime(startedAt));
                    return await RelayAsync(http, response, token);
                }

                ticket = tickets.First();
            }

            return null;
        }
        catch (Exception error) when (error is HttpRequestException or IOException && !http.Response.HasStarted)
        {
            return null;
        }
    }

    /// <summary>Sends one attempt, and records what it may have done.</summary>
    private static async Task<HttpResponseMessage> SendAsync(
        HttpContext http, Leader leader, string ticket, WriteProgress? progress, CancellationToken token)
    {
        http.ThrowIfDisconnected();
        var target = new Uri(leader.Uri, Prefix + ForwardedTarget.Of(http));
        using var request = new HttpRequestMessage(new HttpMethod(http.Request.Method), target)
        {
            Version = System.Net.HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        foreach (string header in (string[])["Accept", "Authorization", ApiHeaders.Prefer])
        {
            request.Headers.TryAddWithoutValidation(header, (IEnumerable<string?>)http.Request.Headers[header]);
        }

        if (Caller.Of(http).IsLocalUser)
        {
            request.Headers.Authorization = null;
            request.Headers.Add(LocalUserHeader, "true");
        }

        request.Headers.TryAddWithoutValidation(CallerHeader, Uri.EscapeDataString(Caller.Of(http).Name));
        request.Headers.TryAddWithoutValidation(
            ApiHeaders.IdempotencyKey, Uri.EscapeDataString(http.Request.Headers[ApiHeaders.IdempotencyKey].ToString()));
        request.Headers.TryAddWithoutValidation(ChangeSequencer.TicketHeader, ticket);
        if (progress is null)
        {
            return await leader.Http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, token);
        }

        request.Headers.TryAddWithoutValidation(WriteProgress.Header, progress.ToHeader());
        try
        {
            // The response to a write is small. Reading all of it first means that it is relayed whole or not at all.
            HttpResponseMessage response = await leader.Http.SendAsync(request, token);
            if (response.Headers.TryGetValues(WriteProgress.Header, out IEnumerable<string>? reported))
            {
                progress.ReadHeader(reported.First());
            }

            return response;
        }
        catch (Exception error) when (!FailedToConnect(error))
        {
            progress.MayHaveEffect = true;
            throw;
        }
    }

    private static bool FailedToConnect(Exception error) => error is HttpRequestException
    {
        HttpRequestError: HttpRequestError.NameResolutionError or HttpRequestError.ConnectionError
            or HttpRequestError.SecureConnectionError,
    };

    internal static async Task<IResult?> RelayAsync(HttpContext http, HttpResponseMessage response, CancellationToken token)
    {
        if ((int)response.StatusCode == NotLeader)
        {
            return null;
        }

        // A 404 without a body comes from the cluster port of an older leader that lacks the route. Give the client a problem
        // response instead.
        if ((int)response.StatusCode == StatusCodes.Status404NotFound && response.Content.Headers.ContentType is null)
        {
            return Problems.PathUnknown();
        }

        http.Response.StatusCode = (int)response.StatusCode;
        http.Response.ContentType = response.Content.Headers.ContentType?.ToString();
        http.Response.ContentLength = response.Content.Headers.ContentLength;
        response.Headers.Remove(WriteProgress.Header);
        foreach ((string name, IEnumerable<string> values) in response.Headers.Where(header => IsRelayed(header.Key)))
        {
            http.Response.Headers[name] = values.ToArray();
        }

        try
        {
            await http.DisconnectIfStalledAsync(response.Content.CopyToAsync(http.Response.Body, token));
        }
        catch (HttpRequestException) when (http.Response.HasStarted)
        {
            // The response broke off, because the leader was lost or has abandoned a backup. Abort the connection, so that the
            // client cannot mistake the truncated body for a complete one.
            http.Abort();
        }

        return Results.Empty;
    }

    private static bool IsRelayed(string header) =>
        header.StartsWith("Jobnode-", StringComparison.OrdinalIgnoreCase)
        || header.Equals(HeaderNames.WWWAuthenticate, StringComparison.OrdinalIgnoreCase)
        || header.Equals(HeaderNames.RetryAfter, StringComparison.OrdinalIgnoreCase)
        || header.Equals(ApiHeaders.PreferenceApplied, StringComparison.OrdinalIgnoreCase)
        || header.Equals(JobEndpoints.ReplayedHeader, StringComparison.OrdinalIgnoreCase);
}
