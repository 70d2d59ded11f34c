using System.CommandLine;
using System.Security.Cryptography.X509Certificates;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client.Http;
using JobNode.Client.Settings;
using JobNode.Platform;
using JobNode.Settings;
using JobNode.Transport;

namespace JobNode.Cli.Operations;

/// <summary>This machine's node, as the variables of <c>jobnode serve</c> describe it.</summary>
internal sealed record LocalNode(
    string DataDirectory,
    HostPort Listen,
    HostPort? Advertise,
    string? ApiCertificate,
    string? ClusterCa,
    string? ApiTokenFile,
    long MinFreeDiskBytes)
{
    private const string Loopback = "127.0.0.1";

    /// <summary>Connects as the flags say. The node's login, or else its settings, supply what they omit.</summary>
    public Task<ApiClient> ConnectAsync(ParseResult parsed)
    {
        if (Directory.Exists(SavedLogin.OfNode(DataDirectory).Root))
        {
            return ConnectionFlags.ConnectAsync(parsed);
        }

        // An empty JOBNODE_CA selects the system's CAs, for an API certificate that is not from the cluster's CA.
        string? ca = ApiCertificate is null || parsed.Variables.IsSet("JOBNODE_CA") ? null : ClusterCa;
        return ConnectionFlags.ConnectAsync(parsed, new ConnectionDefaults(FindAddress, ca, FindAdminToken));
    }

    public bool SharesDiskWith(string directory) =>
        FileSystem.Current.Stat(DataDirectory) is { Type: FileType.Directory } data
        && data.Device == FileSystem.Current.Stat(directory).Device;

    private string FindAddress()
    {
        if (ApiCertificate is null)
        {
            return $"http://{(Listen.IsWildcard ? Listen with { Host = Loopback } : Listen)}";
        }

        return $"https://{(Listen.IsWildcard ? Listen with { Host = FindCertifiedHost(ApiCertificate) } : Listen)}";
    }

    /// <summary>A certificate names the address that other machines use, and rarely loopback.</summary>
    private string FindCertifiedHost(string certificateFile)
    {
        string[] own = [.. LocalAddress.List(), Loopback];
        string[] hosts = Advertise is { } advertised ? [advertised.Host, .. own] : own;
        X509Certificate2Collection chain = CertificateFile.Read(certificateFile);
        return Array.Find(hosts, host => chain.Any(certificate => certificate.MatchesHostname(host))) ?? hosts[0];
    }

    private string? FindAdminToken() => ApiTokenFile is null
        ? null
        : new TokenFile(ApiTokenFile, hasScopes: true).Tokens.FirstOrDefault(token => token.HasScope("admin"))?.Secret;
}
