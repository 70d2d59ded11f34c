using System.IO.Hashing;
using DotNext.IO.Log;
using JobNode.Platform;
using JobNode.Storage.Legacy;

namespace JobNode.Storage;

/// <summary>
/// A node's data directory: its identity, log, snapshots and voter list. A lock file keeps other processes out.
/// </summary>
internal sealed class DataDirectory : IDisposable
{
    private const string ArchivePrefix = "set-aside-";

    /// <summary>While this directory exists, the log is being moved into it.</summary>
    private const string PendingArchive = "set-aside.new";

    /// <summary>Holds the new node's snapshots until the old log has been archived.</summary>
    private const string NextSnapshots = "snapshots.new";
    private const int ChecksumBytes = 4 + sizeof(ulong);

    private readonly FileStream _lock;
    private volatile VoterConfiguration _voters = VoterConfiguration.None;

    /// <exception cref="IOException">The directory is locked by another process, or is inaccessible.</exception>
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
            if (Directory.Exists(path))
            {
                FileOwner.RequireUsable(path);
            }

            if (FileSystem.Current.IsLocked(error))
            {
                throw new IOException(
                    $"The data directory {path} is in use by another jobnode. Stop that one, or choose another directory with "
                    + "--data-dir.",
                    error);
            }

            throw new IOException(
                $"The data directory {path} cannot be used: {error.Message.TrimEnd('.')}. Choose another one with --data-dir.",
                error);
        }

        try
        {
            FileOwner.RequireUsable(path);
            LegacyVoters.DeleteLeftovers(SavedVoters);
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

    /// <summary>The ID has 16 hex digits. It is generated with the directory, so a wiped node comes back as a new node.</summary>
    public string NodeId { get; private set; }

    public string Journal => PathOf("journal");

    /// <summary>A marker file that records that a journal was created.</summary>
    public string LogMarker => PathOf("log");

    /// <summary>Whether a journal was ever created here. If so, a missing journal means corruption.</summary>
    public bool HasLog => File.Exists(LogMarker);

    public string Snapshots => PathOf("snapshots");

    /// <summary>The file with the cluster's event history.</summary>
    public string EventHistory => PathOf("logbook");

    /// <summary>The file with <see cref="Voters"/>.</summary>
    public string SavedVoters => PathOf("voters");

    /// <summary>The raft configuration, as last read or written. It changes only once a write is durable.</summary>
    public VoterConfiguration Voters => _voters;

    /// <summary>The IDs of the cluster's bootstrap members, including this node.</summary>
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

    /// <summary>This node's permanent name as a voter. Null until <see cref="ResolveVoterName"/> is called.</summary>
    public Uri? VoterName { get; private set; }

    private static ReadOnlySpan<byte> ChecksumMarker => "sum:"u8;

    /// <summary>The voter list including its checksum; null if it is missing or an older build wrote it without one.</summary>
    private byte[]? VotersWithChecksum
    {
        get
        {
            byte[] list = ReadBytes(SavedVoters);
            bool hasChecksum = list.Length > ChecksumBytes && list.AsSpan(^ChecksumBytes..).StartsWith(ChecksumMarker);
            return hasChecksum ? list : null;
        }
    }

    private IEnumerable<string> LogPaths =>
        new[] { Journal, LogMarker, Snapshots, SavedVoters, PathOf("founders"), PathOf("node-id"), PathOf("voter-name") }
            .Where(Path.Exists);

    /// <summary>Whether <paramref name="path"/> is a node's data directory.</summary>
    public static bool Exists(string path) =>
        new[] { "node-id", PendingArchive, NextSnapshots }.Any(name => Path.Exists(Path.Combine(path, name)))
        && !LegacyDirectory.HasLegacyId(path);

    /// <summary>
    /// Archives the log, so that this node starts as a new one. The latest archive is kept in case it holds the only copy of some
    /// data. Crash-safe: after an interruption, the directory reopens as either the old node or the new one.
    /// </summary>
    /// <param name="writeSnapshot">Writes the new node's state into the given directory.</param>
    /// <returns>The archive directory.</returns>
    public string Archive(Action<string>? writeSnapshot = null)
    {
        if (writeSnapshot is not null)
        {
            DurableFile.CreateDirectory(PathOf(NextSnapshots));
            writeSnapshot(PathOf(NextSnapshots));
        }

        // If there is nothing to move, the previous attempt archived the log and then ran out of disk space.
        if (LogPaths.Any())
        {
            Array.ForEach(Directory.GetDirectories(Root, ArchivePrefix + "*"), old => Directory.Delete(old, recursive: true));
            DurableFile.CreateDirectory(PathOf(PendingArchive));
        }

        _voters = VoterConfiguration.None;
        string archive = FinishArchive();
        NodeId = ReadOrCreateId();
        return archive;
    }

    /// <summary>Sets <see cref="VoterName"/>.</summary>
    /// <param name="address">This node's current address, as a URI.</param>
    public void ResolveVoterName(Uri address)
    {
        const string NameFile = "voter-name";
        string? name = ReadLines(NameFile).FirstOrDefault();
        if (name is null && VotersWithChecksum is null)
        {
            name = LegacyVoters.FindName(SavedVoters, address);
            if (name is not null)
            {
                WriteLines(NameFile, [name]);
            }
        }

        // If the name is corrupt, this node discovers that it is not a voter, and rejoins.
        VoterName = Uri.TryCreate(name, UriKind.Absolute, out Uri? known) ? known : Storage.VoterName.Of(NodeId);
    }

    /// <summary>
    /// Records that a journal exists. Version 0.2 kept its log at the marker's path and cannot start with a file there. That
    /// blocks a downgrade, which would serve these jobs with no record of the votes that this node has cast.
    /// </summary>
    public void WriteLogMarker()
    {
        if (!HasLog)
        {
            DurableFile.WriteText(LogMarker, "This data needs jobnode 0.3 or newer.\n");
        }
    }

    /// <summary>
    /// Syncs the directory entries found or created at startup. The previous run may have crashed between a change and its sync.
    /// </summary>
    public void Sync()
    {
        foreach (string directory in new[] { Snapshots, Root }.Where(Directory.Exists))
        {
            DurableFile.SyncDirectory(directory);
        }
    }

    /// <summary>Reads <see cref="Voters"/>. Each run of a node starts with this, since a failed write may have replaced the file.
    /// </summary>
    /// <exception cref="IntegrityException">The file is corrupt.</exception>
    /// <exception cref="InvalidDataException">The file has no checksum, and is unreadable.</exception>
    public void ReadVoters()
    {
        if (VotersWithChecksum is { } list
            && !list.AsSpan(^sizeof(ulong)..).SequenceEqual(XxHash3.Hash(list[..^ChecksumBytes])))
        {
            throw new IntegrityException($"{SavedVoters} has a checksum mismatch");
        }

        _voters = File.Exists(SavedVoters) ? VoterConfiguration.Parse(ReadBytes(SavedVoters)) : VoterConfiguration.None;
    }

    /// <summary>Replaces <see cref="Voters"/>. The file ends with a checksum, which older versions ignore.</summary>
    public void WriteVoters(VoterConfiguration voters)
    {
        DurableFile.Write(
            SavedVoters, stream => stream.Write([.. voters.Bytes.Span, .. ChecksumMarker, .. XxHash3.Hash(voters.Bytes.Span)]));
        _voters = voters;
    }

    public void Dispose() => _lock.Dispose();

    private static byte[] ReadBytes(string path) => File.Exists(path) ? File.ReadAllBytes(path) : [];

    private string PathOf(string name) => Path.Combine(Root, name);

    /// <summary>
    /// Completes or rolls back a pending <see cref="Archive"/>, if any. With only some of its files, a node could vote with no
    /// record of its earlier votes.
    /// </summary>
    /// <returns>The archive directory.</returns>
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
            // The archive was interrupted before anything was moved, so it is rolled back.
            Directory.Delete(PathOf(NextSnapshots), recursive: true);
        }
        else if (Directory.Exists(PathOf(NextSnapshots)))
        {
            Directory.Move(PathOf(NextSnapshots), Snapshots);
            SyncBeforeNewNode();
        }

        return archive;
    }

    /// <summary>Write barrier: the preceding rename must be durable before any file of the new node is.</summary>
    private void SyncBeforeNewNode() => DurableFile.SyncDirectory(Root);

    private string[] ReadLines(string name) =>
        File.Exists(PathOf(name)) ? File.ReadAllText(PathOf(name)).Split('\n', StringSplitOptions.RemoveEmptyEntries) : [];

    private void WriteLines(string name, IEnumerable<string> lines) =>
        DurableFile.WriteText(PathOf(name), string.Join('\n', lines));

    private string ReadOrCreateId()
    {
        // A corrupt ID is replaced. The journal then belongs to another node and is treated as corrupt.
        if (ReadLines("node-id") is [{ Length: 16 } known] && known.All(char.IsAsciiHexDigitLower))
        {
            return known;
        }

        string id = Guid.NewGuid().ToString("N")[..16];
        DurableFile.WriteText(PathOf("node-id"), id);
        return id;
    }
}
