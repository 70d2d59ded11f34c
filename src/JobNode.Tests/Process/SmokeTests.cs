using System.Diagnostics;
using JobNode.Harness;
using JobNode.Tests.Support;

namespace JobNode.Tests.Processes;

[BinaryTest]
public sealed class SmokeTests
{
    [Fact]
    public async Task The_binary_passes_the_smoke_test_that_GitHub_runs_on_Windows_and_macOS()
    {
        string[] arguments =
            [Repository.PathOf("scripts/smoke.sh"), Needs.Binary(), .. FreePorts.Take(2).Select(port => $"{port}")];
        using Process script = Process.Start(new ProcessStartInfo("bash", ["-c", "bash \"$0\" \"$@\" 2>&1", .. arguments])
        {
            RedirectStandardOutput = true,
        })!;
        string output = await script.StandardOutput.ReadToEndAsync();
        await script.WaitForExitAsync();
        Assert.True(script.ExitCode == 0, output);
    }
}
