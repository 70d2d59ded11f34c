using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Chaos.Hosts;

/// <summary>Which system calls block on a hung disk. The values must match shim.c.</summary>
internal enum HangMode
{
    None = 0,
    Syncs = 1,
    SyncsAndWrites = 2,
}

/// <summary>
/// A small in-memory disk. The preloaded library (shim.c) keeps a shadow copy of all synced data, and reads the sync and clock
/// faults to inject from a control file.
/// </summary>
internal sealed class Disk
{
    /// <summary>The nodes' <c>--min-free-disk</c>.</summary>
    public const long MinFreeBytes = 64 << 20;

    private const int PageBytes = 4096;
    private const int FailingSyncsOffset = 2 * sizeof(long);

    private readonly string _root;
    private readonly string _synced;
    private readonly string _control;

    public Disk(string host)
    {
        _root = $"/run/disks/{host}";
        _synced = $"/run/synced/{host}";
        _control = $"/run/control-{host}";
        Directory.CreateDirectory(_root);
        Directory.CreateDirectory(_synced);
        File.WriteAllBytes(_control, new byte[PageBytes]);
        Posix.Run("mount", "-t", "tmpfs", "-o", "size=512m,mode=0700", "tmpfs", _root);
    }

    public string DataDir => Path.Join(_root, "data");

    /// <summary>Settings for the preloaded library, as arguments of <c>env</c>.</summary>
    public string Environment => $"CHAOS_DISK={_root} CHAOS_SYNCED={_synced} CHAOS_CONTROL={_control}";

    private string BallastPath => Path.Join(_root, "ballast");

    /// <summary>How many of the next syncs will fail.</summary>
    public long FailingSyncs => BitConverter.ToInt64(File.ReadAllBytes(_control), FailingSyncsOffset);

    /// <param name="clockOffset">How far the wall clock is ahead.</param>
    /// <param name="syncDelayMs">Latency added to each sync.</param>
    /// <param name="failingSyncs">How many of the next syncs fail.</param>
    /// <param name="syncError">The errno that they fail with.</param>
    /// <param name="hang">Which calls block until the disk is healed.</param>
    public void SetFaults(
        TimeSpan clockOffset = default,
        int syncDelayMs = 0,
        long failingSyncs = 0,
        int syncError = Posix.InputOutputError,
        HangMode hang = HangMode.None)
    {
        long[] settings = [(long)clockOffset.TotalMilliseconds, syncDelayMs, failingSyncs, syncError, (long)hang];
        using FileStream control = File.OpenWrite(_control);
        control.Write(MemoryMarshal.AsBytes(settings.AsSpan()));
    }

    /// <summary>Returns the logs that a node has archived in this data directory.</summary>
    public static string[] FindArchives(string directory) => Directory.GetDirectories(directory, "set-aside-*");

    /// <summary>Returns the path of a complete snapshot that covers more than this log index, or null.</summary>
    public string? FindSnapshotAfter(long index) => Directory.GetFiles(Path.Join(DataDir, "snapshots")).FirstOrDefault(
        path => Path.GetFileName(path).Split('-') is ["snapshot", var last, var term]
            && term.All(char.IsAsciiDigit) && long.Parse(last) > index);

    public string ReadNodeId() => File.ReadAllText(Path.Join(DataDir, "node-id")).Trim();

    /// <summary>Returns the SHA-256 of the node ID and of each journal and snapshot file, by relative path.</summary>
    public Dictionary<string, string> HashData() => Directory.GetFiles(DataDir, "*", SearchOption.AllDirectories)
        .Select(path => Path.GetRelativePath(DataDir, path))
        .Where(name => name.Split('/')[0] is "node-id" or "journal" or "snapshots")
        .ToDictionary(name => name, name => Convert.ToHexString(SHA256.HashData(File.ReadAllBytes(Path.Join(DataDir, name)))));

    /// <summary>Returns the version of the node's raft configuration, and the sorted IDs of its voters.</summary>
    public (long Version, string Names) ReadConfiguration()
    {
        byte[] bytes = File.ReadAllBytes(Path.Join(DataDir, "voters"));
        IEnumerable<string> ids = Encoding.Latin1.GetString(bytes).Split("//node-")[1..].Select(rest => rest.Split('/')[0]);
        return (BitConverter.ToInt64(bytes), string.Join(' ', ids.Order(StringComparer.Ordinal)));
    }

    /// <summary>Returns the size of a subdirectory of the data directory. The node may be modifying it.</summary>
    public long SizeOf(string part)
    {
        var directory = new DirectoryInfo(Path.Join(DataDir, part));
        return directory.Exists ? directory.GetFiles().Sum(file => file.Exists ? file.Length : 0) : 0;
    }

    /// <summary>Leaves at most this many bytes free.</summary>
    public void Fill(long free)
    {
        using var ballast = new FileStream(BallastPath, FileMode.OpenOrCreate, FileAccess.Write, FileShare.None, bufferSize: 0);
        long lacking = Math.Clamp(free - new DriveInfo(_root).AvailableFreeSpace, 0, ballast.Length);
        ballast.SetLength(ballast.Length - lacking);
        ballast.Position = ballast.Length;
        byte[] block = new byte[1 << 16];
        try
        {
            for (long left = new DriveInfo(_root).AvailableFreeSpace - free; left > 0; left -= block.Length)
            {
                ballast.Write(block);
            }
        }
        catch (IOException)
        {
            // The disk is full.
        }
    }

    /// <summary>Leaves enough to accept jobs for a round, but less than the journal takes between two ordinary snapshots.
    /// </summary>
    public void FillNearly() => Fill(MinFreeBytes + (24 << 20) + (2 * SizeOf("snapshots")));

    public void Heal()
    {
        File.Delete(BallastPath);
        SetFaults();
    }

    /// <summary>Deletes all data. The node must not be running.</summary>
    public void Wipe()
    {
        if (Directory.Exists(DataDir))
        {
            Directory.Delete(DataDir, recursive: true);
        }

        Directory.Delete(_synced, recursive: true);
        Directory.CreateDirectory(_synced);
    }

    /// <summary>
    /// Flips a bit in a random file, which the node may have open. Half of the flips are near the end of the data.
    /// </summary>
    /// <param name="random">Chooses the bit.</param>
    /// <param name="part">The file or directory to corrupt, or null for any.</param>
    /// <returns>A description of the change.</returns>
    public string FlipBit(Random random, string? part = null)
    {
        const int TailBytes = 200;
        string path = ChooseFile(random, part);
        try
        {
            byte[] bytes = File.ReadAllBytes(path);
            int end = bytes.AsSpan().LastIndexOfAnyExcept((byte)0) + 1;
            int offset = random.Next(random.Next(2) == 0 ? 0 : Math.Max(0, end - TailBytes), Math.Max(1, end));
            byte[] changed = [(byte)(bytes[offset] ^ (1 << random.Next(8)))];
            string inode = Posix.Run("stat", "-c", "%i", path).Trim();
            foreach (string copy in (string[])[path, Path.Join(_synced, inode)])
            {
                using SafeFileHandle file = File.OpenHandle(
                    copy, FileMode.OpenOrCreate, FileAccess.Write, FileShare.ReadWrite | FileShare.Delete);
                RandomAccess.Write(file, changed, offset);
            }

            return $"flipped a bit in byte {offset} of {Path.GetRelativePath(DataDir, path)}";
        }
        catch (IOException error)
        {
            return $"flipped no bit, because the node is writing the file ({error.Message})";
        }
    }

    /// <summary>Deletes or empties a random file or directory. The node must not be running.</summary>
    /// <param name="random">Chooses the target.</param>
    /// <param name="part">The file or directory to target, or null for any.</param>
    /// <returns>A description of the change.</returns>
    public string LoseFiles(Random random, string? part = null)
    {
        string path = ChooseFile(random, part);
        string directory = Path.GetDirectoryName(path)!;
        bool staysEmpty = random.Next(2) == 0;
        if (directory != DataDir && random.Next(2) == 0)
        {
            path = directory;
            Directory.Delete(directory, recursive: true);
            if (staysEmpty)
            {
                Directory.CreateDirectory(directory);
            }
        }
        else
        {
            File.Delete(path);
            if (staysEmpty)
            {
                File.Create(path).Dispose();
            }
        }

        return $"{Path.GetRelativePath(DataDir, path)} is {(staysEmpty ? "empty" : "missing")}";
    }

    /// <summary>
    /// Simulates a power failure after the node was killed. Each unsynced page either keeps its new content or reverts, since the
    /// kernel may or may not have written it back. Likewise, a truncation may be undone. Directory entries are never lost.
    /// </summary>
    /// <returns>The number of pages that reverted.</returns>
    public int LoseUnsynced(Random random)
    {
        int lost = 0;
        var shadows = new HashSet<string>();
        foreach (string line in Posix.Run("find", DataDir, "-type", "f", "-printf", "%i %p\\n").Split(
            '\n', StringSplitOptions.RemoveEmptyEntries))
        {
            string[] parts = line.Split(' ', 2);
            string shadow = Path.Join(_synced, parts[0]);
            byte[] bytes = File.ReadAllBytes(parts[1]);
            byte[] synced = File.Exists(shadow) ? File.ReadAllBytes(shadow) : [];
            if (synced.Length > bytes.Length && random.Next(2) == 0)
            {
                bytes = [.. bytes, .. synced[bytes.Length..]];
            }

            Array.Resize(ref synced, bytes.Length);
            for (int offset = 0; offset < bytes.Length; offset += PageBytes)
            {
                Span<byte> page = bytes.AsSpan(offset, Math.Min(PageBytes, bytes.Length - offset));
                ReadOnlySpan<byte> old = synced.AsSpan(offset, page.Length);
                if (!page.SequenceEqual(old) && random.Next(2) == 0)
                {
                    old.CopyTo(page);
                    lost++;
                }
            }

            File.WriteAllBytes(parts[1], bytes);
            File.WriteAllBytes(shadow, bytes);
            shadows.Add(shadow);
        }

        foreach (string old in Directory.GetFiles(_synced).Where(file => !shadows.Contains(file)))
        {
            File.Delete(old);
        }

        return lost;
    }

    /// <summary>Chooses a top-level entry first and then one of its files, so that the journal does not dominate.</summary>
    private string ChooseFile(Random random, string? wanted)
    {
        string[][] parts = [.. new DirectoryInfo(DataDir).GetFiles("*", SearchOption.AllDirectories)
            .Where(file => file.Length > 0)
            .Select(file => Path.GetRelativePath(DataDir, file.FullName))
            .GroupBy(name => name.Split('/')[0])
            .Where(part => wanted is null ? !part.Key.StartsWith("set-aside-", StringComparison.Ordinal) : part.Key == wanted)
            .OrderBy(part => part.Key, StringComparer.Ordinal)
            .Select(part => part.Order(StringComparer.Ordinal).ToArray())];
        string[] part = parts[random.Next(parts.Length)];
        return Path.Join(DataDir, part[random.Next(part.Length)]);
    }
}
