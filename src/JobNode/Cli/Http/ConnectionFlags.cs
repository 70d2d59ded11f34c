using System.CommandLine;
using JobNode.Cli.Enrollment;
using JobNode.Cli.Output;
using JobNode.Client.Http;
using JobNode.Client.Platform;
using JobNode.Client.Security.Enrollment;
using JobNode.Client.Settings;
using JobNode.Platform;
using JobNode.Settings;

namespace JobNode.Cli.Http;

/// <summary>Stands in for connection flags that are not given. The functions read files, so they run only if needed.</summary>
internal sealed record ConnectionDefaults(Func<string> FindNode, string? Ca, Func<string?> FindToken);

/// <summary>The flags of every command that connects to a node.</summary>
internal sealed class ConnectionFlags(Verb verb)
{
    private const string TokenVariable = "JOBNODE_TOKEN";

    private static readonly SettingNames Names = new(Node: "--node", Address: "--node", Ca: "--ca");

    private readonly Option<string?> _node = verb.Define(Flags.Value(
        "--node",
        "HOST:PORT",
        $"API address of any node, or several separated by commas (default: from 'jobnode login', or {NodeAddress.Default}). "
        + "With a token, it means HTTPS, unless it is on loopback or begins with http://.",
        (string text, out string? hint) =>
        {
            hint = null;
            return NodeAddress.ParseList(text, "http") is null ? null : text;
        },
        "HOST:PORT or https://HOST:PORT").Alias("-n"));

    private readonly Option<string?> _ca = verb.Define(Flags.Path("--ca", "FILE", "CA certificate for verifying an HTTPS node."));

    private readonly Option<string?> _tokenFile =
        verb.Define(Flags.Path("--token-file", "FILE", $"File with the API token; or set {TokenVariable} to the token."));

    /// <summary>This flag exists only for JOBNODE_TOKEN. It is hidden because all local users can see a command line.</summary>
    private readonly Option<string?> _token = verb.Define(new Option<string?>("--token") { Hidden = true });

    public Option[] All => [_node, _ca, _tokenFile, _token];

    /// <summary>Accepts 'jobnode --node X status' by moving leading connection flags to the end of the flags.</summary>
    public static string[] MoveAfterCommand(string[] words)
    {
        if (words is [("members" or "config" or "tokens" or "invite") and var parent, .. var rest])
        {
            return [parent, .. MoveAfterCommand(rest)];
        }

        int count = 0;
        while (count + 1 < words.Length && words[count].Split('=')[0] is "--node" or "-n" or "--ca" or "--token-file")
        {
            count += words[count].Contains('=') ? 1 : 2;
        }

        int end = count + words.Skip(count).TakeWhile(word => word != "--").Count();
        return [.. words[count..end], .. words[..count], .. words[end..]];
    }

    /// <summary>The flags that a suggested command needs to reach the same cluster, with a leading space.</summary>
    public static string Repeat(ParseResult parsed) => Repeat(parsed, flag => parsed.IsFromVariable(flag));

    /// <summary>This overload also works for a command line that has errors, and was therefore never invoked.</summary>
    public static string Repeat(ParseResult parsed, Func<Option, bool> isFromVariable)
    {
        ConnectionFlags flags = ((Verb)parsed.CommandResult.Command).Connection!;
        return RepeatFlag(flags._node) + RepeatFlag(flags._ca) + RepeatFlag(flags._tokenFile);

        string RepeatFlag(Option<string?> flag)
        {
            if (parsed.GetResult(flag) is not { Tokens: [{ Value: var value }] } || isFromVariable(flag))
            {
                return "";
            }

            string shown = flag == flags._node ? WithoutUsers(value) : value;
            return $" {flag.Name} {Shell.Quote(shown)}";
        }
    }

    /// <summary>Whether the user gave several addresses, which a command about one node must refuse.</summary>
    public static bool HasSeveralNodes(ParseResult parsed) =>
        NodeAddress.Split(ValueOf(parsed, flags => flags._node) ?? "").Length > 1;

    public static bool NamesNode(ParseResult parsed) => ValueOf(parsed, flags => flags._node) is not null;

    /// <summary>Whether the command line itself names the node, and not a variable.</summary>
    public static bool HasNodeFlag(ParseResult parsed) =>
        NamesNode(parsed) && !parsed.IsFromVariable(((Verb)parsed.CommandResult.Command).Connection!._node);

    /// <summary>Connects as the flags say. A saved login supplies what they omit, if it is for the same cluster.</summary>
    public static async Task<ApiClient> ConnectAsync(ParseResult parsed, ConnectionDefaults? defaults = null)
    {
        string? given = ValueOf(parsed, flags => flags._node) ?? defaults?.FindNode();
        string? ca = ValueOf(parsed, flags => flags._ca) ?? defaults?.Ca;
        string list = given ?? parsed.StateFolders.DefaultNode ?? NodeAddress.Default;
        if (NodeAddress.Split(list).Any(node => NodeAddress.WithoutUser(node) != node))
        {
            parsed.WriteNotice("the user and password in the node's address are ignored. To sign in, use --token-file.");
        }

        string? tokenFile = ValueOf(parsed, flags => flags._tokenFile);

        // A pipe or a terminal has no length, and cannot be read twice.
        bool canReread = tokenFile is not (null or "-") && File.Exists(tokenFile) && HasLength(tokenFile);
        string? token = tokenFile is null ? ParseTokenVariable(ValueOf(parsed, flags => flags._token)) : ReadToken(tokenFile);
        token ??= defaults?.FindToken();
        Uri[] nodes = NodeAddress.ParseGiven(list, hasCa: ca is not null, hasToken: token is not null)!;
        if (nodes.Any(node => node.Scheme == Uri.UriSchemeHttps))
        {
            OpenSsl.Require();
        }

        ConnectionSettings settings = SettingsOf(parsed, nodes, ca) with
        {
            Token = token,
            ReadToken = canReread ? () => ReadToken(tokenFile!) : null,
        };
        settings = await LookupOf(parsed, given).ApplyAsync(settings);
        return new ApiClient(new Connection(settings)) { Login = settings.Login };
    }

    /// <summary>Connects with a saved login alone, whatever the flags and variables say.</summary>
    public static ApiClient Connect(ParseResult parsed, SavedLogin login) =>
        new(new Connection(login.ApplyTo(SettingsOf(parsed, [], ca: null), named: null) with { Origin = null }));

    public static LoginLookup LookupOf(ParseResult parsed, string? addresses) =>
        new(parsed.Variables.Find, parsed.StateFolders, parsed.Time, addresses)
        {
            DescribeLoss = file => DescribeLoss(file, parsed.StateFolders),
        };

    private static string DescribeLoss(MachineRecordFile file, StateFolders folders) => file.Node?.Locate() == Presence.Hidden
        ? $"this machine's node has its data in {file.Node.Directory}, which this user may not read. Use sudo, or run "
            + $"'jobnode login' with an invitation from {SavedLogin.InviteCommand}."
        : $"{MachineRecordAdvice.Describe(file, folders)} To forget that node, delete {Shell.Quote(file.FullName)}.";

    private static ConnectionSettings SettingsOf(ParseResult parsed, Uri[] nodes, string? ca) => new()
    {
        Nodes = nodes,
        CaCertificates = ca is null ? null : CertificateFile.Read(ca),
        Names = Names,
        Warn = parsed.WriteNotice,
        Time = parsed.Time,
    };

    /// <summary>A flag may also precede the subcommand, as in 'members --node a remove b'.</summary>
    private static string? ValueOf(ParseResult parsed, Func<ConnectionFlags, Option<string?>> flag) =>
        parsed.CommandResult.Command.Parents.Prepend(parsed.CommandResult.Command)
            .Select(command => command is Verb { Connection: { } flags } ? parsed.GetValue(flag(flags)) : null)
            .FirstOrDefault(value => value is not null);

    private static string WithoutUsers(string nodes) =>
        string.Join(',', NodeAddress.Split(nodes).Select(NodeAddress.WithoutUser));

    private static bool HasLength(string path)
    {
        FileSystemInfo target = File.ResolveLinkTarget(path, returnFinalTarget: true) ?? new FileInfo(path);
        return target is FileInfo { Exists: true, Length: > 0 };
    }

    private static string ReadToken(string file) => new TokenFile(file, hasScopes: false).First;

    private static string? ParseTokenVariable(string? text)
    {
        if (string.IsNullOrEmpty(text))
        {
            return null;
        }

        return TokenText.Parse(text) ?? throw new CliException(
            ExitCode.Usage,
            $"{TokenVariable} is not a token: it may contain only letters, digits and -._~+/=. Copy it again, or use "
            + "--token-file.");
    }
}
