using JobNode.Protocol;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Tests.Support;
using Microsoft.Extensions.Logging.Testing;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Security;

public sealed class CredentialStatusTests : IDisposable
{
    private const string Tokens = "the-first-token-of-two enqueue,pull shop\nthe-second-token-of-two admin";

    private readonly CertificateFolder _folder = new();
    private readonly FakeTimeProvider _time = new(DateTimeOffset.UtcNow);
    private readonly NodeOptions _options;
    private readonly CredentialStatus _status;

    public CredentialStatusTests()
    {
        _options = new NodeOptions
        {
            DataDirectory = "",
            ClusterTls = _folder.Make("node"),
            ApiTls = _folder.Make("api") with { Ca = null },
            ApiTokenFile = _folder.PathOf("api-tokens"),
            JoinTokenFile = _folder.PathOf("join-token"),
        };
        File.WriteAllText(_options.ApiTokenFile, Tokens);
        File.WriteAllText(_options.JoinTokenFile, "the-first-join-token\nthe-second-join-token");
        _status = Open(_options);
    }

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("api-tokens", "API tokens")]
    [InlineData("join-token", "join token")]
    [InlineData("ca.pem", "cluster certificate")]
    [InlineData("node.pem", "cluster certificate")]
    [InlineData("node-key.pem", "cluster certificate")]
    [InlineData("api.pem", "API certificate")]
    [InlineData("api-key.pem", "API certificate")]
    public void A_file_that_cannot_be_reloaded_is_a_warning_until_it_is_mended(string name, string subject)
    {
        string path = _folder.PathOf(name);
        string good = File.ReadAllText(path);
        SettingValue[] inUse = [.. _status.Values];

        File.WriteAllText(path, "half a fi");
        Assert.Empty(WarningsAfter(seconds: 1));
        Assert.Empty(WarningsAfter(seconds: 2));
        Assert.StartsWith($"Cannot reload the {subject}: {path}", Assert.Single(WarningsAfter(seconds: 3)));

        File.Delete(path);
        Assert.Contains(name, Assert.Single(WarningsAfter(seconds: 3600)));
        Assert.Equal(inUse, _status.Values);

        File.WriteAllText(path, good);
        Assert.Empty(WarningsAfter(seconds: 1));
    }

    [Fact]
    public void A_link_that_is_switched_back_to_the_file_in_use_ends_the_warning()
    {
        string link = _folder.PathOf("link");
        File.CreateSymbolicLink(link, _options.ApiTokenFile!);
        CredentialStatus status = Open(_options with { ApiTokenFile = link });
        File.Delete(link);
        WarningsAfter(seconds: 1, status);
        Assert.Single(WarningsAfter(seconds: 5, status));

        File.CreateSymbolicLink(link, _options.ApiTokenFile!);
        Assert.Empty(WarningsAfter(seconds: 1, status));
    }

    [Theory]
    [InlineData("api-tokens", "# reordered\nthe-second-token-of-two admin\nthe-first-token-of-two  PULL,enqueue  shop", "")]
    [InlineData("api-tokens", "the-second-token-of-two admin", "api-token-file")]
    [InlineData("api-tokens", "another-token-of-two enqueue,pull shop\nthe-second-token-of-two admin", "api-token-file")]
    [InlineData("api-tokens", "the-first-token-of-two enqueue shop\nthe-second-token-of-two admin", "api-token-file")]
    [InlineData("api-tokens", "the-first-token-of-two enqueue,pull bar\nthe-second-token-of-two admin", "api-token-file")]
    [InlineData("api-tokens", $"{Tokens}\n* pull", "api-token-file")]
    [InlineData("join-token", "the-second-join-token\nthe-first-join-token", "")]
    [InlineData("join-token", "the-first-join-token", "join-token-file")]
    public void A_fingerprint_changes_only_with_who_may_do_what(string name, string text, string changed)
    {
        SettingValue[] before = [.. _status.Values];
        File.WriteAllText(_folder.PathOf(name), text);
        _time.Advance(TimeSpan.FromSeconds(1));
        Assert.Equal(changed, string.Join(' ', _status.Values.Except(before).Select(value => value.Flag)));
    }

    [Fact]
    public void Another_trusted_CA_is_a_difference_but_another_node_certificate_is_none()
    {
        Assert.Equal(_status.Values, Open(_options with { ClusterTls = _folder.Make("b", isBelowIntermediate: true) }).Values);

        using var other = new CertificateFolder("another CA");
        File.AppendAllText(_folder.PathOf("ca.pem"), $"\n{File.ReadAllText(other.PathOf("ca.pem"))}");
        _time.Advance(TimeSpan.FromSeconds(1));
        Assert.Equal("2 CAs", _status.Values.Single(value => value.Flag == "cluster-ca").Text);
    }

    [Fact]
    public void A_node_without_credentials_reports_that() => Assert.Equal(
        ["no file", "no file", "no file"], Open(new NodeOptions { DataDirectory = "" }).Values.Select(value => value.Text));

    private string[] WarningsAfter(int seconds, CredentialStatus? status = null)
    {
        _time.Advance(TimeSpan.FromSeconds(seconds));
        return [.. (status ?? _status).Warnings];
    }

    private CredentialStatus Open(NodeOptions options)
    {
        var log = new FakeLogCollector();
        var failures = new PeerAuthFailures(_time);
        return new CredentialStatus(
            new ApiTokenFile(options, _time, log.For<ApiTokenFile>()),
            new JoinToken(options, failures, _time, log.For<JoinToken>()),
            new Certificates(options, failures, _time, log.For<Certificates>()));
    }
}
