using System.Text.RegularExpressions;
using JobNode.Tests.Support;

namespace JobNode.Tests.Deploy;

/// <summary>Tests <c>.ci/run</c> with stand-ins for its phases.</summary>
[SystemTest]
public sealed partial class CiTests
{
    /// <summary>Each stand-in fails if its name is in $BROKEN, and a suite reports a failed test if it is in $FAILING.</summary>
    private const string Script = """
        folder=$(mktemp -d)
        trap 'rm -r "$folder"' EXIT
        install -D .ci/run "$folder/My Projects/.ci/run"
        install -D /dev/stdin "$folder/bin/make" <<'END'
        #!/bin/bash
        [[ $1 != "$BROKEN" ]] || exit 2
        [[ $1 = test || $1 = test-system ]] || exit 0
        echo "ran $1 ${FILTER:-}"
        echo "log of $1" >artifacts/test.log
        [[ $1 != "$FAILING" ]] || { printf '  Failed A.B\n8 passed, 2 failed, 1 skipped\n'; exit 2; }
        echo '10 passed, 0 failed, 1 skipped'
        END
        ln -s make "$folder/bin/dotnet"
        install -D /dev/stdin "$folder/My Projects/scripts/newcomer.sh" <<<'FILTER= make test'
        PATH=$folder/bin:$PATH bash "$folder/My Projects/.ci/run" $PART
        """;

    [Theory]
    [InlineData("", "lint, native build, quick suite, system suite, tools, total", "ran test-system \n", 20)]
    [InlineData("quick", "lint, quick suite, total", "ran test \n", 10)]
    [InlineData("binary", "compile, native build, system suite, tools, total", "ran test-system Binary=Published\n", 10)]
    [InlineData("system", "compile, system suite, tools, total", "ran test-system Suite=System&Binary!=Published\n", 10)]
    public async Task Each_part_runs_its_phases_and_prints_their_times(string part, string phases, string ran, int passed)
    {
        Shell run = await RunAsync(part);

        Assert.True(run.Code == 0, run.Output);
        Assert.Equal(phases, string.Join(", ", Times().Matches(run.Output).Select(time => time.Value).Distinct().Order()));
        Assert.Contains(ran, run.Output);
        Assert.EndsWith($"\n{passed} passed, 0 failed, {passed / 10} skipped\n", run.Output);
    }

    [Theory]
    [InlineData("", "test-tools", "0 passed, 1 failed, 0 skipped")]
    [InlineData("", "lint", "0 passed, 1 failed, 0 skipped")]
    [InlineData("", "publish", "10 passed, 1 failed, 1 skipped")]
    [InlineData("", "test", "10 passed, 1 failed, 1 skipped")]
    [InlineData("", "test-system", "10 passed, 1 failed, 1 skipped")]
    [InlineData("system", "build", "0 passed, 1 failed, 0 skipped")]
    public async Task A_phase_that_breaks_counts_as_a_failure(string part, string broken, string summary)
    {
        Shell run = await RunAsync(part, broken: broken);

        Assert.Equal(1, run.Code);
        Assert.Contains(" s, failed\n", run.Output);
        Assert.EndsWith($"\n{summary}\n", run.Output);
    }

    [Theory]
    [InlineData("test")]
    [InlineData("test-system")]
    public async Task Both_suites_run_although_one_fails_and_its_failed_tests_are_named_last(string failing)
    {
        Shell run = await RunAsync(failing: failing);

        Assert.Equal(1, run.Code);
        Assert.EndsWith("\n  Failed A.B\n18 passed, 2 failed, 2 skipped\n", run.Output);
    }

    [Fact]
    public async Task An_unknown_part_is_refused()
    {
        Shell run = await RunAsync("slow");

        Assert.Equal(2, run.Code);
        Assert.Contains("'slow' is not one of quick, binary and system", run.Output);
    }

    private static Task<Shell> RunAsync(string part = "", string broken = "none", string failing = "none") =>
        Shell.TryAsync(Script, ("PART", part), ("BROKEN", broken), ("FAILING", failing));

    [GeneratedRegex(@"(?<=^ci: )[a-z ]*[a-z](?= +\d+ s)", RegexOptions.Multiline)]
    private static partial Regex Times();
}
