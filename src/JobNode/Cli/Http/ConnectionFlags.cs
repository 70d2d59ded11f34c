using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Platform;
using JobNode.Settings;

namespace JobNode.Cli.Http;

/// <summary>The flags of every command that connects to a node.</summary>
internal sealed class ConnectionFlags(Verb verb)
{
    private const string TokenVariable = "JOBNODE_TOKEN";

    private readonly Option<string?> _node = verb.Define(Flags.Value(
        "--node",
        "HOST:PORT",
        "API address of any node (default 127.0.0.1:5000).",
        (string text, out string? hint) =>
        {
            hint = null;
            return NodeAddress.Parse(text, "http") is null ? null : text;
        },
        "HOST:PORT or https://HOST:PORT").Alias("-n"));

    private readonly Option<string?> _ca = verb.Define(Flags.Path("--ca", "FILE", "CA certificate for verifying an HTTPS node."));

    private readonly Option<string?> _tokenFile =
        verb.Define(Flags.Path("--token-file", "FILE", $"File with the API token; or set {TokenVariable} to the token."));

    /// <summary>Exists only for JOBNODE_TOKEN. Hidden because command lines are visible to all local users.</summary>
    private readonly Option<string?> _token = verb.Define(new Option<string?>("--token") { Hidden = true });

    /// <summary>The flags that a suggested command needs to reach the same cluster, with a leading space.</summary>
    public static string Repeat(ParseResult parsed)
    {
        ConnectionFlags flags = ((Verb)parsed.CommandResult.Command).Connection!;
        return string.Concat(new[] { flags._node, flags._ca, flags._tokenFile }.Select(flag =>
            parsed.GetValue(flag) is { } value && !parsed.IsFromVariable(flag)
                ? $" {flag.Name} {Shell.Quote(NodeAddress.WithoutUser(value))}"
                : ""));
    }

    public static ApiClient Connect(ParseResult parsed)
    {
        string? ca = ValueOf(flags => flags._ca);
        string node = ValueOf(flags => flags._node) ?? "127.0.0.1:5000";
        Uri address = NodeAddress.Parse(node, ca is null ? "http" : "https")!;
        if (NodeAddress.WithoutUser(node) != node)
        {
            parsed.WriteNotice("the user and password in the node's address are ignored. To sign in, use --token-file.");
        }

        if (address.Scheme == Uri.UriSchemeHttps)
        {
            Crypto.RequireTls();
        }

        string? token = ValueOf(flags => flags._tokenFile) is { } file
            ? new TokenFile(file, hasScopes: false).First
            : ValueOf(flags => flags._token) is { Length: > 0 } text
            ? TokenFile.ParseToken(text) ?? throw new CliException(
                ExitCode.Usage,
                $"{TokenVariable} is not a token: it may contain only letters, digits and -._~+/=. Copy it again, or use "
                + "--token-file.")
            : null;
        return new ApiClient(address, token, ca is null ? null : CertificateFile.Read(ca), parsed.WriteNotice, parsed.Time);

        // A flag may also precede the subcommand, as in 'members --node a remove b'.
        string? ValueOf(Func<ConnectionFlags, Option<string?>> flag) =>
            parsed.CommandResult.Command.Parents.Prepend(parsed.CommandResult.Command)
                .Select(command => command is Verb { Connection: { } flags } ? parsed.GetValue(flag(flags)) : null)
                .FirstOrDefault(value => value is not null);
    }
}
