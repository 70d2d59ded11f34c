using System.IO.Hashing;
using DotNext.IO.Log;
using JobNode.Storage.Legacy;

namespace JobNode.Storage;

/// <summary>
/// The data directory of a node: its identity, log, snapshots and list of voters. Only one process can use it at a time.
/// </summary>
internal sealed class DataDirectory : IDisposable
{
    private const string ArchivePrefix = "set-aside-";

    /// <summary>While this directory exists, the log is being moved into it.</summary>
    private const string PendingArchive = "set-aside.new";

    /// <summary>The snapshots of the new node, until the log is set aside.</summary>
    private const string NextSnapshots = "snapshots.new";
    private const int ChecksumBytes = 4 + sizeof(ulong);

    private readonly FileStream _lock;

    /// <exception cref="IOException">The directory is in use by another process, or this one may not use it.</exception>
    public DataDirectory(string path, bool allowLegacy = false)
    {
        if (!allowLegacy)
        {
            LegacyDirectory.ThrowIfLegacy(path);
        }

        Root = path;
        try
        {
            DurableFile.CreateDirectory(path);
            _lock = new FileStream(PathOf("lock"), FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            const int IsLocked = 11;
            if (Directory.Exists(path))
            {
                UnixFile.RequireUsable(path);
            }

            throw new IOException(
                error.HResult == IsLocked
                    ? $"The data directory {path} is in use by another jobnode. Stop that one, or choose another directory with "
                        + "--data-dir."
                    : $"The data directory {path} cannot be used: {error.Message.TrimEnd('.')}. Choose another one with "
                        + "--data-dir.",
                error);
        }

        try
        {
            UnixFile.RequireUsable(path);

            // Up to version 0.9, the first list was written in place. If the power failed meanwhile, this node was no voter yet.
            if (File.Exists(SavedVoters) && !File.ReadAllBytes(SavedVoters).AsSpan().ContainsAnyExcept((byte)0))
            {
                File.Delete(SavedVoters);
            }

            FinishArchive();
            NodeId = ReadOrCreateId();
        }
        catch
        {
            _lock.Dispose();
            throw;
        }
    }

    public string Root { get; }

    /// <summary>16 hex digits, created with the directory. So a wiped node is a new node.</summary>
    public string NodeId { get; private set; }

    public string Journal => PathOf("journal");

    /// <summary>A file that says that there was a journal.</summary>
    public string LogMarker => PathOf("log");

    /// <summary>Whether there was a journal. If there is none now, the data is damaged.</summary>
    public bool HasLog => File.Exists(LogMarker);

    public string Snapshots => PathOf("snapshots");

    /// <summary>What happened to the cluster.</summary>
    public string EventHistory => PathOf("logbook");

    /// <summary>The list of voters in DotNext's format.</summary>
    public string SavedVoters => PathOf("voters");

    /// <summary>Ids of the nodes that formed the cluster, including this one.</summary>
    public IReadOnlyList<string> BootstrapIds
    {
        get => ReadLines("founders");
        set => WriteLines("founders", value);
    }

    /// <summary>The names and last known addresses of the voters.</summary>
    public IReadOnlyList<string> KnownVoters
    {
        get => ReadLines("known-voters");
        set => WriteLines("known-voters", value);
    }

    /// <summary>This node's name if it votes, which never changes. Null until <see cref="ResolveVoterName"/> is called.</summary>
    public Uri? VoterName { get; private set; }

    private static ReadOnlySpan<byte> ChecksumMarker => "sum:"u8;

    /// <summary>The list of voters with its checksum, or null if it has none, because an older build wrote it.</summary>
    private byte[]? VotersWithChecksum => ReadBytes(SavedVoters) is { Length: > ChecksumBytes } list
        && list.AsSpan(^ChecksumBytes..).StartsWith(ChecksumMarker) ? list : null;

    private IEnumerable<string> LogPaths =>
        new[] { Journal, LogMarker, Snapshots, SavedVoters, PathOf("founders"), PathOf("node-id"), PathOf("voter-name") }.Where(Path.Exists);

    /// <summary>Whether this is the data directory of a node.</summary>
    public static bool Exists(string path) =>
        new[] { "node-id", PendingArchive, NextSnapshots }.Any(name => Path.Exists(Path.Combine(path, name)))
        && !LegacyDirectory.HasLegacyId(path);

    /// <summary>
    /// Sets the log aside, so that this node starts as a new one. Keeps the latest such log, in case it has the only copy of
    /// something. If this is interrupted, the node is the old one or the new one when the directory is opened again.
    /// </summary>
    /// <param name="writeSnapshot">Writes the state of the new node into the directory that it is given.</param>
    /// <returns>The directory with the old log.</returns>
    public string Archive(Action<string>? writeSnapshot = null)
    {
        if (writeSnapshot is not null)
        {
            DurableFile.CreateDirectory(PathOf(NextSnapshots));
            writeSnapshot(PathOf(NextSnapshots));
        }

        // If there is nothing, the disk was full the last time, and the log is already there.
        if (LogPaths.Any())
        {
            Array.ForEach(Directory.GetDirectories(Root, ArchivePrefix + "*"), old => Directory.Delete(old, recursive: true));
            DurableFile.CreateDirectory(PathOf(PendingArchive));
        }

        string archive = FinishArchive();
        NodeId = ReadOrCreateId();
        return archive;
    }

    /// <summary>Determines this node's name among the voters.</summary>
    /// <param name="address">Its current address, as a URI.</param>
    public void ResolveVoterName(Uri address)
    {
        const string NameFile = "voter-name";
        string? name = ReadLines(NameFile).FirstOrDefault();
        if (name is null && VotersWithChecksum is null && (name = LegacyVoters.FindName(SavedVoters, address)) is not null)
        {
            WriteLines(NameFile, [name]);
        }

        // If the disk has changed the name, this node finds out that it is not one of the voters, and rejoins.
        VoterName = Uri.TryCreate(name, UriKind.Absolute, out Uri? known) ? known : Storage.VoterName.Of(NodeId);
    }

    /// <summary>Notes that there is a journal. Version 0.2 had its log in this place, and does not start with a file there. It
    /// would otherwise use these jobs without a memory of the votes that this node has given.</summary>
    public void WriteLogMarker()
    {
        if (!HasLog)
        {
            DurableFile.WriteText(LogMarker, "This data needs jobnode 0.3 or newer.\n");
        }
    }

    /// <summary>Syncs what this node has found or created at its start. The last run may have ended between a change and its
    /// sync.</summary>
    public void Sync()
    {
        foreach (string directory in new[] { Snapshots, Root }.Where(Directory.Exists))
        {
            DurableFile.SyncDirectory(directory);
        }
    }

    /// <summary>Returns the voters in DotNext's format, or null if this node has none.</summary>
    public byte[]? ReadVoters() => File.Exists(SavedVoters) ? VotersWithChecksum?[..^ChecksumBytes] ?? ReadBytes(SavedVoters) : null;

    /// <summary>Saves the voters with a checksum, which DotNext ignores.</summary>
    public void WriteVoters(byte[] list) =>
        DurableFile.Write(SavedVoters, stream => stream.Write([.. list, .. ChecksumMarker, .. XxHash3.Hash(list)]));

    /// <exception cref="IntegrityException">The list of voters is damaged.</exception>
    public void VerifyVoters()
    {
        if (VotersWithChecksum is { } list
            && !list.AsSpan(^sizeof(ulong)..).SequenceEqual(XxHash3.Hash(list[..^ChecksumBytes])))
        {
            throw new IntegrityException($"{SavedVoters} has changed on the disk");
        }
    }

    public void Dispose() => _lock.Dispose();

    private static byte[] ReadBytes(string path) => File.Exists(path) ? File.ReadAllBytes(path) : [];

    private string PathOf(string name) => Path.Combine(Root, name);

    /// <summary>Does what is left of <see cref="Archive"/>, if anything. With half of its files, a node could vote without a
    /// memory of its votes.</summary>
    /// <returns>The directory with the old log.</returns>
    private string FinishArchive()
    {
        string archive = PathOf(ArchivePrefix + DateTime.UtcNow.ToString("yyyyMMdd'T'HHmmss"));
        string unfinished = PathOf(PendingArchive);
        if (Directory.Exists(unfinished))
        {
            foreach (string part in LogPaths)
            {
                Directory.Move(part, Path.Combine(unfinished, Path.GetFileName(part)));
            }

            DurableFile.SyncDirectory(unfinished);
            Directory.Move(unfinished, archive);
            SyncBeforeNewNode();
        }

        if (Directory.Exists(PathOf(NextSnapshots)) && LogPaths.Any())
        {
            // It was interrupted before anything was set aside.
            Directory.Delete(PathOf(NextSnapshots), recursive: true);
        }
        else if (Directory.Exists(PathOf(NextSnapshots)))
        {
            Directory.Move(PathOf(NextSnapshots), Snapshots);
            SyncBeforeNewNode();
        }

        return archive;
    }

    /// <summary>No file of the new node may reach the disk before the last step has.</summary>
    private void SyncBeforeNewNode() => DurableFile.SyncDirectory(Root);

    private string[] ReadLines(string name) =>
        File.Exists(PathOf(name)) ? File.ReadAllText(PathOf(name)).Split('\n', StringSplitOptions.RemoveEmptyEntries) : [];

    private void WriteLines(string name, IEnumerable<string> lines) =>
        DurableFile.WriteText(PathOf(name), string.Join('\n', lines));

    private string ReadOrCreateId()
    {
        // If the disk has changed it, the journal is of another node, and counts as damaged.
        if (ReadLines("node-id") is [{ Length: 16 } known] && known.All(char.IsAsciiHexDigitLower))
        {
            return known;
        }

        string id = Guid.NewGuid().ToString("N")[..16];
        DurableFile.WriteText(PathOf("node-id"), id);
        return id;
    }
}
