using System.Collections.Concurrent;
using System.Runtime.InteropServices;
using JobNode.Storage;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Tests.Storage;

/// <summary>
/// A disk that forgets what was not synced, and that can hang. The real directory plays the page cache, and this class keeps
/// what a power failure would leave: the content of each file and the names in each directory, as of their last sync. Whatever
/// is in the directory at first counts as synced. No sync reaches the real disk, so its speed does not matter.
/// </summary>
/// <remarks>It promises no more than POSIX: syncing a file does not save its name, and changes reach the disk in any order. Only
/// a rename is atomic.</remarks>
internal sealed partial class SimulatedDisk : IDisposable
{
    private const int Sector = 512;
    private const int InputOutputError = 5;

    private static readonly ConcurrentDictionary<string, SimulatedDisk> s_mounted = new();

    private readonly string _path;
    private readonly Inode _root;

    /// <summary>Guards all state. Hung syncs wait on it.</summary>
    private readonly object _lock = new();
    private readonly Dictionary<string, Inode> _inodes = [];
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
        _root = Find(_path)!;
        SaveAll(_root);
        s_mounted[_path] = this;
    }

    /// <summary>Syncs for which this is true have no effect, as if the product lacked them.</summary>
    public Predicate<SyncRequest>? Skips { get; set; }

    public bool HasPower => Volatile.Read(ref _syncsLeft) >= 0;

    /// <summary>How many syncs are waiting for <see cref="Release"/>.</summary>
    public int HungSyncs => Volatile.Read(ref _hungSyncs);

    /// <summary>From now on, every sync blocks its thread until <see cref="Release"/>.</summary>
    public void Hang() => Change(() => _isHung = true);

    public void Release() => Change(() => _isHung = false);

    /// <summary>Lets all syncs fail from now on, so that nothing more is acknowledged.</summary>
    public void CutPower() => Change(() => _syncsLeft = -1);

    /// <summary>Cuts the power during the sync that follows this many others.</summary>
    public void CutPowerAfter(int syncs) => Change(() => _syncsLeft = syncs);

    /// <summary>Lets syncs work again with the same page cache, as if only the process had been killed.</summary>
    public void Resume() => Change(() => _syncsLeft = long.MaxValue);

    /// <summary>Writes what a power failure would leave to a new directory.</summary>
    /// <param name="to">That directory.</param>
    /// <param name="luck">Chooses the unsynced sectors, sizes and names that survive. If it is null, none do.</param>
    public void CopySurvivors(string to, Random? luck = null)
    {
        lock (_lock)
        {
            var moved = new Dictionary<Inode, bool>();
            bool IsLucky() => luck?.Next(2) == 0;
            bool HasMoved(Inode inode) => moved.TryGetValue(inode, out bool has) ? has : moved[inode] = IsLucky();
            Copy(_root, to);

            void Copy(Inode inode, string path)
            {
                if (!inode.IsFolder)
                {
                    WriteSparse(path, luck is null ? inode.Content.ToArray() : Mix(inode, IsLucky));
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

    /// <summary>Returns a file of which some sectors are as they were synced, and the others as they are in the cache.</summary>
    private static byte[] Mix(Inode file, Func<bool> isLucky)
    {
        byte[] synced = file.Content.ToArray();
        byte[] cached = new byte[RandomAccess.GetLength(file.Handle)];
        RandomAccess.Read(file.Handle, cached, 0);
        Array.Resize(ref synced, isLucky() ? cached.Length : synced.Length);
        for (int at = 0, end = Math.Min(synced.Length, cached.Length); at < end; at += Sector)
        {
            Span<byte> sector = cached.AsSpan(at, Math.Min(Sector, end - at));
            if (!synced.AsSpan(at).StartsWith(sector) && isLucky())
            {
                sector.CopyTo(synced.AsSpan(at));
            }
        }

        return synced;
    }

    /// <summary>Keeps the content of a file from this position on.</summary>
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

            if (Skips?.Invoke(request) == true)
            {
                return;
            }

            Inode inode = Find(PathOf(request.File))!;
            if (inode.IsFolder)
            {
                SaveNames(inode);
            }
            else
            {
                // The journal only writes at its end, and reading all of it each time would take too long.
                SaveContent(inode, request.Kind == SyncKind.Data ? Math.Max(0, inode.End - Sector) : 0);
            }
        }
    }

    private void SaveAll(Inode inode)
    {
        if (inode.IsFolder)
        {
            SaveNames(inode);
            inode.Names.Values.ToList().ForEach(SaveAll);
        }
        else
        {
            SaveContent(inode);
        }
    }

    private void SaveNames(Inode folder)
    {
        folder.Names = List(folder);
        foreach ((string name, Inode inode) in folder.Names)
        {
            if (inode.Place is { } old && old.Folder != folder && old.Folder.Names.GetValueOrDefault(old.Name) == inode)
            {
                old.Folder.Names.Remove(old.Name);
            }

            inode.Place = (folder, name);
        }
    }

    /// <summary>Returns what a directory has in the page cache.</summary>
    private Dictionary<string, Inode> List(Inode folder) => Directory.GetFileSystemEntries(PathOf(folder.Handle))
        .Select(path => (Name: Path.GetFileName(path), Inode: Find(path)))
        .Where(entry => entry.Inode is not null)
        .ToDictionary(entry => entry.Name, entry => entry.Inode!);

    /// <summary>Returns null if the file has just been deleted or renamed.</summary>
    private Inode? Find(string path)
    {
        // .NET opens no directories, and would lock the file.
        const int ReadOnlyAndCloseOnExec = 0x80000;
        int descriptor = Open(path, ReadOnlyAndCloseOnExec);
        if (descriptor < 0)
        {
            return null;
        }

        var handle = new SafeFileHandle(descriptor, ownsHandle: true);
        string number = UnixFile.FingerprintOf(PathOf(handle))[..(2 * sizeof(long))];
        if (_inodes.TryGetValue(number, out Inode? known))
        {
            handle.Dispose();
            return known;
        }

        return _inodes[number] = new Inode(handle, Directory.Exists(PathOf(handle)));
    }

    /// <summary>What is on the disk of a file or directory. It stays open, so that no other one gets its number.</summary>
    private sealed class Inode(SafeFileHandle handle, bool isFolder)
    {
        public SafeFileHandle Handle => handle;

        public bool IsFolder => isFolder;

        public MemoryStream Content { get; } = new();

        /// <summary>Where the zeros at the end of the content begin.</summary>
        public int End { get; set; }

        public Dictionary<string, Inode> Names { get; set; } = [];

        /// <summary>Its last synced name.</summary>
        public (Inode Folder, string Name)? Place { get; set; }
    }
}
