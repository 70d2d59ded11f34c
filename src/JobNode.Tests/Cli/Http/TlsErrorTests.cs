using System.Security.Cryptography.X509Certificates;
using JobNode.Settings;
using JobNode.Tests.Security;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;

namespace JobNode.Tests.Cli.Http;

public sealed class TlsErrorTests
{
    [Theory]
    [InlineData(-9, 9, "https://127.0.0.1:PORT", "test CA, which this machine does not trust. If that is your cluster's CA, add")]
    [InlineData(-9, 9, "127.0.0.1:PORT --ca OTHER", "is not the CA in --ca")]
    [InlineData(-9, 9, "localhost:PORT --ca OWN", "is for 127.0.0.1, not for localhost. Use such a name in --node")]
    [InlineData(-9, -1, "127.0.0.1:PORT --ca OWN", "its certificate expired on")]
    [InlineData(1, 9, "127.0.0.1:PORT --ca OWN", "its certificate is not valid before")]
    [InlineData(-9, 9, "127.0.0.1:PORT", "use --node https://127.0.0.1:")]
    [InlineData(null, 9, "127.0.0.1:PORT --ca OWN", "use --node http://127.0.0.1:")]
    public async Task A_failed_connection_says_what_to_do(int? startsInDays, int endsInDays, string node, string advice)
    {
        using var own = new CertificateFolder();
        using var other = new CertificateFolder("other CA");
        TlsFiles files = own.Make("a", endsInDays, startsInDays: startsInDays ?? 0);
        using var certificate = X509Certificate2.CreateFromPemFile(files.Certificate, files.Key);
        await using WebApplication server = await LocalServer.StartAsync(
            _ => { }, listen: startsInDays is null ? null : port => port.UseHttps(certificate));

        CliRun run = await CliRun.OfAsync($"status --node {node}"
            .Replace("PORT", $"{new Uri(server.Urls.Single()).Port}")
            .Replace("OTHER", other.PathOf("ca.pem"))
            .Replace("OWN", own.PathOf("ca.pem")));

        Assert.Equal(3, run.Code);
        Assert.Contains(advice, run.Errors, StringComparison.Ordinal);
    }
}
