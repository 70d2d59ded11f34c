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
        Subprocess script = await Subprocess.TryAsync("bash", arguments);
        Assert.True(script.Code == 0, script.Output + script.Errors);
    }
}
