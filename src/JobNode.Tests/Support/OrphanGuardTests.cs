namespace JobNode.Tests.Support;

public sealed class OrphanGuardTests
{
    [Fact]
    public async Task A_hung_test_process_does_not_outlive_its_parent()
    {
        // The subshell is the parent. 'cat' ends only once the test process has exited too.
        string errors = await Shell.RunAsync($"""
            output=$(mktemp)
            trap 'rm "$output"' EXIT
            (
                dotnet '{typeof(OrphanGuard).Assembly.Location}' --debug >"$output" &
                until [ -s "$output" ]; do sleep 0.1; done
            ) 2>&1 | cat
            """);

        Assert.Contains("their parent process has exited", errors);
    }
}
