using System.Text;
using System.Text.RegularExpressions;

namespace JobNode.Tests.Mistakes;

/// <summary>A copy of a data directory in memory.</summary>
internal sealed partial class DiskImage
{
    /// <summary>The contents by relative path; null for a directory.</summary>
    private readonly SortedDictionary<string, byte[]?> _entries = new(StringComparer.Ordinal);

    public IEnumerable<string> Paths => _entries.Keys;

    /// <summary>Reads until two passes agree, so the image of a running node is one that a crash could have left.</summary>
    public static DiskImage Read(string directory)
    {
        DiskImage? previous = null;
        for (int attempt = 0; attempt < 1000; attempt++)
        {
            DiskImage? image = TryRead(directory);
            if (image is not null && previous is not null && !image.FindDifferences(previous).Any())
            {
                return image;
            }

            previous = image;
        }

        throw new IOException($"{directory} keeps changing.");
    }

    /// <summary>The names of the jobs in a journal, a snapshot or a backup, which all store them as plain text.</summary>
    public static IEnumerable<string> JobsIn(byte[] file) =>
        JobName().Matches(Encoding.Latin1.GetString(file.AsSpan().TrimEnd((byte)0))).Select(match => match.Value);

    /// <summary>Empties a directory, in which a node may be creating files.</summary>
    public static void Wipe(string directory)
    {
        foreach (FileSystemInfo entry in Directory.CreateDirectory(directory).GetFileSystemInfos())
        {
            Delete(entry.FullName);
        }
    }

    /// <summary>Deletes a file or a directory, if it exists.</summary>
    public static void Delete(string path)
    {
        for (int attempt = 1; Directory.Exists(path); attempt++)
        {
            try
            {
                Directory.Delete(path, recursive: true);
            }
            catch (IOException) when (attempt < 10)
            {
                // A running node has added a file.
            }
        }

        File.Delete(path);
    }

    public IEnumerable<string> FindJobs(bool includeSetAside = true) => _entries
        .Where(entry => includeSetAside || !entry.Key.StartsWith("set-aside", StringComparison.Ordinal))
        .SelectMany(entry => JobsIn(entry.Value ?? []));

    /// <summary>Empty if the file is missing.</summary>
    public string TextOf(string path) => Encoding.UTF8.GetString(_entries.GetValueOrDefault(path) ?? []);

    public IEnumerable<string> FindDifferences(DiskImage other) => Paths.Union(other.Paths).Where(path =>
        !_entries.TryGetValue(path, out byte[]? mine)
        || !other._entries.TryGetValue(path, out byte[]? theirs)
        || !mine.AsSpan().SequenceEqual(theirs));

    /// <summary>Replaces the contents of a stopped node's directory.</summary>
    public void WriteTo(string directory)
    {
        Wipe(directory);
        foreach ((string path, byte[]? bytes) in _entries)
        {
            if (bytes is null)
            {
                Directory.CreateDirectory(Path.Combine(directory, path));
            }
            else
            {
                File.WriteAllBytes(Path.Combine(directory, path), bytes);
            }
        }
    }

    private static DiskImage? TryRead(string directory)
    {
        var image = new DiskImage();
        if (!Directory.Exists(directory))
        {
            return image;
        }

        try
        {
            // .NET takes a shared lock on each file that it reads, and a node locks these exclusively.
            foreach (FileSystemInfo entry in new DirectoryInfo(directory).GetFileSystemInfos("*", SearchOption.AllDirectories)
                .Where(entry => entry is DirectoryInfo || (entry.Name != "lock" && entry.Extension != ".new")))
            {
                byte[]? bytes = entry is FileInfo file ? ReadFile(file) : null;
                image._entries[Path.GetRelativePath(directory, entry.FullName)] = bytes;
            }

            return image;
        }
        catch (IOException)
        {
            return null;
        }
    }

    private static byte[] ReadFile(FileInfo file) => file.Length == 0 ? [] : File.ReadAllBytes(file.FullName);

    [GeneratedRegex("job-[0-9]+-end")]
    private static partial Regex JobName();
}
