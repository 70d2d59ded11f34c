using JobNode.Client.Runtime;
using JobNode.Membership.Config;
using JobNode.Security;

namespace JobNode.Api;

/// <summary>
/// Keeps a request from taking effect under an outdated config. <see cref="ApiTokens"/> checks it by this node's copy, which may
/// be old or missing, and it may then wait for its body, a leader or a result. So it is authorized again, by a confirmed config,
/// each time that it is about to reach the state. Only what a node serves without a leader falls back to the copy.
/// </summary>
internal sealed class ConfigGate(ApiTokens authorization, AcceptedTokens tokens, ConfigSync config, TimeProvider time)
{
    /// <summary>
    /// How long a request such as <c>GET /status</c> waits for the leader to confirm the config. It is short, because the status
    /// may wait another second for an unresponsive leader, and clients time out after two.
    /// </summary>
    private static readonly TimeSpan StatusTimeout = TimeSpan.FromMilliseconds(500);

    /// <summary>Middleware before <see cref="ApiTokens"/>: brings the copy up to date, if a leader answers soon.</summary>
    public Task UpdateAsync(HttpContext http, RequestDelegate next)
    {
        if (config.IsCurrent || ApiTokens.IsPublic(http))
        {
            return next(http);
        }

        if (http.IsJobRoute())
        {
            // A job request usually need not wait, because it is authorized again before it takes effect. The exception is one
            // with a token, on a node that knows of no tokens yet: that node would ignore the token, and attribute the request to
            // the wrong client.
            bool ignoresToken = !tokens.AreRequired && ApiTokens.BearerOf(http).Length > 0;
            return ignoresToken ? ConfirmAndServeAsync(http, awaitsLeader: true, next) : next(http);
        }

        bool needsAdmin = http.Allowed?.Scope == "admin";
        return tokens.DependsOnConfig(tokens.Find(ApiTokens.BearerOf(http)))
            ? ConfirmAndServeAsync(http, awaitsLeader: needsAdmin, next)
            : next(http);
    }

    /// <returns>False if the leader has not confirmed the config, so that the request must not take effect yet.</returns>
    /// <exception cref="ProblemException">The config refuses the request.</exception>
    public async ValueTask<bool> TryReauthorizeAsync(HttpContext http, CancellationToken token)
    {
        if (!tokens.DependsOnConfig(Caller.Of(http).Token) || ApiTokens.IsPublic(http))
        {
            return true;
        }

        config.KeepCurrent();
        if (!config.IsCurrent && !await config.TryConfirmAsync(token))
        {
            return false;
        }

        authorization.Recheck(http);
        return true;
    }

    private async Task ConfirmAndServeAsync(HttpContext http, bool awaitsLeader, RequestDelegate next)
    {
        if (awaitsLeader)
        {
            await config.TryRefreshAsync(http.RequestAborted);
        }
        else
        {
            using var timeout = new TimeoutTokenSource(StatusTimeout, time, http.RequestAborted);
            Task confirming = config.TryConfirmAsync(timeout.Token);
            await confirming.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        await next(http);
    }
}
