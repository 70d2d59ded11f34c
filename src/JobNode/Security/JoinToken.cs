using JobNode.Settings;

namespace JobNode.Security;

/// <summary>
/// The cluster's shared secret. A node sends the first token in its file and accepts all of them, which allows rotation without
/// downtime. <see cref="PeerAuthenticator"/> decides which peers are sent a token.
/// </summary>
internal sealed class JoinToken
{
    private const string Header = "Jobnode-Token";

    /// <summary>Without this header, nodes up to 0.16 would pass the token on to any peer that poses as 0.9.</summary>
    private const string HandshakeHeader = "Jobnode-Handshake";

    private readonly PeerAuthFailures _authFailures;
    private readonly TimeProvider _time;
    private readonly RejectionLog _log;
    private string _first;

    public JoinToken(NodeOptions options, PeerAuthFailures authFailures, TimeProvider time, ILogger<JoinToken> logger)
    {
        _authFailures = authFailures;
        _time = time;
        _log = new RejectionLog(logger, time);
        if (options.JoinTokenFile is { } path)
        {
            Watched = new("join token", [path], () => new TokenFile(path, hasScopes: false), time, logger);
        }

        _first = Watched?.Current.First ?? "";
    }

    /// <summary>Raised when the first token changes. Outbound calls in flight still carry the old one.</summary>
    public event Action? Rotated;

    /// <summary>Null if the cluster has no join token.</summary>
    public WatchedFiles<TokenFile>? Watched { get; }

    public bool IsRequired => Watched is not null;

    /// <summary>The parsed file; requires <see cref="IsRequired"/>. Each change yields a new instance.</summary>
    public TokenFile Tokens
    {
        get
        {
            TokenFile tokens = Watched!.Current;
            string first = tokens.First;
            if (Interlocked.Exchange(ref _first, first) != first)
            {
                Rotated?.Invoke();
            }

            return tokens;
        }
    }

    public static void AddTo(HttpRequestMessage request, string token)
    {
        request.Headers.TryAddWithoutValidation(Header, token);
        request.Headers.TryAddWithoutValidation(HandshakeHeader, "1");
    }

    public bool IsValid(string presented) => Watched is null || Watched.Current.Find(presented) is not null;

    /// <summary>Aborts a connection soon after its token is removed from the file.</summary>
    public ITimer? AbortWhenRevoked(string presented, Action abort) => Watched?.AbortWhenRevoked(presented, abort, _time);

    /// <summary>Cluster port middleware that rejects requests without a valid token.</summary>
    public async Task CheckAsync(HttpContext http, RequestDelegate next)
    {
        string presented = http.Request.Headers[Header].ToString();
        if (!IsValid(presented))
        {
            Reject(http, presented.Length == 0 ? "it sent no" : "it sent a different");
            return;
        }

        await using ITimer? check = AbortWhenRevoked(presented, http.Abort);
        await next(http);
    }

    /// <summary>Handles the server side of the <see cref="TokenProof"/> handshake.</summary>
    /// <param name="http">The handshake request.</param>
    /// <param name="binding">See <see cref="Certificates.Binding"/>.</param>
    public Task ProveAsync(HttpContext http, string binding)
    {
        string nonce = http.Request.Headers[TokenProof.NonceHeader].ToString();
        string presented = http.Request.Headers[TokenProof.Header].ToString();
        string? token = Watched?.Current.All.FirstOrDefault(
            own => TokenProof.Matches(TokenProof.OfClient(own, binding, nonce), presented));
        if (token is not null)
        {
            http.Response.Headers[TokenProof.Header] = TokenProof.OfServer(token, binding, nonce);
        }
        else
        {
            Reject(http, "it sent a different");
        }

        return Task.CompletedTask;
    }

    private void Reject(HttpContext http, string prefix)
    {
        string reason = $"{prefix} join token. Use the same --join-token-file on all nodes.";
        _log.Write(http.Connection.RemoteIpAddress, reason);
        _authFailures.RecordInbound(http.Connection.RemoteIpAddress, reason);
        http.Response.StatusCode = StatusCodes.Status403Forbidden;
    }
}

internal static class TokenFileExtensions
{
    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(2);

    /// <summary>
    /// Aborts a request soon after its token is removed from the file, because peer and client streams can last for days. Dispose
    /// the timer when the request ends.
    /// </summary>
    public static ITimer AbortWhenRevoked(this WatchedFiles<TokenFile> file, string token, Action abort, TimeProvider time) =>
        time.CreateTimer(
            _ =>
            {
                if (file.Current.Find(token) is null)
                {
                    abort();
                }
            },
            state: null,
            CheckInterval,
            CheckInterval);
}
