using DotNext.IO.Log;
using JobNode.Forwarding;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using Microsoft.AspNetCore.Http.Features;

namespace JobNode.Api.Endpoints;

/// <summary>
/// Routes requests that only the leader can serve, for example because only it tracks the progress of running jobs. Other nodes
/// forward them unchanged, with the caller's token, to the leader's cluster port.
/// </summary>
internal sealed class LeaderProxy(RaftNode raft, LeaderClient leaderClient, IHostApplicationLifetime node, TimeProvider time)
{
    /// <summary>Path prefix of the API on the cluster port.</summary>
    public const string Prefix = "/api";

    /// <summary>Names the original caller of a forwarded request, who may have no token.</summary>
    private const string CallerHeader = "Jobnode-Caller";

    /// <summary>Status returned for a forwarded request if this node is not the leader.</summary>
    private const int NotLeader = StatusCodes.Status421MisdirectedRequest;

    /// <summary>A fencing token goes stale whenever another change wins the race (<see cref="ChangeSequencer"/>).</summary>
    private const int MaxFencedAttempts = 10;

    private static readonly TimeSpan LeaderTimeout = TimeSpan.FromSeconds(10);

    /// <summary>Rewrites a request on the cluster port so that the regular API pipeline, with its checks, serves it.</summary>
    public static void AcceptForwarded(HttpContext http, PathString rest)
    {
        Caller node = Caller.Of(http);
        string name = http.Request.Headers[CallerHeader].ToString();
        http.Features.Set(node with { IsForwarded = true, Name = name.Length > 0 ? Uri.UnescapeDataString(name) : node.Name });
        http.Request.Path = rest;

        // The forwarding node percent-encoded the key, because headers between nodes are ASCII.
        http.Request.Headers[JobEndpoints.KeyHeader] =
            Uri.UnescapeDataString(http.Request.Headers[JobEndpoints.KeyHeader].ToString());
    }

    /// <summary>Endpoint filter: runs the request if this node is the leader, and forwards it otherwise.</summary>
    public async ValueTask<object?> RunOnLeaderAsync(
        EndpointFilterInvocationContext context, EndpointFilterDelegate next)
    {
        HttpContext http = context.HttpContext;
        long startedAt = time.GetTimestamp();
        using var timeout = new TimeoutTokenSource(LeaderTimeout, time, http.RequestAborted, node.ApplicationStopping);
        try
        {
            return await leaderClient.CallAsync(AttemptAsync, timeout.Token);
        }
        catch (Exception error) when (
            !http.Response.HasStarted
                && (error is IOException or IntegrityException
                    || (error is OperationCanceledException && !http.RequestAborted.IsCancellationRequested)))
        {
            return node.ApplicationStopping.IsCancellationRequested ? Problems.Stopping() : Problems.NoQuorum();
        }

        async ValueTask<object?> AttemptAsync(Leader leader, CancellationToken token)
        {
            if (leader.IsSelf)
            {
                return await raft.ReadBarrierAsync(token)
                    ? await next(context)
                    : throw new LeaderLostException(mayBeLogged: false);
            }

            if (Caller.Of(http).IsForwarded)
            {
                return Results.StatusCode(NotLeader);
            }

            // The request may take minutes, so suspend the timeout. A broken connection is detected within seconds.
            long attemptAt = time.GetTimestamp();
            timeout.Restart(Timeout.InfiniteTimeSpan);
            if (await TryForwardAsync(http, leader, token))
            {
                return Results.Empty;
            }

            startedAt = time.GetElapsedTime(attemptAt) > LeaderTimeout ? time.GetTimestamp() : startedAt;
            TimeSpan remaining = LeaderTimeout - time.GetElapsedTime(startedAt);
            timeout.Restart(remaining > TimeSpan.Zero ? remaining : TimeSpan.Zero);
            throw new LeaderLostException(mayBeLogged: true);
        }
    }

    /// <returns>False if the other node is down or is not the leader.</returns>
    private static async Task<bool> TryForwardAsync(
        HttpContext http, Leader leader, CancellationToken token, string fence = "none", int attempt = 1)
    {
        http.ThrowIfDisconnected();

        // Forward the raw target, because the decoded path cannot distinguish %2F from %252F.
        string target = http.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget;
        string path = Prefix
            + (target.StartsWith('/') ? target : $"{http.Request.Path.ToUriComponent()}{http.Request.QueryString}");
        using var request = new HttpRequestMessage(new HttpMethod(http.Request.Method), new Uri(leader.Uri, path))
        {
            Version = System.Net.HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        foreach (string header in (string[])["Accept", "Authorization", Ownership.PreferHeader])
        {
            request.Headers.TryAddWithoutValidation(header, (IEnumerable<string?>)http.Request.Headers[header]);
        }

        request.Headers.TryAddWithoutValidation(CallerHeader, Uri.EscapeDataString(Caller.Of(http).Name));
        request.Headers.TryAddWithoutValidation(
            JobEndpoints.KeyHeader, Uri.EscapeDataString(http.Request.Headers[JobEndpoints.KeyHeader].ToString()));
        request.Headers.TryAddWithoutValidation(ChangeSequencer.FenceHeader, fence);
        try
        {
            using HttpResponseMessage response = await leader.Http.SendAsync(
                request, HttpCompletionOption.ResponseHeadersRead, token);
            if ((int)response.StatusCode == NotLeader)
            {
                return false;
            }

            if (response.Headers.TryGetValues(ChangeSequencer.FenceHeader, out IEnumerable<string>? current))
            {
                return attempt < MaxFencedAttempts && await TryForwardAsync(http, leader, token, current.First(), attempt + 1);
            }

            http.Response.StatusCode = (int)response.StatusCode;
            http.Response.ContentType = response.Content.Headers.ContentType?.ToString();
            http.Response.ContentLength = response.Content.Headers.ContentLength;
            foreach ((string name, IEnumerable<string> values) in response.Headers.Where(
                header => header.Key.StartsWith("Jobnode-", StringComparison.OrdinalIgnoreCase)
                    || header.Key.Equals(Ownership.AppliedHeader, StringComparison.OrdinalIgnoreCase)
                    || header.Key.Equals(JobEndpoints.ReplayedHeader, StringComparison.OrdinalIgnoreCase)))
            {
                http.Response.Headers[name] = values.ToArray();
            }

            await response.Content.CopyToAsync(http.Response.Body, token);
            return true;
        }
        catch (Exception error) when (error is HttpRequestException or IOException && !http.Response.HasStarted)
        {
            return false;
        }
    }
}
