using JobNode.Hashing.Gpus;
using JobNode.Tests.Cluster;
using JobNode.Tests.Security;
using JobNode.Tests.Support;

namespace JobNode.Tests.Documents;

/// <summary>Checks <c>docs/reference.md</c> against the program. <c>make reference</c> rewrites the page.</summary>
[Collection(OneNode.Metrics)]
public sealed class ReferenceTests
{
    private static readonly string PagePath = Repository.PathOf("docs/reference.md");

    [Fact]
    public void A_quoted_command_becomes_one_code_span_with_its_flags() => Assert.Equal(
        "`jobnode status --verbose` shows it; see `--json`.",
        ReferencePage.Prose("'jobnode status --verbose' shows it; see --json."));

    [Fact]
    public async Task The_reference_matches_the_program()
    {
        // The certificate and the GPU give their metrics a sample, and with it their labels.
        using var certificates = new CertificateFolder();
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with
        {
            ApiTls = certificates.Make("a"),
            ApiAlsoPlain = true,
            Gpus = GpuChoice.Of(0),
            StartGpuDriver = _ => null,
        });
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);

        var page = new ReferencePage();
        ReferenceCommands.Write(page);
        await ReferenceMetrics.WriteAsync(page, cluster);
        await ReferenceRoutes.WriteAsync(page, cluster);
        if (Environment.GetEnvironmentVariable("REFERENCE") == "write")
        {
            await File.WriteAllTextAsync(PagePath, page.ToString());
        }

        string saved = await File.ReadAllTextAsync(PagePath);
        Assert.True(
            saved == page.ToString(),
            "docs/reference.md is out of date: run 'make reference'. New or changed lines:\n"
            + string.Join('\n', page.ToString().Split('\n').Except(saved.Split('\n'))));
    }
}
