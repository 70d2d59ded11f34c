using JobNode.Membership.Rules;
using JobNode.Runtime;
using JobNode.Security;
using Microsoft.AspNetCore.Authorization;

namespace JobNode.Api;

/// <summary>
/// Keeps a request from taking effect under outdated rules. <see cref="ApiTokens"/> admits it by this node's copy, which may be
/// old or missing, and it may then wait for its body, a leader or a result. So it is authorized again, by confirmed rules, each
/// time that it is about to reach the state. Only what a node serves without a leader falls back to the copy.
/// </summary>
internal sealed class RuleGate(ApiTokens authorization, AcceptedTokens tokens, RulesSync rules, TimeProvider time)
{
    /// <summary>The status may wait another second for a silent leader, and clients give up on it after two.</summary>
    private static readonly TimeSpan StatusTimeout = TimeSpan.FromMilliseconds(500);

    /// <summary>Middleware before <see cref="ApiTokens"/>: brings the copy up to date, if a leader answers soon.</summary>
    public Task UpdateAsync(HttpContext http, RequestDelegate next)
    {
        if (rules.IsCurrent || IsPublic(http))
        {
            return next(http);
        }

        if (http.IsJobRoute())
        {
            // It is authorized again anyway. But a new node would ignore its token, and take it for another client's.
            bool ignoresToken = !tokens.AreRequired && ApiTokens.BearerOf(http).Length > 0;
            return ignoresToken ? ConfirmAndServeAsync(http, awaitsLeader: true, next) : next(http);
        }

        bool needsAdmin = http.GetEndpoint()!.Metadata.GetMetadata<RequiredScope>()?.Name == "admin";
        return tokens.DependsOnRules(tokens.Find(ApiTokens.BearerOf(http)))
            ? ConfirmAndServeAsync(http, awaitsLeader: needsAdmin, next)
            : next(http);
    }

    /// <returns>False if the leader has not confirmed the rules, so that the request must not take effect yet.</returns>
    /// <exception cref="ProblemException">The rules refuse the request.</exception>
    public async ValueTask<bool> TryReauthorizeAsync(HttpContext http, CancellationToken token)
    {
        if (!tokens.DependsOnRules(Caller.Of(http).Token) || IsPublic(http))
        {
            return true;
        }

        rules.KeepCurrent();
        if (!rules.IsCurrent && !await rules.TryConfirmAsync(token))
        {
            return false;
        }

        authorization.Recheck(http);
        return true;
    }

    private static bool IsPublic(HttpContext http) =>
        http.GetEndpoint() is not { } endpoint || endpoint.Metadata.GetMetadata<IAllowAnonymous>() is not null;

    private async Task ConfirmAndServeAsync(HttpContext http, bool awaitsLeader, RequestDelegate next)
    {
        if (awaitsLeader)
        {
            await rules.TryRefreshAsync(http.RequestAborted);
        }
        else
        {
            using var timeout = new TimeoutTokenSource(StatusTimeout, time, http.RequestAborted);
            Task confirming = rules.TryConfirmAsync(timeout.Token);
            await confirming.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        await next(http);
    }
}
