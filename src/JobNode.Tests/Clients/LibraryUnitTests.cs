using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

/// <summary>Runs the tests that are written in the libraries' own languages, and need no node.</summary>
public sealed class LibraryUnitTests
{
    /// <summary>A socket that is left to the garbage collector only prints a warning.</summary>
    [Fact]
    [SystemTest("python3", "openssl")]
    public async Task The_python_tests_pass_and_leak_no_socket()
    {
        string output = await Shell.RunAsync("cd clients/python; python3 -B -m unittest discover tests");

        Assert.Matches("Ran [1-9]", output);
        Assert.DoesNotContain("ResourceWarning: unclosed", output);
    }

    [Fact]
    [SystemTest("node", "openssl")]
    public async Task The_javascript_tests_pass() =>
        Assert.Matches("pass [1-9]", await Shell.RunAsync("node --test clients/javascript/tests/*.test.mjs"));
}
