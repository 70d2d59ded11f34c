using System.Text;
using JobNode.Platform;
using JobNode.Platform.Windows;
using JobNode.Tests.Support;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Tests.Platform;

/// <summary>What the product expects of every system. These tests check the one that they run on.</summary>
public sealed class FileSystemTests : IDisposable
{
    private static readonly FileSystem Files = FileSystem.Current;

    private readonly TempPath _root = TempPath.CreateDirectory(path => path.Replace('\\', '/'));

    public void Dispose() => _root.Dispose();

    [Fact]
    public void A_file_that_is_replaced_has_another_status_even_with_the_same_size_and_time()
    {
        File.SetLastWriteTimeUtc(Create("a", "one"), DateTime.UnixEpoch);
        File.SetLastWriteTimeUtc(Create("b", "two"), DateTime.UnixEpoch);
        FileStatus before = Files.Stat($"{_root}/a");
        Assert.Equal((FileType.Regular, 3), (before.Type, before.Size));
        Assert.Equal(before, Files.Stat($"{_root}/a"));

        Files.Replace($"{_root}/b", $"{_root}/a");
        Assert.NotEqual(before, Files.Stat($"{_root}/a"));
        Assert.Equal(default, Files.Stat($"{_root}/b"));
    }

    [Fact]
    public void A_listing_includes_hidden_files()
    {
        Create(".hidden");
        Create("ü/a");
        List<string> names = [];
        Files.List(Bytes(_root), (name, _) =>
        {
            names.Add(Encoding.UTF8.GetString(name));
            return true;
        });
        Assert.Equal([".hidden", "ü"], names.Order(StringComparer.Ordinal));
    }

    [Fact]
    public void A_listing_stops_when_its_callback_says_so()
    {
        Create("a");
        Create("b");
        int entries = 0;
        Files.List(Bytes(_root), (_, _) =>
        {
            entries++;
            return false;
        });
        Assert.Equal(1, entries);
    }

    [Fact]
    public void Every_spelling_of_a_path_resolves_to_the_same_one()
    {
        byte[]? direct = Files.Resolve(Bytes(Create("d/a")));
        Assert.EndsWith("/d/a", Encoding.UTF8.GetString(direct!), StringComparison.Ordinal);
        Assert.Equal(direct, Files.Resolve(Bytes($"{_root}/d/../d/./a")));
    }

    [Fact]
    public void A_file_is_read_to_its_end_while_another_program_writes_it()
    {
        using var writer = new FileStream(Create("a", "abc"), FileMode.Open, FileAccess.Write, FileShare.Read);
        using SafeFileHandle file = Files.OpenRead(Bytes(writer.Name));
        byte[] buffer = new byte[2];
        Assert.Equal([2, 1, 0], [Files.Read(file, buffer), Files.Read(file, buffer), Files.Read(file, buffer)]);
        Assert.Throws<FileNotFoundException>(() => Files.OpenRead(Bytes($"{_root}/none/a")));
    }

    [Fact]
    public void Closing_several_files_releases_them_and_none_that_was_opened_in_between()
    {
        Needs.Linux();
        byte[] path = Files.Resolve(Bytes(Create("a")))!;
        SafeFileHandle[] files = [.. Enumerable.Range(0, 9).Select(_ => Files.OpenRead(path))];
        byte[][] links = Array.ConvertAll(files, file => Bytes($"/proc/self/fd/{file.DangerousGetHandle()}"));

        Files.Close([.. files[1..4], files[7], .. files[5..7]]);

        Assert.Equal([0, 4, 8], Enumerable.Range(0, 9).Where(i => !files[i].IsClosed));
        Assert.Equal([0, 4, 8], Enumerable.Range(0, 9).Where(i => path.AsSpan().SequenceEqual(Files.Resolve(links[i]))));
        Array.ForEach(files, file => file.Dispose());
    }

    [Fact]
    public void A_private_file_can_be_synced_and_keeps_others_out()
    {
        using FileStream file = Files.CreatePrivate($"{_root}/key", FileMode.CreateNew);
        Assert.True(Files.IsPrivate(file));
        Assert.Equal((0, 0), (Files.Sync(file.SafeFileHandle, isDataOnly: true), Files.Sync(file.SafeFileHandle, false)));
    }

    [Fact]
    public void A_lock_is_told_from_other_errors()
    {
        using FileStream held = File.Open(Create("lock"), FileMode.Open, FileAccess.ReadWrite, FileShare.None);
        var refusal = Assert.ThrowsAny<IOException>(
            () => File.Open(held.Name, FileMode.Open, FileAccess.ReadWrite, FileShare.None));
        Assert.True(Files.IsLocked(refusal));
        Assert.False(Files.IsLocked(Assert.ThrowsAny<IOException>(() => File.OpenRead($"{_root}/none"))));
    }

    [Theory]
    [InlineData("*.bin", "a.bin b.bin")]
    [InlineData("?.*", "a.bin b.bin c.binary d e")]
    [InlineData(@"*\x*", "d/x1 e/x2")]
    [InlineData(@"*\x2", "e/x2")]
    [InlineData(@"d\..\*.binary", "d/../c.binary")]
    [InlineData(@"d\missing", "d/missing")]
    [InlineData("d\"", "d")]
    public void Wildcards_are_expanded_as_on_Windows(string pattern, string expected)
    {
        Array.ForEach(["b.bin", "a.bin", "c.binary", "d/x1", "e/x2"], name => Create(name));
        Assert.Equal(expected.Split(' ').Select(name => $"{_root}/{name}"), Wildcards.Expand($@"{_root}\{pattern}"));
    }

    [Theory]
    [InlineData("*.bin")]
    [InlineData("none/*")]
    public void A_pattern_that_matches_nothing_is_an_error(string pattern) =>
        Assert.Throws<FileNotFoundException>(() => Wildcards.Expand($"{_root}/{pattern}"));

    private static byte[] Bytes(string path) => Encoding.UTF8.GetBytes(path);

    private string Create(string name, string content = "")
    {
        string path = $"{_root}/{name}";
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        File.WriteAllText(path, content);
        return path;
    }
}
