// Needed for nodes of versions up to 0.9, which send their join token without a handshake.
using System.Collections.Concurrent;
using System.Net;
using JobNode.Settings;

namespace JobNode.Security.Legacy;

/// <summary>
/// The join tokens that may be sent to a node which cannot prove that it knows one. A revoked node could pose as such a node, so
/// these are only the token that this node started with, and those that such a node has presented.
/// </summary>
internal sealed class LegacyTokens(string first)
{
    /// <summary>Marks requests from nodes that send their token only after a handshake.</summary>
    public const string HandshakeHeader = "Jobnode-Handshake";

    private const string CannotProve = "it runs version 0.9 or older, which cannot prove that it has the new join token. "
        + "Upgrade it. If it is known to have the token, restarting the nodes that reject it also helps.";

    private readonly ConcurrentDictionary<string, bool> _tokens = new() { [first] = true };

    /// <summary>Remembers the valid token of a request, if such a node sent it.</summary>
    public void Observe(HttpRequest request, string presented)
    {
        if (!request.Headers.ContainsKey(HandshakeHeader))
        {
            _tokens[presented] = true;
        }
    }

    /// <summary>Returns a peer's token, or why there is none; null unless it answered the handshake as such a node.</summary>
    /// <remarks>Their cluster port responds 400 to <see cref="TokenProof.Path"/> before it checks for a token.</remarks>
    public (string Token, string? Rejection)? Choose(HttpResponseMessage handshake, TokenFile valid) =>
        handshake.StatusCode != HttpStatusCode.BadRequest ? null
        : valid.All.FirstOrDefault(_tokens.ContainsKey) is { } token ? (token, null)
        : ("", CannotProve);
}
