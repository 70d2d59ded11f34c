using System.Text;
using System.Text.RegularExpressions;
using JobNode.Client.Settings;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Settings.Text;

namespace JobNode.Settings;

/// <summary>
/// A file of bearer tokens, one per line: <c>TOKEN [SCOPE,SCOPE] [name]</c>. In a file with scopes, the line <c>* SCOPE,SCOPE</c>
/// grants scopes to anonymous callers.
/// </summary>
internal sealed class TokenFile
{
    public const int MinTokenLength = 16;

    private const string Anonymous = "*";

    private static readonly string[] KnownScopes = ["enqueue", "pull", "priority", "own", "admin"];

    /// <summary>The tokens are in file order, keyed by the secret's hash, so that the time of a lookup reveals nothing.</summary>
    private readonly OrderedDictionary<Digest512, Token> _tokens = [];
    private readonly Token? _anonymous;

    /// <exception cref="IOException">The file is invalid. The message names the line but never includes a token.</exception>
    public TokenFile(string path, bool hasScopes)
    {
        string name = Path.GetFileName(path);
        if (name.All(char.IsAsciiHexDigit) && name.Length >= MinTokenLength && !Path.Exists(path))
        {
            throw new IOException("the token file does not exist, and its name looks like a token: name a file that holds it");
        }

        string[] lines = TextFile.Read(path, FileLimit.Tokens).ReplaceLineEndings("\n").Split('\n');
        for (int i = 0; i < lines.Length; i++)
        {
            string text = PastedText.Unwrap(lines[i]);
            if (text.Length == 0 || text[0] == '#')
            {
                continue;
            }

            Match line = TokenText.LineRegex().Match(text);
            if (line.Groups["token"].Value == Anonymous && !hasScopes)
            {
                // Clients may read the server's token file, and need a real token from it.
                continue;
            }

            string location = $"{path}, line {i + 1}";
            if (hasScopes && text.Contains('\uFFFD', StringComparison.Ordinal))
            {
                // The name identifies a client, so a misread one would lose its jobs, or share them with another.
                throw new IOException($"{location}: a character is not valid UTF-8; correct it, and save the file as UTF-8");
            }

            Token entry = Parse(line, hasScopes, location);
            if (hasScopes)
            {
                WarnOfMistakes(entry, location);
                entry = MergeWithEarlier(entry, location);
            }

            if (entry.IsAnonymous)
            {
                _anonymous = entry;
            }
            else
            {
                _tokens[Hash(entry.Secret)] = entry;
            }
        }

        if (_tokens.Count == 0)
        {
            throw new IOException($"{path} contains no tokens; create one with: openssl rand -hex 32");
        }
    }

    /// <summary>Lines that are valid, but probably not what was meant.</summary>
    public List<string> Warnings { get; } = [];

    public string First => _tokens.GetAt(0).Value.Secret;

    public IEnumerable<Token> Tokens => _tokens.Values;

    /// <summary>The tokens, and the line for anonymous callers if there is one.</summary>
    public IEnumerable<Token> Entries => _anonymous is null ? Tokens : Tokens.Append(_anonymous);

    public IEnumerable<string> All => _tokens.Values.Select(token => token.Secret);

    /// <summary>Looks up a token, or returns null if it is unknown. An empty string denotes an anonymous caller.</summary>
    public Token? Find(string presented) => presented.Length == 0 ? _anonymous : _tokens.GetValueOrDefault(Hash(presented));

    /// <returns>Null unless the text is a list of known scopes.</returns>
    public static string[]? TryParseScopes(string text)
    {
        string[] scopes =
            text.ToLowerInvariant().Split([',', ';'], StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        return scopes.Length == 0 || scopes.Except(KnownScopes).Any() ? null : scopes;
    }

    private static Digest512 Hash(string secret) => HashFunction.Sha512.Hash(Encoding.UTF8.GetBytes(secret));

    /// <exception cref="IOException">The line is invalid. The message starts with <paramref name="location"/>.</exception>
    private static Token Parse(Match line, bool hasScopes, string location)
    {
        string token = line.Groups["token"].Value;
        bool isAnonymous = token == Anonymous;
        bool isWellFormed = token.Length is >= MinTokenLength and <= 256 && TokenText.IsToken(token);
        if (!isAnonymous && !isWellFormed)
        {
            string advice = Ascii.IsValid(token)
                ? "create one with: openssl rand -hex 32"
                : "this one is not ASCII, so correct it, and save the file as UTF-8";
            throw new IOException($"{location}: a token must have 16 to 256 letters, digits or -._~+/=; {advice}");
        }

        string[] scopes = hasScopes ? ParseScopes(line.Groups["scopes"].Value, location) : KnownScopes;
        if (isAnonymous && scopes.Contains("admin"))
        {
            throw new IOException($"{location}: callers without a token cannot have the scope admin; give it to a token");
        }

        string[] words = line.Groups["name"].Value.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries);
        return new Token(isAnonymous ? "" : token, scopes, string.Join(' ', words));
    }

    private static string[] ParseScopes(string text, string location) => TryParseScopes(text) ?? throw new IOException(
        $"{location}: expected TOKEN SCOPE[,SCOPE] [name]; the scopes are enqueue, pull, priority, own and admin");

    private void WarnOfMistakes(Token entry, string location)
    {
        string first = entry.Label.Split(' ', ',')[0].ToLowerInvariant();
        bool isInEffect = first == "own" ? entry.IsConfined : entry.HasScope(first);
        if (KnownScopes.Contains(first) && !isInEffect)
        {
            Warnings.Add($"{location}: \"{first}\" is read as part of the client's name. If it is a scope, join the scopes with "
                + $"commas: {string.Join(',', entry.Scopes)},{first}");
        }

        if (entry.Scopes.Contains("own") && !entry.IsConfined)
        {
            Warnings.Add($"{location}: the scope own has no effect together with admin; remove one of them");
        }
    }

    /// <summary>Merges the entry with an earlier line for the same token, if there is one, and warns of that.</summary>
    private Token MergeWithEarlier(Token entry, string location)
    {
        if (Find(entry.Secret) is not { } earlier)
        {
            return entry;
        }

        Warnings.Add($"{location}: an earlier line has the same token, so it gets the scopes of both; merge the lines");
        string label = entry.Label.Length > 0 ? entry.Label : earlier.Label;
        return new Token(entry.Secret, [.. earlier.Scopes.Union(entry.Scopes)], label);
    }

    /// <summary>One entry of the file.</summary>
    /// <param name="Secret">The token itself; empty for anonymous callers.</param>
    /// <param name="Scopes">Its scopes, in lowercase.</param>
    /// <param name="Label">The name on its line; may be empty.</param>
    public sealed record Token(string Secret, string[] Scopes, string Label)
    {
        /// <summary>The client's name. Without a label it derives from the secret, so all nodes agree on it.</summary>
        public string Name { get; } = Label.Length > 0 ? Label : $"token-{Hash(Secret).ToString()[..12]}";

        /// <summary>Whether it is from the cluster's config, and not from a file.</summary>
        public bool IsStored { get; init; }

        public bool IsAnonymous => Secret.Length == 0;

        public bool IsConfined => Scopes.Contains("own") && !Scopes.Contains("admin");

        public bool HasScope(string scope) => Scopes.Contains(scope) || Scopes.Contains("admin");
    }
}
