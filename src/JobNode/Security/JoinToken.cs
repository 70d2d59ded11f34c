using System.Collections.Concurrent;
using JobNode.Settings;

namespace JobNode.Security;

/// <summary>
/// The secret shared by the cluster's nodes. A node sends the first token of its file and accepts all of them, so that the
/// secret can be replaced while the cluster is running. <see cref="PeerAuthenticator"/> decides who is sent one.
/// </summary>
internal sealed class JoinToken
{
    private const string Header = "Jobnode-Token";

    /// <summary>Marks the calls of nodes that send a token only after a handshake.</summary>
    private const string HandshakeHeader = "Jobnode-Handshake";

    private readonly PeerAuthFailures _authFailures;
    private readonly TimeProvider _time;
    private readonly RejectionLog _log;
    private readonly WatchedFiles<TokenFile>? _file;

    /// <summary>The tokens that <see cref="LegacyToken"/> may return.</summary>
    private readonly ConcurrentDictionary<string, bool> _legacyTokens = new();
    private string _first;

    public JoinToken(NodeOptions options, PeerAuthFailures authFailures, TimeProvider time, ILogger<JoinToken> logger)
    {
        (_authFailures, _time, _log) = (authFailures, time, new RejectionLog(logger, time));
        _file = options.JoinTokenFile is { } path
            ? new("join token", [path], () => new TokenFile(path, hasScopes: false), time, logger)
            : null;
        _first = _file?.Current.First ?? "";
        _legacyTokens[_first] = true;
    }

    /// <summary>Happens when this node has a new secret. Its calls to the others still have the old one.</summary>
    public event Action? Rotated;

    public bool IsRequired => _file is not null;

    /// <summary>The content of the file, if <see cref="IsRequired"/>. It is a new object after each change.</summary>
    public TokenFile Tokens
    {
        get
        {
            TokenFile tokens = _file!.Current;
            string first = tokens.First;
            if (Interlocked.Exchange(ref _first, first) != first)
            {
                Rotated?.Invoke();
            }

            return tokens;
        }
    }

    /// <summary>The token for nodes up to version 0.9, which cannot prove that they know one; null if there is none. A node
    /// that was shut out may pose as one. So it is the token that this node started with, or one that such a node has
    /// shown.</summary>
    public string? LegacyToken => _file?.Current.All.FirstOrDefault(_legacyTokens.ContainsKey);

    public static void AddTo(HttpRequestMessage request, string token)
    {
        request.Headers.TryAddWithoutValidation(Header, token);
        request.Headers.TryAddWithoutValidation(HandshakeHeader, "1");
    }

    public bool IsValid(string presented) => _file is null || _file.Current.Find(presented) is not null;

    /// <summary>Ends a connection soon after its token was removed from the file.</summary>
    public ITimer? AbortWhenRevoked(string presented, Action abort) => _file?.AbortWhenRevoked(presented, abort, _time);

    /// <summary>Middleware of the cluster port.</summary>
    public async Task CheckAsync(HttpContext http, RequestDelegate next)
    {
        string presented = http.Request.Headers[Header].ToString();
        if (!IsValid(presented))
        {
            Reject(http, presented.Length == 0 ? "it sent no" : "it sent a different");
            return;
        }

        if (IsRequired && !http.Request.Headers.ContainsKey(HandshakeHeader))
        {
            _legacyTokens[presented] = true;
        }

        await using ITimer? check = AbortWhenRevoked(presented, http.Abort);
        await next(http);
    }

    /// <summary>Answers the handshake of <see cref="TokenProof"/>.</summary>
    /// <param name="http">The call.</param>
    /// <param name="binding">See <see cref="Certificates.Binding"/>.</param>
    public Task ProveAsync(HttpContext http, string binding)
    {
        string nonce = http.Request.Headers[TokenProof.NonceHeader].ToString();
        string presented = http.Request.Headers[TokenProof.Header].ToString();
        if (_file?.Current.All.FirstOrDefault(own => TokenProof.Matches(TokenProof.OfClient(own, binding, nonce), presented))
            is { } token)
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
        _authFailures.Record(PeerAuthFailures.NameOf(http.Connection.RemoteIpAddress), reason);
        http.Response.StatusCode = StatusCodes.Status403Forbidden;
    }
}

internal static class TokenFileExtensions
{
    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(2);

    /// <summary>Ends a call soon after its token was removed from the file, because the streams of nodes and clients can last
    /// for days. Dispose of the timer after the call.</summary>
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
