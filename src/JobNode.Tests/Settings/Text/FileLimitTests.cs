using System.Reflection;
using JobNode.Settings.Text;
using JobNode.Tests.Support;

namespace JobNode.Tests.Settings.Text;

public sealed class FileLimitTests : IDisposable
{
    private static readonly string[] CheckedFolders = ["Cli", "Settings", "Security"];
    private static readonly string[] UnlimitedReads = ["File.ReadAll", "File.ReadLines", ".ReadToEnd", "PemFile(", "FromFile("];

    private readonly TempPath _directory = TempPath.CreateDirectory();

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData("unlock FILE", 1, "a lock has at most 8 MiB")]
    [InlineData("lock FILE --for 1s", 2, "a secret to lock has at most 4 KiB")]
    [InlineData("lock SMALL --for 1s --progress-file FILE", 1, "a file of saved progress has at most 64 MiB")]
    [InlineData("verify SMALL --iterations 5 --proof-file FILE", 2, "a proof has at most 16 MiB")]
    [InlineData("verify FILE --step 5", 2, "a list of digests has at most 16 MiB")]
    [InlineData("status --token-file FILE", 1, "a token file has at most 16 MiB")]
    [InlineData("status --ca FILE", 1, "a certificate or key file has at most 4 MiB")]
    public async Task A_huge_or_endless_file_is_rejected_with_what_was_expected(string command, int code, string expected)
    {
        Needs.Unix();
        await File.WriteAllTextAsync($"{_directory}/small", "x");
        await using (FileStream sparse = File.Create($"{_directory}/huge"))
        {
            sparse.SetLength(3L << 30);
        }

        // A progress file must be in a writable directory.
        File.CreateSymbolicLink($"{_directory}/endless", "/dev/zero");
        foreach (string file in (string[])[$"{_directory}/huge", $"{_directory}/endless"])
        {
            CliRun run = await CliRun.OfAsync(command.Replace("FILE", file, StringComparison.Ordinal)
                .Replace("SMALL", $"{_directory}/small", StringComparison.Ordinal));
            Assert.Contains($"{file} is too large: {expected}. ", run.Errors, StringComparison.Ordinal);
            Assert.Equal(code, run.Code);
        }
    }

    [Fact]
    public void A_file_may_have_exactly_its_limit()
    {
        byte[] bytes = new byte[FileLimit.Secret.MaxBytes];
        new Random(1).NextBytes(bytes);
        File.WriteAllBytes($"{_directory}/file", bytes);
        Assert.Equal(bytes, TextFile.ReadBytes($"{_directory}/file", FileLimit.Secret));
    }

    [Fact]
    public void A_file_of_known_length_is_held_in_memory_once()
    {
        const int Length = 3_000_000;
        File.WriteAllBytes($"{_directory}/file", new byte[Length]);
        long before = GC.GetAllocatedBytesForCurrentThread();

        Assert.Equal(Length, TextFile.ReadBytes($"{_directory}/file", FileLimit.Sums).Length);
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, Length, Length * 3 / 2);
    }

    [Fact]
    [BinaryTest]
    public async Task A_list_that_does_not_fit_into_memory_is_reported_as_that()
    {
        await using (FileStream sparse = File.Create($"{_directory}/sums"))
        {
            sparse.SetLength(500 << 20);
        }

        string output = await Shell.RunAsync(
            $"DOTNET_GCHeapHardLimit=8000000 '{Needs.Binary()}' verify --check '{_directory}/sums' -i 1 2>&1 || echo $?");

        Assert.Matches(@"out of memory.*\n1\n$", output);
    }

    [Fact]
    public void The_manual_states_every_limit()
    {
        string manual = File.ReadAllText(Repository.PathOf("docs/guarantees.md"));
        Assert.All(
            typeof(FileLimit).GetProperties(BindingFlags.Public | BindingFlags.Static)
                .Select(kind => (FileLimit)kind.GetValue(null)!),
            limit => Assert.Contains($"| {limit.Noun} | {limit.Size} |", manual, StringComparison.Ordinal));
    }

    /// <summary><see cref="TextFile"/> enforces the limits, and reads to the end only what it already holds in memory.</summary>
    [Fact]
    public void No_command_reads_a_whole_file_without_a_limit() => Assert.DoesNotContain(
        CheckedFolders.SelectMany(
            folder => Directory.GetFiles(Repository.PathOf($"src/JobNode/{folder}"), "*.cs", SearchOption.AllDirectories)),
        file => Path.GetFileName(file) != "TextFile.cs" && UnlimitedReads.Any(File.ReadAllText(file).Contains));
}
