using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Tests.Support;

namespace JobNode.Tests.Enrollment;

public sealed class RenewalTests
{
    private const string Hosts = "a.example bücher.example 10.0.0.1 fd00::1";

    private static readonly DateTimeOffset Founded = new(2030, 1, 1, 0, 0, 0, TimeSpan.Zero);

    [Theory]
    [InlineData(1000, 29, Hosts, false)]
    [InlineData(1000, 30, Hosts, true)]
    [InlineData(1000, -400, Hosts, false)] // This clock is slow, so a new one would look expired to others.
    [InlineData(1000, -800, Hosts, true)]
    [InlineData(3600, 40, Hosts, false)] // It already ends with its CA.
    [InlineData(0, 0, "FD00:0::1 10.0.0.1 bücher.example A.example", false)]
    [InlineData(0, 0, "a.example bücher.example", false)]
    [InlineData(0, 0, $"{Hosts} 10.0.0.2", true)]
    [InlineData(0, 0, $"{Hosts} b.example", true)]
    [InlineData(0, 0, "a.example 10.0.0.1 fd00::1", true)]
    public void A_certificate_is_renewed_after_a_third_of_its_time_or_for_other_names(int day, int age, string hosts, bool isDue)
    {
        using ECDsa key = Authority.CreateKey();
        using X509Certificate2 ca = Authority.Create(key, Founded, Authority.DefaultDays);
        using X509Certificate2 certificate = Issue(ca, key, Founded.AddDays(day));

        Assert.Equal(isDue, NodeIdentity.NeedsRenewal(certificate, ca, hosts.Split(' '), Founded.AddDays(day + age)));
    }

    [Fact]
    public void An_old_cluster_keeps_no_certificate_beyond_Apples_limit()
    {
        DateTimeOffset now = Founded.AddDays(3000);
        using ECDsa key = Authority.CreateKey();
        using X509Certificate2 ca = Authority.Create(key, Founded, Authority.DefaultDays);
        using X509Certificate2 old = Authority.Issue(ca, "CN=a", key, ["a"], Founded, now + NodeIdentity.Lifetime);
        using X509Certificate2 renewed = Issue(ca, key, now);

        Assert.True(NodeIdentity.NeedsRenewal(old, ca, ["a"], now));
        Assert.InRange((renewed.NotAfter - renewed.NotBefore).TotalDays, 90, 824);
    }

    [Fact]
    [SystemTest]
    public async Task A_voter_keeps_its_certificate_through_a_restart_and_renews_it_without_a_leader()
    {
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 2);
        X509Certificate2 first = cluster.CertificateOf(0);
        await cluster.Nodes.StopAsync(1);
        await cluster.Nodes.StopAsync(0);

        await cluster.ServeAsync(0);

        Assert.Contains("may have valid certificates too", (await cluster.RunOnAsync(0, "members")).Errors);
        Assert.Equal(first, cluster.CertificateOf(0));
        cluster.Nodes.Clock.Skip(TimeSpan.FromDays(100));
        await cluster.Nodes.SkipUntilAsync(
            () => Task.FromResult(cluster.CertificateOf(0).NotAfter > first.NotAfter.AddDays(99)), () => "it has renewed");
    }

    private static X509Certificate2 Issue(X509Certificate2 ca, ECDsa key, DateTimeOffset now) =>
        X509Certificate2.CreateFromPem(NodeIdentity.Create(isComputeOnly: false).Issue(ca, key, Hosts.Split(' '), now));
}
