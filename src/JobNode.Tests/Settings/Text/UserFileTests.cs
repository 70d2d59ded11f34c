using System.Security.Cryptography;
using JobNode.Tests.Support;

namespace JobNode.Tests.Settings.Text;

public sealed class UserFileTests : IDisposable
{
    private readonly TempPath _directory = TempPath.CreateDirectory();

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData("verify FILE --iterations 1 --result SUM", "Right: ")]
    [InlineData("verify FILE --step 5", "no digests found")]
    [InlineData("restore FILE --data-dir FILE.data", "cannot be restored")]
    public async Task A_file_that_another_program_has_locked_is_read(string command, string expected)
    {
        string path = $"{_directory}/file";
        await File.WriteAllTextAsync(path, "locked");

        // Takes an exclusive flock, which belongs to the open file and so excludes this process too.
        await using var locked = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.None);
        Assert.Throws<IOException>(() => File.OpenRead(path));

        CliRun run = await CliRun.OfAsync(
            command.Replace("SUM", Convert.ToHexStringLower(SHA512.HashData("locked"u8)), StringComparison.Ordinal)
                .Replace("FILE", path, StringComparison.Ordinal));
        Assert.Contains(expected, run.Output + run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("", "is a directory: specify a file in it")]
    [InlineData("/missing", "does not exist: check the path")]
    [InlineData("/loop", "cannot be read: Too many levels of symbolic links")]
    public async Task A_file_that_cannot_be_opened_is_named_with_the_reason(string name, string reason)
    {
        File.CreateSymbolicLink($"{_directory}/loop", "loop");
        CliRun run = await CliRun.OfAsync($"verify {_directory}{name} --iterations 1 --result {new string('0', 64)}");
        Assert.Equal((2, $"jobnode: {_directory}{name} {reason}\n"), (run.Code, run.Errors));
    }
}
