using JobNode.Client.Settings;

namespace JobNode.Tests.Settings;

public sealed class HostPortTests
{
    [Theory]
    [InlineData("a", "a:5001")]
    [InlineData(" A.Example.org:7001\r", "a.example.org:7001")]
    [InlineData("http://a:7001/", "a:7001")]
    [InlineData("https://a/", "a:5001")]
    [InlineData("::1", "[::1]:5001")]
    [InlineData("2001:DB8::1", "[2001:db8::1]:5001")]
    [InlineData("2001:db8:0:0:0:0:0:1:7001", "[2001:db8::1]:7001")]
    [InlineData("[2001:db8::1]:7001", "[2001:db8::1]:7001")]
    [InlineData("http://[::1]:7001", "[::1]:7001")]
    [InlineData("[fd00::1:2345]", "[fd00::1:2345]:5001")]
    [InlineData("[10.0.0.1]", "10.0.0.1:5001")]
    [InlineData("[10.0.0.1]:7001", "10.0.0.1:7001")]
    [InlineData("127.1", "127.0.0.1:5001")]
    [InlineData("0", "0.0.0.0:5001")]
    [InlineData("3.example.org", "3.example.org:5001")]
    public void An_address_is_parsed_in_every_unambiguous_form(string text, string expected)
    {
        Assert.True(HostPort.TryParse(text, 5001, out HostPort endpoint, out string? hint), hint);
        Assert.Equal(expected, endpoint.ToString());
    }

    [Theory]
    [InlineData("2001:db8::1:7001", "could mean [2001:db8::1:7001]:5001 or [2001:db8::1]:7001")]
    [InlineData("http://a:7001/queue", "has a path, so write a:7001")]
    [InlineData("5001", null)]
    [InlineData("010.0.0.1", null)]
    [InlineData("[010.0.0.1]", null)]
    [InlineData("[a]", null)]
    [InlineData("a:b:c", null)]
    [InlineData("a:", null)]
    [InlineData("a:70000", null)]
    [InlineData("a b", null)]
    [InlineData("ftp://a", null)]
    [InlineData("", null)]
    public void An_invalid_or_ambiguous_address_is_rejected(string text, string? expected) =>
        AssertRejected(text, 5001, expected);

    [Theory]
    [InlineData("a", "has no port, so write a:5000")]
    [InlineData(":5000", "write *:5000 for every interface, or 127.0.0.1:5000")]
    [InlineData("https://0.0.0.0:5000", "depends on the certificates, so write 0.0.0.0:5000")]
    public void A_listen_address_needs_a_host_and_a_port(string text, string expected) => AssertRejected(text, null, expected);

    private static void AssertRejected(string text, int? defaultPort, string? expected)
    {
        Assert.False(HostPort.TryParse(text, defaultPort, out _, out string? hint));
        Assert.Equal(expected is null, hint is null);
        Assert.Contains(expected ?? "", hint ?? "", StringComparison.Ordinal);
    }
}
