using System.CommandLine;
using JobNode.Cli;
using JobNode.Settings;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Operations;

public sealed class ServeVerbTests
{
    [Fact]
    public async Task The_defaults_in_the_help_are_the_real_ones()
    {
        Command serve = CommandTree.Build((_, _) => Task.FromResult(0)).Subcommands.Single(
            verb => verb.Name == "serve");
        (string Flag, string Default)[] named =
        [
            .. serve.Options
                .Select(flag => (flag.Name, Parts: (flag.Description ?? "").Split("(default ")))
                .Where(flag => flag.Parts.Length == 2)
                .Select(flag => (flag.Name, flag.Parts[1].Split(' ', ')')[0].TrimEnd(':', ';', ','))),
        ];
        Assert.InRange(named.Length, 10, 100);
        NodeOptions defaults = await ServedAsync("serve");
        foreach ((string flag, string text) in named)
        {
            Assert.Equal(defaults with { KeepsLongJobs = flag != "--retention" }, await ServedAsync($"serve {flag} {text}"));
        }
    }

    [Fact]
    public async Task Zero_means_no_limit()
    {
        NodeOptions options = await ServedAsync("serve --max-body 0 --max-memory 0");
        Assert.Equal((long.MaxValue, long.MaxValue), (options.MaxBodyBytes, options.MaxMemoryBytes));
    }

    [Fact]
    public async Task Flags_reach_the_node()
    {
        NodeOptions options = await ServedAsync(
            "serve --threads 0 --zone a --replace-after 30s --retention 7d --max-body 10MiB --verify 25% "
            + "--bootstrap-expect 3 --log-format json --api-cert c.pem --api-key k.pem --api-http "
            + "--max-iterations 100");
        Assert.Equal(0, options.Threads);
        Assert.Equal("a", options.Zone);
        Assert.Equal(TimeSpan.FromSeconds(30), options.ReplaceAfter);
        Assert.Equal(TimeSpan.FromDays(7), options.Retention);
        Assert.Equal(10 << 20, options.MaxBodyBytes);
        Assert.Equal(0.25, options.VerifyShare);
        Assert.Equal(3, options.BootstrapExpect);
        Assert.Equal(100UL, options.MaxIterations);
        Assert.True(options.LogJson);
        Assert.Equal(new TlsFiles(null, Path.GetFullPath("c.pem"), Path.GetFullPath("k.pem")), options.ApiTls);
        Assert.True(options.ApiAlsoPlain);
    }

    [Theory]
    [InlineData("--cluster-listen 10.0.0.1:5001", "--cluster-ca")]
    [InlineData("--cluster-listen [::]:5001 --join-token-file t", "--cluster-ca")]
    [InlineData("--listen *:5000", "--api-token-file")]
    [InlineData("--listen 10.0.0.1:5000 --api-cert a --api-key b", "--api-token-file")]
    [InlineData("--cluster-listen 10.0.0.1:5001 --api-token-file t --insecure", "--join-token-file")]
    [InlineData("--retention NaN", "'NaN' for --retention")]
    [InlineData("--cluster-key k", "add --cluster-ca and --cluster-cert")]
    [InlineData("--peers a,b", "jobnode serve --peers a,b --insecure")]
    [InlineData("--peers a:b:c", "'a:b:c' for --peers")]
    [InlineData("--peers a,*:5001", "'*:5001' for --peers")]
    [InlineData("--advertise 0.0.0.0:5001", "is not an address")]
    [InlineData("--compute-only", "--peers")]
    [InlineData("--compute-only --peers 127.0.0.1 --threads 0", "nothing to do")]
    [InlineData("--listen 127.0.0.1:5001", "have the same port")]
    [InlineData("--replace-after 1s", "30s or 2m")]
    [InlineData("--verify 3", "0.1%")]
    [InlineData("--isa sse", "avx2")]
    public async Task Dangerous_or_useless_settings_are_rejected(string flags, string hint)
    {
        CliRun run = await CliRun.OfAsync($"serve {flags}");
        Assert.Equal(2, run.Code);
        Assert.Contains(hint, run.Errors, StringComparison.Ordinal);
        Assert.Null(run.Served);
    }

    [Theory]
    [InlineData("--cluster-listen 10.0.0.1:5001 --cluster-ca c --cluster-cert a --cluster-key k")]
    [InlineData("--listen 10.0.0.1:5000 --api-token-file t")]
    [InlineData("--listen 10.0.0.1:5000 --cluster-listen 10.0.0.1:5001 --insecure")]
    public async Task Certificates_tokens_or_insecure_allow_public_ports(string flags) =>
        Assert.NotNull(await ServedAsync($"serve {flags}"));

    private static async Task<NodeOptions> ServedAsync(string line)
    {
        CliRun run = await CliRun.OfAsync(line);
        Assert.True(run.Served is not null, $"{line}: {run.Errors}");
        return run.Served with { Peers = [], AllowedHosts = [], GivenSettings = [] };
    }
}
