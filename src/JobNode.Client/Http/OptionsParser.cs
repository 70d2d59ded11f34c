using JobNode.Client.Platform;
using JobNode.Client.Runtime;
using JobNode.Client.Settings;

namespace JobNode.Client.Http;

/// <summary>Turns the library's options, and the variables that fill their gaps, into the settings of a connection.</summary>
/// <param name="readVariable">Returns an environment variable, or null.</param>
/// <param name="folders">Where the nodes of this machine are.</param>
internal sealed class OptionsParser(Func<string, string?> readVariable, StateFolders folders)
{
    /// <exception cref="ArgumentException">An option or variable is invalid.</exception>
    /// <exception cref="IOException">The file of the token or the CA is unusable.</exception>
    public ConnectionSettings Parse(JobNodeClientOptions options)
    {
        if (options is { Token: not null, TokenFile: not null })
        {
            throw new ArgumentException("Set either Token or TokenFile, not both.", nameof(options));
        }

        if (options is { HttpClient: not null, CaFile: not null })
        {
            throw new ArgumentException(
                "CaFile has no effect on your own HttpClient: trust the CA in its handler.", nameof(options));
        }

        string? caFile = options.CaFile ?? Find("JOBNODE_CA");
        string? tokenFile = options.Token is null ? options.TokenFile ?? Find("JOBNODE_TOKEN_FILE") : null;
        string? given = options.Nodes ?? options.HttpClient?.BaseAddress?.AbsoluteUri ?? Find("JOBNODE_NODE");
        string? token = tokenFile is null ? ParseToken(options.Token ?? Find("JOBNODE_TOKEN")) : ReadToken(tokenFile);
        var settings = new ConnectionSettings
        {
            Nodes = ParseNodes(given ?? folders.DefaultNode ?? NodeAddress.Default, caFile is not null, token is not null),
            Token = token,
            ReadToken = tokenFile is null ? null : () => ReadToken(tokenFile),
            CaCertificates = caFile is null || options.HttpClient is not null ? null : NodeTrust.ReadCertificates(caFile),
            HttpClient = options.HttpClient,
            Names = SettingNames.OfLibrary,
            Warn = new Warnings(options).Write,
            Time = options.TimeProvider,
        };

        // A constructor cannot await, or advance a fake clock. The lookup waits only if it must ask who is at an address.
        var lookup = new LoginLookup(Find, folders, TimeProvider.System, given) { UsesSavedToken = options.Token is null };
        return lookup.ApplyAsync(settings).GetAwaiter().GetResult();
    }

    private static Uri[] ParseNodes(string nodes, bool hasCa, bool hasToken)
    {
        // This comes first, because the other error would quote the password.
        if (nodes.Contains('@', StringComparison.Ordinal))
        {
            throw new ArgumentException(
                "A node's address cannot have a user or password: remove them, and set a token.", nameof(nodes));
        }

        return NodeAddress.ParseGiven(nodes, hasCa, hasToken) ?? throw new ArgumentException(
            $"'{nodes}' is not a node's address. Write HOST:PORT or https://HOST:PORT, and separate several with commas.",
            nameof(nodes));
    }

    private static string? ParseToken(string? token)
    {
        if (string.IsNullOrWhiteSpace(token))
        {
            return null;
        }

        return TokenText.Parse(token) ?? throw new ArgumentException(
            "A token may contain only letters, digits and -._~+/=. Copy it again.", nameof(token));
    }

    /// <summary>Reads the first token of a file, which may be a node's token file with comments and anonymous scopes.</summary>
    private static string ReadToken(string path)
    {
        string? line = File.ReadLines(path).Select(PastedText.Unwrap).FirstOrDefault(text => text is [not ('#' or '*'), ..]);
        return TokenText.Parse(line ?? "") ?? throw new IOException(
            $"{path} does not begin with a token, which has only letters, digits and -._~+/=.");
    }

    /// <summary>An empty variable counts as unset.</summary>
    private string? Find(string name)
    {
        string value = PastedText.Unwrap(readVariable(name) ?? "");
        return value.Length > 0 ? value : null;
    }
}
