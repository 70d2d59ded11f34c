using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Operations;

public sealed class CertsVerbTests : IDisposable
{
    private readonly TempPath _directory = TempPath.CreateDirectory();

    [Fact]
    public async Task Certificates_are_signed_by_the_ca_and_never_overwritten_by_default()
    {
        Needs.Unix();
        Assert.Contains("jobnode certs init", (await RunAsync("node a", 1)).Errors, StringComparison.Ordinal);
        await RunAsync("init", 0);
        Assert.Contains("lock out", (await RunAsync("init", 1)).Errors, StringComparison.Ordinal);
        await RunAsync("node a --address http://10.0.0.1:5000/ --address a.example.org", 0);
        using X509Certificate2 first = Read("a");
        Assert.True(first.MatchesHostname("a.example.org") && first.MatchesHostname("10.0.0.1"));
        using var chain = new X509Chain();
        chain.ChainPolicy.TrustMode = X509ChainTrustMode.CustomRootTrust;
        chain.ChainPolicy.RevocationMode = X509RevocationMode.NoCheck;
        chain.ChainPolicy.CustomTrustStore.Add(Read("ca"));
        Assert.True(chain.Build(first));

        await RunAsync("node a", 1);
        await RunAsync("node a --replace", 0);
        using X509Certificate2 second = Read("a");
        Assert.NotEqual(first.SerialNumber, second.SerialNumber);
        Assert.Equal(
            UnixFileMode.UserRead | UnixFileMode.UserWrite,
            File.GetUnixFileMode(Path.Combine(_directory.FullName, "a-key.pem")));
    }

    [Theory]
    [InlineData("")]
    [InlineData("/new")]
    public async Task The_directory_and_its_parent_need_not_be_readable(string below)
    {
        Needs.FilePermissions();
        UnixFileMode mode = File.GetUnixFileMode(_directory.FullName);
        File.SetUnixFileMode(_directory.FullName, mode & ~UnixFileMode.UserRead);

        CliRun run = await CliRun.OfAsync($"certs init --dir {_directory}{below}");

        File.SetUnixFileMode(_directory.FullName, mode);
        Assert.Equal((0, 2), (run.Code, Directory.GetFiles($"{_directory}{below}").Length));
    }

    [Theory]
    [InlineData("", true)]
    [InlineData("--days 825", true)]
    [InlineData("--days 826", false)]
    public async Task A_certificate_is_within_the_825_days_of_Apple_or_comes_with_a_warning(string days, bool isWithin)
    {
        await RunAsync("init", 0);
        CliRun run = await RunAsync($"node a {days}".Trim(), 0);

        using X509Certificate2 certificate = Read("a");
        TimeSpan lifetime = certificate.NotAfter.ToUniversalTime() - certificate.NotBefore.ToUniversalTime();
        Assert.Equal(isWithin, lifetime < TimeSpan.FromDays(825));
        Assert.Equal(isWithin, !run.Errors.Contains("Apple"));
    }

    [Fact]
    public async Task With_a_ca_that_has_expired_the_error_says_what_to_do()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=old", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, critical: true));
        DateTimeOffset now = DateTimeOffset.UtcNow;
        using X509Certificate2 old = request.CreateSelfSigned(now.AddDays(-2), now.AddDays(-1));
        await File.WriteAllTextAsync(Path.Combine(_directory.FullName, "ca.pem"), old.ExportCertificatePem());
        await File.WriteAllTextAsync(Path.Combine(_directory.FullName, "ca-key.pem"), key.ExportPkcs8PrivateKeyPem());
        Assert.Contains("expired on", (await RunAsync("node a", 1)).Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("../a")]
    [InlineData("ca")]
    [InlineData("a --address b/c")]
    public async Task A_name_must_be_a_valid_host_name(string name) => await RunAsync($"node {name}", 2);

    public void Dispose() => _directory.Dispose();

    private X509Certificate2 Read(string name) =>
        X509Certificate2.CreateFromPemFile(
            Path.Combine(_directory.FullName, $"{name}.pem"), Path.Combine(_directory.FullName, $"{name}-key.pem"));

    private async Task<CliRun> RunAsync(string line, int code)
    {
        CliRun run = await CliRun.OfAsync($"certs {line} --dir {_directory.FullName}");
        Assert.True(run.Code == code, $"{line}: {run.Code} {run.Errors}");
        return run;
    }
}
