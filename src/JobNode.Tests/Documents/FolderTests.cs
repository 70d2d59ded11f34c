using System.Text.RegularExpressions;
using JobNode.Tests.Support;

namespace JobNode.Tests.Documents;

public sealed partial class FolderTests
{
    /// <summary>The order in ARCHITECTURE.md. A folder may only depend on those before it.</summary>
    private static readonly string[] Folders =
    [
        "Protocol", "Jobs", "Platform", "Hashing", "Settings", "Runtime", "Storage", "Security", "Transport", "Raft",
        "Forwarding", "Membership", "Health", "Scheduler", "Runner", "Api", "Cli", "Hosting",
    ];

    private static readonly string Root = Repository.PathOf("src/JobNode");

    [Fact]
    public void Folders_depend_only_on_earlier_ones() => Assert.Equal(
        "",
        string.Join('\n', Folders.SelectMany((folder, i) => FilesIn(folder).SelectMany(file => Usings().Matches(Read(file))
            .Where(use => Array.IndexOf(Folders, use.Groups["folder"].Value) > i)
            .Select(use => $"{file} uses {use.Groups["folder"].Value}")))));

    [Fact]
    public void ARCHITECTURE_has_a_row_for_every_folder()
    {
        Assert.Equal(
            Folders.Order(),
            Directory.GetDirectories(Root).Select(Path.GetFileName).Except(["bin", "obj", "Properties"]).Order());
        Assert.Equal(
            Folders,
            File.ReadLines(Repository.PathOf("ARCHITECTURE.md")).Where(line => line.StartsWith("| `", StringComparison.Ordinal))
                .Select(line => line.Split('`')[1]).Intersect(Folders));
    }

    /// <summary>The files in Storage only implement, read or encode DotNext's log entries.</summary>
    [Fact]
    public void DotNext_is_used_from_one_folder() => Assert.Equal(
        ["Storage/JournalEntry.cs", "Storage/Legacy/LegacyLog.cs", "Storage/SnapshotFile.cs", "Storage/VoterConfiguration.cs"],
        Folders.SelectMany(FilesIn)
            .Where(file => !file.StartsWith("Raft/DotNext/", StringComparison.Ordinal))
            .Where(file => Read(file).Contains("using DotNext.Net"))
            .Order(StringComparer.Ordinal));

    [Fact]
    public void Only_Platform_knows_which_system_it_runs_on() => Assert.Equal(
        "",
        string.Join('\n', Folders.Except(["Platform"]).SelectMany(FilesIn)
            .SelectMany(file => SystemSpecific().Matches(Read(file)).Select(use => $"{file}: {use}"))));

    [Fact]
    public void Legacy_files_say_which_versions_need_them()
    {
        string[] files = [.. Folders.SelectMany(FilesIn).Where(file => file.Contains("/Legacy/"))];

        Assert.NotEmpty(files);
        Assert.All(files, file => Assert.Matches(@"^// Needed for .*\b0\.\d", Read(file)));
    }

    private static IEnumerable<string> FilesIn(string folder) =>
        Directory.GetFiles(Path.Combine(Root, folder), "*.cs", SearchOption.AllDirectories)
            .Select(path => Path.GetRelativePath(Root, path));

    private static string Read(string file) => File.ReadAllText(Path.Combine(Root, file));

    [GeneratedRegex("""
        OperatingSystem\.Is | JobNode\.Platform\. | Import\("(?!jobnode-) | UnixFileMode | RawSocketOption | File\.Move\(
        | \(\$?"/(proc|sys|dev|etc|bin)/
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture)]
    private static partial Regex SystemSpecific();

    [GeneratedRegex(@"^using JobNode\.(?<folder>\w+)[\w.]*;", RegexOptions.Multiline)]
    private static partial Regex Usings();
}
