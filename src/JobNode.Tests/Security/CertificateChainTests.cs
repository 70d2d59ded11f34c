using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Tests.Support;
using Microsoft.Extensions.Logging.Testing;

namespace JobNode.Tests.Security;

/// <summary>A certificate is written as its name and the days until it expires. "root" signs "issuing", which signs "node".
/// </summary>
public sealed class CertificateChainTests : IDisposable
{
    private readonly TempPath _folder = TempPath.CreateDirectory();
    private readonly DateTimeOffset _now = DateTimeOffset.UtcNow;
    private readonly Dictionary<string, ECDsa> _keys =
        "root issuing node other".Split(' ').ToDictionary(name => name, _ => ECDsa.Create(ECCurve.NamedCurves.nistP256));

    public void Dispose()
    {
        Array.ForEach([.. _keys.Values], key => key.Dispose());
        _folder.Dispose();
    }

    [Theory]
    [InlineData("node:335 issuing:400", "root:900", 335, "")]
    [InlineData("node:335 issuing:3", "root:900", 3, "The issuing CA CN=issuing in chain.pem expires in 3 days")]
    [InlineData("node:335", "root:900 issuing:3", 3, "The issuing CA CN=issuing in ca.pem expires in 3 days")]
    [InlineData("node:335 issuing:400", "root:3", 3, "The cluster's CA in ca.pem expires in 3 days")]
    [InlineData("node:335 issuing:400 root:900", "root:3", 3, "The cluster's CA in ca.pem expires in 3 days")]
    [InlineData("node:3 issuing:20", "root:900", 3, "The certificate chain.pem expires in 3 days")]
    [InlineData("node:335 issuing:400", "other:3 root:900", 335, "")]
    [InlineData("node:335 issuing:400", "root:3 root:900", 335, "")]
    [InlineData("node:335 issuing:400", "root:900 root:3", 335, "")]
    [InlineData("node:335 issuing:3", null, 3, "The issuing CA CN=issuing in chain.pem expires in 3 days")]
    [InlineData("node:335 issuing:-1", null, -1, "The issuing CA CN=issuing in chain.pem expired on ")]
    [InlineData("node:335 issuing:400 root:3", null, 3, "The issuing CA CN=root in chain.pem expires in 3 days")]
    [InlineData("other:3 node:335 issuing:400", null, 335, "")]
    [InlineData("node:335", null, 335, "")]
    public void A_certificate_ends_with_the_first_of_its_chain(string chain, string? authorities, int days, string start)
    {
        string? ca = authorities is null ? null : Write("ca.pem", authorities);
        var files = new TlsFiles(ca, Write("chain.pem", chain), Path.Combine(_folder, "key.pem"));
        File.WriteAllText(files.Key, _keys["node"].ExportPkcs8PrivateKeyPem());
        var options = new NodeOptions { DataDirectory = "" };
        options = ca is null ? options with { ApiTls = files } : options with { ClusterTls = files };

        var certificates = new Certificates(
            options, new PeerAuthFailures(TimeProvider.System), TimeProvider.System, new FakeLogger<Certificates>());

        DateTime end = (certificates.ClusterExpiry ?? certificates.ApiExpiry)!.Value;
        Assert.Equal(days, Math.Round((end - _now.UtcDateTime).TotalDays));
        string warning = string.Concat(certificates.Warnings).Replace($"{_folder}{Path.DirectorySeparatorChar}", "");
        Assert.StartsWith(start, warning);
        Assert.Equal(start.Length == 0, warning.Length == 0);
    }

    private string Write(string file, string certificates)
    {
        string path = Path.Combine(_folder, file);
        File.WriteAllLines(path, certificates.Split(' ').Select(Issue));
        return path;
    }

    private string Issue(string nameAndDays)
    {
        string[] parts = nameAndDays.Split(':');
        string name = parts[0];
        string issuer = name switch { "node" => "issuing", "issuing" => "root", _ => name };
        var request = new CertificateRequest($"CN={name}", _keys[name], HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(name != "node", false, 0, true));
        using X509Certificate2 certificate = request.Create(
            new X500DistinguishedName($"CN={issuer}"),
            X509SignatureGenerator.CreateForECDsa(_keys[issuer]),
            _now.AddDays(-365),
            _now.AddDays(int.Parse(parts[1], null)),
            RandomNumberGenerator.GetBytes(8));
        return certificate.ExportCertificatePem();
    }
}
