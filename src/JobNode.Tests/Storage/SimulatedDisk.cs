using System.Collections.Concurrent;
using System.Runtime.InteropServices;
using JobNode.Platform;
using JobNode.Storage;
using JobNode.Tests.Support;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Tests.Storage;

/// <summary>
/// A disk that loses unsynced data and can hang. The real directory acts as the page cache, while this class tracks what would
/// survive a power failure: each file's content and each directory's entries as of their last sync. The initial contents count as
/// synced. No sync reaches the real disk, so its speed is irrelevant.
/// </summary>
/// <remarks>
/// It guarantees no more than POSIX: syncing a file does not persist its directory entry, and changes reach the disk in any
/// order. Only a rename is atomic. Tracking files needs /proc, so on other systems than Linux the disk can only hang and fail.
/// </remarks>
internal sealed partial class SimulatedDisk : IDisposable
{
    private const int Sector = 512;
    private const int InputOutputError = 5;

    private static readonly ConcurrentDictionary<string, SimulatedDisk> s_mounted = new();

    private readonly string _path;
    private readonly Inode? _root;

    /// <summary>Guards all state. Hung syncs wait on it.</summary>
    private readonly object _lock = new();
    private readonly Dictionary<ulong, Inode> _inodes = [];
    private bool _isHung;
    private int _hungSyncs;
    private long _syncsLeft = long.MaxValue;

    static SimulatedDisk() => DurableFile.Simulator = request =>
    {
        for (string? path = Path.GetFullPath(request.Path); path is not null; path = Path.GetDirectoryName(path))
        {
            if (s_mounted.TryGetValue(path, out SimulatedDisk? disk))
            {
                disk.Sync(request);
                return true;
            }
        }

        return false;
    };

    public SimulatedDisk(string path)
    {
        _path = Directory.CreateDirectory(path).FullName;
        if (OperatingSystem.IsLinux())
        {
            _root = Find(_path)!;
            SaveAll(_root);
        }

        s_mounted[_path] = this;
    }

    /// <summary>Selects syncs to turn into no-ops, as if the product omitted them.</summary>
    public Predicate<SyncRequest>? Skips { get; set; }

    /// <summary>Called before each sync. May block, or fail the sync by throwing.</summary>
    public Action<SyncRequest>? OnSync { get; init; }

    public bool HasPower => Volatile.Read(ref _syncsLeft) >= 0;

    /// <summary>The number of syncs waiting for <see cref="Release"/>.</summary>
    public int HungSyncs => Volatile.Read(ref _hungSyncs);

    /// <summary>From now on, every sync blocks its thread until <see cref="Release"/>.</summary>
    public void Hang() => Change(() => _isHung = true);

    public void Release() => Change(() => _isHung = false);

    /// <summary>Fails all syncs from now on, so that nothing more is acknowledged.</summary>
    public void CutPower() => Change(() => _syncsLeft = -1);

    /// <summary>Lets this many syncs succeed, and cuts the power during the next.</summary>
    public void CutPowerAfter(int syncs) => Change(() => _syncsLeft = syncs);

    /// <summary>Restores the power with the page cache intact, as if only the process had crashed.</summary>
    public void Resume() => Change(() => _syncsLeft = long.MaxValue);

    /// <summary>Copies what would survive a power failure to a new directory.</summary>
    /// <param name="to">The destination directory.</param>
    /// <param name="random">Picks the unsynced sectors, sizes and directory entries that survive. If null, none do.</param>
    public void CopySurvivors(string to, Random? random = null)
    {
        Needs.Linux();
        lock (_lock)
        {
            var moved = new Dictionary<Inode, bool>();
            bool Survives() => random?.Next(2) == 0;
            bool HasMoved(Inode inode) => moved.TryGetValue(inode, out bool has) ? has : moved[inode] = Survives();
            Copy(_root!, to);

            void Copy(Inode inode, string path)
            {
                if (!inode.IsDirectory)
                {
                    WriteSparse(path, random is null ? inode.Content.ToArray() : Mix(inode, Survives));
                    return;
                }

                Directory.CreateDirectory(path);
                Dictionary<string, Inode> cached = List(inode);
                foreach (string name in inode.Names.Keys.Union(cached.Keys).Order(StringComparer.Ordinal))
                {
                    (Inode? old, Inode? now) = (inode.Names.GetValueOrDefault(name), cached.GetValueOrDefault(name));
                    Inode? survivor = now is not null && HasMoved(now) ? now
                        : now is null && HasMoved(old!) ? null
                        : old;
                    if (survivor is not null)
                    {
                        Copy(survivor, Path.Combine(path, name));
                    }
                }
            }
        }
    }

    public void Dispose()
    {
        s_mounted.TryRemove(KeyValuePair.Create(_path, this));
        CutPower();
        lock (_lock)
        {
            foreach (Inode inode in _inodes.Values)
            {
                inode.Handle.Dispose();
            }
        }
    }

    private static string PathOf(SafeFileHandle file) => $"/proc/self/fd/{file.DangerousGetHandle()}";

    /// <summary>A small journal is mostly zeros.</summary>
    private static void WriteSparse(string path, ReadOnlySpan<byte> content)
    {
        using SafeFileHandle file = File.OpenHandle(path, FileMode.CreateNew, FileAccess.Write);
        RandomAccess.Write(file, content[..(content.LastIndexOfAnyExcept((byte)0) + 1)], 0);
        RandomAccess.SetLength(file, content.Length);
    }

    /// <summary>Returns a torn file: each sector has either its synced or its cached content.</summary>
    private static byte[] Mix(Inode file, Func<bool> survives)
    {
        byte[] synced = file.Content.ToArray();
        byte[] cached = new byte[RandomAccess.GetLength(file.Handle)];
        RandomAccess.Read(file.Handle, cached, 0);
        Array.Resize(ref synced, survives() ? cached.Length : synced.Length);
        for (int at = 0, end = Math.Min(synced.Length, cached.Length); at < end; at += Sector)
        {
            Span<byte> sector = cached.AsSpan(at, Math.Min(Sector, end - at));
            if (!synced.AsSpan(at).StartsWith(sector) && survives())
            {
                sector.CopyTo(synced.AsSpan(at));
            }
        }

        return synced;
    }

    /// <summary>Marks a file's content as durable from the given position on.</summary>
    private static void SaveContent(Inode file, int from = 0)
    {
        file.Content.SetLength(RandomAccess.GetLength(file.Handle));
        Span<byte> rest = file.Content.GetBuffer().AsSpan(from..(int)file.Content.Length);
        RandomAccess.Read(file.Handle, rest, from);
        file.End = from + rest.LastIndexOfAnyExcept((byte)0) + 1;
    }

    [LibraryImport("libc", EntryPoint = "open", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);

    private void Change(Action change)
    {
        lock (_lock)
        {
            change();
            Monitor.PulseAll(_lock);
        }
    }

    private void Sync(SyncRequest request)
    {
        OnSync?.Invoke(request);
        lock (_lock)
        {
            _hungSyncs++;
            while (_isHung && HasPower)
            {
                Monitor.Wait(_lock);
            }

            _hungSyncs--;
            if (--_syncsLeft < 0)
            {
                throw new SyncFailedException(request.Path, InputOutputError);
            }

            if (Skips?.Invoke(request) == true || _root is null)
            {
                return;
            }

            Inode inode = Find(PathOf(request.File))!;
            if (inode.IsDirectory)
            {
                SaveNames(inode);
            }
            else
            {
                // The journal only appends, and rereading all of it on every sync would be too slow.
                SaveContent(inode, request.Kind == SyncKind.Data ? Math.Max(0, inode.End - Sector) : 0);
            }
        }
    }

    private void SaveAll(Inode inode)
    {
        if (inode.IsDirectory)
        {
            SaveNames(inode);
            inode.Names.Values.ToList().ForEach(SaveAll);
        }
        else
        {
            SaveContent(inode);
        }
    }

    private void SaveNames(Inode directory)
    {
        directory.Names = List(directory);
        foreach ((string name, Inode inode) in directory.Names)
        {
            if (inode.Link is { } old && old.Parent != directory && old.Parent.Names.GetValueOrDefault(old.Name) == inode)
            {
                old.Parent.Names.Remove(old.Name);
            }

            inode.Link = (directory, name);
        }
    }

    /// <summary>Returns a directory's entries as seen in the page cache.</summary>
    private Dictionary<string, Inode> List(Inode directory) => Directory.GetFileSystemEntries(PathOf(directory.Handle))
        .Select(path => (Name: Path.GetFileName(path), Inode: Find(path)))
        .Where(entry => entry.Inode is not null)
        .ToDictionary(entry => entry.Name, entry => entry.Inode!);

    /// <summary>Returns null if the file has just been deleted or renamed.</summary>
    private Inode? Find(string path)
    {
        // .NET cannot open directories, and would lock a file.
        const int ReadOnlyAndCloseOnExec = 0x80000;
        int descriptor = Open(path, ReadOnlyAndCloseOnExec);
        if (descriptor < 0)
        {
            return null;
        }

        var handle = new SafeFileHandle(descriptor, ownsHandle: true);
        ulong number = FileSystem.Current.Stat(PathOf(handle)).Inode;
        if (_inodes.TryGetValue(number, out Inode? known))
        {
            handle.Dispose();
            return known;
        }

        return _inodes[number] = new Inode(handle, Directory.Exists(PathOf(handle)));
    }

    /// <summary>The durable state of a file or directory. The handle stays open so that the inode number is not reused.</summary>
    private sealed class Inode(SafeFileHandle handle, bool isDirectory)
    {
        public SafeFileHandle Handle => handle;

        public bool IsDirectory => isDirectory;

        public MemoryStream Content { get; } = new();

        /// <summary>The offset at which the trailing zeros begin.</summary>
        public int End { get; set; }

        public Dictionary<string, Inode> Names { get; set; } = [];

        /// <summary>The last synced directory entry for this inode.</summary>
        public (Inode Parent, string Name)? Link { get; set; }
    }
}
