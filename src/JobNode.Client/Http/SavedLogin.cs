using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using JobNode.Client.Platform;
using JobNode.Client.Settings;

namespace JobNode.Client.Http;

/// <summary>
/// A folder with the addresses of a cluster, its CA and a token, which stand in for the flags or options that name them.
/// <c>jobnode login</c> saves one for a user, and an enrolled node has one in its data directory.
/// </summary>
/// <param name="Root">The folder.</param>
/// <param name="IsOfUser">Whether <c>jobnode login</c> has saved it.</param>
internal sealed record SavedLogin(string Root, bool IsOfUser)
{
    public const string NodeFolder = "credentials";
    public const string NodesFile = "nodes";
    public const string CaFile = "ca.pem";
    public const string TokenFile = "token";

    /// <summary>In a node's login: its certificate and key.</summary>
    public const string CertificateFile = "node.pem";

    /// <summary>In a user's login: the addresses that the cluster does not know as its own, such as public ones.</summary>
    public const string ViaFile = "via";

    /// <summary>In a user's login from 0.28 on: the token's name and scopes.</summary>
    public const string ClientFile = "client";

    /// <summary>The command with which an operator invites a client.</summary>
    public const string InviteCommand = "'jobnode invite client NAME --scopes SCOPE,SCOPE'";

    /// <summary>The variables that <see cref="OfUser"/> reads.</summary>
    public static readonly string[] HomeVariables = ["XDG_CONFIG_HOME", "APPDATA", "HOME"];

    /// <summary>False also if this user may not read it.</summary>
    public bool Exists => File.Exists(Path.Combine(Root, NodesFile));

    public string CaPath => Path.Combine(Root, CaFile);

    /// <summary>A sentence for errors, since the user may have forgotten where the address came from.</summary>
    public string Origin => IsOfUser
        ? $"This is the cluster at {ReadNodes()[0]}, from 'jobnode login'; 'jobnode logout' forgets it."
        : $"This is the node whose data is in {Path.GetDirectoryName(Path.GetFullPath(Root))}.";

    /// <summary>A sentence for when no node answers, or null. A node keeps its own login up to date.</summary>
    public string? UnreachableAdvice => IsOfUser
        ? $"If all its addresses have changed, run 'jobnode login' with an invitation from {InviteCommand}."
        : null;

    /// <returns>The place of the user's login, whether or not there is one; null if the user has no home.</returns>
    public static SavedLogin? OfUser(Func<string, string?> readVariable)
    {
        string? home = readVariable("HOME") is { } path ? Path.Combine(path, ".config") : null;
        string? configuration = readVariable("XDG_CONFIG_HOME") ?? readVariable("APPDATA") ?? home;
        return configuration is null ? null : new SavedLogin(Path.Combine(configuration, "jobnode", "login"), IsOfUser: true);
    }

    public static SavedLogin OfNode(string dataDirectory) => new(Path.Combine(dataDirectory, NodeFolder), IsOfUser: false);

    /// <exception cref="IOException">The file is unusable.</exception>
    public string[] ReadNodes()
    {
        string path = Path.Combine(Root, NodesFile);
        string text = File.ReadAllText(path);
        return NodeAddress.ParseList(text, "https") is { } nodes && Array.TrueForAll(nodes, node => node.Scheme == "https")
            ? NodeAddress.Split(text)
            : throw new IOException($"{path} is not a list of HTTPS addresses. Run 'jobnode login' again, or 'jobnode logout'.");
    }

    /// <summary>Read it once. After a login to another cluster, a running program must not send the new token to the old one.
    /// </summary>
    /// <exception cref="IOException">The file is unusable.</exception>
    public string ReadToken()
    {
        string path = Path.Combine(Root, TokenFile);
        return TokenText.Parse(File.ReadAllText(path))
            ?? throw new IOException($"{path} has no token. Run 'jobnode login' again, or 'jobnode logout'.");
    }

    /// <exception cref="IOException">The file is unusable.</exception>
    public X509Certificate2Collection ReadCa()
    {
        OpenSsl.Require();
        return NodeTrust.ReadCertificates(CaPath);
    }

    /// <summary>The CA's fingerprint. Clients trust every certificate in the file, so an added one makes it another cluster's.
    /// </summary>
    public string ReadCluster() =>
        string.Join(',', ReadCa().Select(ca => string.Concat(SHA256.HashData(ca.RawData).Select(b => $"{b:x2}"))));

    /// <summary>The subject of a node's own certificate, which outlasts a renewal.</summary>
    public string ReadSubject() => NodeTrust.ReadCertificates(Path.Combine(Root, CertificateFile))[0].Subject;

    /// <summary>Supplies the CA, and the token unless the settings have one.</summary>
    /// <param name="settings">What the user has set.</param>
    /// <param name="named">The addresses that the user has named, or null.</param>
    /// <exception cref="IOException">A file is unusable.</exception>
    public ConnectionSettings ApplyTo(ConnectionSettings settings, Uri[]? named)
    {
        SavedNodes? saved = IsOfUser ? new SavedNodes(this) : null;
        return settings with
        {
            Nodes = named ?? saved?.Current ?? NodeAddress.OverHttps(ReadNodes()),
            CaCertificates = ReadCa(),
            Token = settings.Token ?? ReadToken(),
            Login = this,
            SavedNodes = saved,
            UsesSavedNodes = IsOfUser && named is null,
            Origin = Origin,
        };
    }
}
