using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;

namespace JobNode.Settings;

/// <summary>
/// A file of bearer tokens, one per line: <c>TOKEN [SCOPE,SCOPE] [name]</c>. In a file with scopes, the line <c>* SCOPE,SCOPE</c>
/// grants scopes to anonymous callers.
/// </summary>
internal sealed partial class TokenFile
{
    private const string Anonymous = "*";

    private static readonly string[] KnownScopes = ["enqueue", "pull", "priority", "admin"];

    private readonly List<Token> _tokens = [];
    private readonly Token? _anonymous;

    /// <exception cref="IOException">The file is invalid. The message names the line but never includes a token.</exception>
    public TokenFile(string path, bool hasScopes)
    {
        string[] lines = TextFile.Read(path).ReplaceLineEndings("\n").Split('\n');
        for (int i = 0; i < lines.Length; i++)
        {
            string text = InputParser.Unwrap(lines[i]);
            if (text.Length == 0 || text[0] == '#')
            {
                continue;
            }

            Match line = LineRegex().Match(text);
            string token = line.Groups["token"].Value;
            if (token == Anonymous && !hasScopes)
            {
                // Clients may read the server's token file, and need a real token from it.
                continue;
            }

            if (token != Anonymous && (token.Length is < 16 or > 256 || !IsToken(token)))
            {
                throw new IOException(
                    $"{path}, line {i + 1}: a token must have 16 to 256 letters, digits or -._~+/=; create one with: "
                    + "openssl rand -hex 32");
            }

            string[] scopes = hasScopes
                ? line.Groups["scopes"].Value.ToLowerInvariant().Split(
                    [',', ';'], StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
                : KnownScopes;
            if (scopes.Length == 0 || scopes.Except(KnownScopes).Any())
            {
                throw new IOException(
                    $"{path}, line {i + 1}: expected TOKEN SCOPE[,SCOPE] [name]; the scopes are enqueue, pull, priority and "
                    + "admin");
            }

            if (token == Anonymous)
            {
                _anonymous = !scopes.Contains("admin") ? new Token([], scopes, "everybody", "everybody") : throw new IOException(
                    $"{path}, line {i + 1}: callers without a token cannot have the scope admin; give it to a token");
                continue;
            }

            string name = string.Join(
                ' ', line.Groups["name"].Value.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries));
            _tokens.Add(name.Length > 0
                ? new Token(Encoding.ASCII.GetBytes(token), scopes, name, name)
                : new Token(Encoding.ASCII.GetBytes(token), scopes, token, $"the token in line {i + 1}"));
        }

        if (_tokens.Count == 0)
        {
            throw new IOException($"{path} contains no tokens; create one with: openssl rand -hex 32");
        }
    }

    public string First => Encoding.ASCII.GetString(_tokens[0].Secret);

    public IEnumerable<string> All => _tokens.Select(token => Encoding.ASCII.GetString(token.Secret));

    /// <summary>
    /// Parses a standalone token, or returns null if it is not a valid bearer token. The length is not limited, because a proxy's
    /// token may be longer than ours.
    /// </summary>
    public static string? ParseToken(string text)
    {
        string token = LineRegex().Match(InputParser.Unwrap(text)).Groups["token"].Value;
        return IsToken(token) ? token : null;
    }

    /// <summary>Looks up a token, or returns null if it is unknown. An empty string denotes an anonymous caller.</summary>
    public Token? Find(string presented)
    {
        if (presented.Length == 0)
        {
            return _anonymous;
        }

        byte[] secret = Encoding.UTF8.GetBytes(presented);
        Token? found = null;
        // Compare against every token, to avoid a timing side channel.
        foreach (Token token in _tokens)
        {
            found = CryptographicOperations.FixedTimeEquals(token.Secret, secret) ? token : found;
        }

        return found;
    }

    // The b64token character set of RFC 6750, section 2.1.
    private static bool IsToken(string text) => text.Length > 0
        && text.All(static c => char.IsAsciiLetterOrDigit(c) || "-._~+/=".Contains(c, StringComparison.Ordinal));

    // Commas between scopes may be surrounded by spaces. The name starts at the first word that is not joined by a comma.
    [GeneratedRegex(
        """
        ^(?:(?:authorization:\s*)?bearer\s+)?["']?(?<token>[^\s"']+)["']?(?!\S)
        (?:\s+(?<scopes>(?>\w+(?:\s*[,;]\s*\w+)*))(?!\S))?(?<name>.*)$
        """,
        RegexOptions.ExplicitCapture | RegexOptions.IgnoreCase | RegexOptions.IgnorePatternWhitespace,
        InputParser.RegexTimeoutMs)]
    private static partial Regex LineRegex();

    /// <summary>One entry of the file. An unnamed token uses its secret as Name, so logs must use LogName instead.</summary>
    public sealed record Token(byte[] Secret, string[] Scopes, string Name, string LogName)
    {
        public bool HasScope(string scope) => Scopes.Contains(scope) || Scopes.Contains("admin");
    }
}
