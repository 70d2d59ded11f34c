using System.IO.Hashing;
using System.Text.RegularExpressions;
using DotNext.IO.Log;
using JobNode.Client.Platform;
using JobNode.Jobs;
using JobNode.Platform;
using JobNode.Runtime;
using JobNode.Storage.Legacy;

namespace JobNode.Storage;

/// <summary>
/// A node's data directory: its identity, log, snapshots and voter list. A lock file keeps other processes out.
/// </summary>
internal sealed partial class DataDirectory : IDisposable
{
    public const string JournalName = "journal";
    public const string SnapshotsName = "snapshots";

    /// <summary>While this directory exists, the log is being moved into it.</summary>
    private const string PendingArchive = "set-aside.new";

    /// <summary>Holds the new node's snapshots until the old log has been archived.</summary>
    private const string NextSnapshots = "snapshots.new";
    private const int ChecksumBytes = 4 + sizeof(ulong);

    private readonly FileStream _lock;
    private readonly OpenFile _lockFile;

    /// <summary>Serializes the writes of <see cref="KnownVoters"/>, which depend on <see cref="NeededVersion"/>.</summary>
    private readonly Lock _knownVotersLock = new();
    private volatile VoterConfiguration _voters = VoterConfiguration.None;

    /// <exception cref="IOException">The directory is locked by another process, is inaccessible, or needs a newer version.
    /// </exception>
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
            _lockFile = new OpenFile(PathOf("lock"));
            FileOwner.RequireUsable(path);
            NeededVersion = VersionMarker.Read(Journal);
            NewerDataException.ThrowIfNewer(NeededVersion);
            LegacyVoters.DeleteLeftovers(SavedVoters);
            FinishArchive();
            NodeId = ReadOrCreateId();
        }
        catch (NewerDataException error)
        {
            _lock.Dispose();
            throw Explain(path, error);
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

    public string Journal => PathOf(JournalName);

    /// <summary>A marker file that records that a journal was created.</summary>
    public string LogMarker => PathOf("log");

    /// <summary>Whether a journal was ever created here. If so, a missing journal means corruption.</summary>
    public bool HasLog =>
        new[] { LogMarker, SavedVoters, PathOf("founders"), PathOf("cluster-id") }.Any(File.Exists)
        || KnownVoters.Any(line => line.StartsWith(Storage.VoterName.Of(NodeId).Authority, StringComparison.Ordinal));

    /// <summary>The version that the <see cref="VersionMarker"/> names, or null.</summary>
    public Version? NeededVersion { get; private set; }

    /// <summary>A copy of the journal's cluster ID, for when the journal is corrupt. Empty if unknown.</summary>
    public string ClusterId
    {
        get => ReadLines("cluster-id") is [var id] && ClusterIdPattern().IsMatch(id) ? id : "";
        set => WriteLines("cluster-id", [value]);
    }

    public string Snapshots => PathOf(SnapshotsName);

    /// <summary>The file with the cluster's event history.</summary>
    public string EventHistory => PathOf("logbook");

    /// <summary>The file with this node's copy of the cluster's config.</summary>
    public string Config => PathOf("rules");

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

    /// <summary>The names and last known addresses of the voters. They show that this directory has belonged to a cluster, and
    /// so outlast an <see cref="Archive"/>.</summary>
    public IReadOnlyList<string> KnownVoters
    {
        get => [.. ReadLines("known-voters").Where(line => !RollbackStop.IsLine(line))];
        set
        {
            lock (_knownVotersLock)
            {
                WriteLines("known-voters", [.. value, .. RollbackStop.LinesFor(NeededVersion)]);
            }
        }
    }

    /// <summary>A hint for the status: the other voter of a pair, while it is shut down. Older versions ignore it.</summary>
    public IReadOnlyList<string> StoppedPartner
    {
        get => ReadLines("stopped-partner");
        set => WriteLines("stopped-partner", value);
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

    private IEnumerable<string> LogPaths => new[] { Journal, LogMarker, Snapshots, SavedVoters }
        .Concat(((string[])["founders", "cluster-id", "node-id", "voter-name"]).Select(PathOf))
        .Where(Path.Exists);

    /// <summary>Whether <paramref name="path"/> is a node's data directory.</summary>
    public static bool Exists(string path) =>
        new[] { "node-id", PendingArchive, NextSnapshots }.Any(name => Path.Exists(Path.Combine(path, name)))
        && !LegacyDirectory.HasLegacyId(path);

    /// <summary>Whether one directory is a copy of the other. This needs no lock.</summary>
    public static bool HaveSameId(string first, string second) =>
        UserFiles.ReadPublic(Path.Combine(first, "node-id")) is { Length: > 0 } id
        && id == UserFiles.ReadPublic(Path.Combine(second, "node-id"));

    /// <summary>Returns the <see cref="ClusterId"/> of another directory; empty if unknown. This needs no lock.</summary>
    public static string ReadClusterId(string path) => UserFiles.ReadPublic(Path.Combine(path, "cluster-id"));

    /// <summary>Whether a node runs in the directory, on this machine or on one that shares its file system.</summary>
    public static bool IsInUse(string path)
    {
        try
        {
            File.OpenHandle(Path.Combine(path, "lock"), share: FileShare.ReadWrite).Dispose();
            return false;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return FileSystem.Current.IsLocked(error);
        }
    }

    /// <summary>Whether the directory has a log, a restored snapshot or voters to look for. This needs no lock.</summary>
    public static bool KnowsCluster(string path) => HasContent(path, "known-voters") || HasState(path);

    /// <summary>Whether the directory has a voter's log or a restored snapshot. This needs no lock.</summary>
    public static bool HasState(string path)
    {
        string snapshots = Path.Combine(path, "snapshots");
        return HasContent(path, "voters") || (Directory.Exists(snapshots) && SnapshotFile.FindNewest(snapshots) is not null);
    }

    /// <summary>Returns the error for a data directory or a backup that needs a newer version.</summary>
    public static IOException Explain(string path, NewerDataException error) => new(
        $"{path} cannot be read by jobnode {BuildInfo.Version}, because {error.Message}. It is not corrupt, so keep it, and "
        + "install that version.",
        error);

    /// <summary>
    /// Sets the log aside (<see cref="SetAsideData"/>), so that this node starts as a new one. Crash-safe: after an interruption,
    /// the directory reopens as either the old node or the new one.
    /// </summary>
    /// <param name="reason">A clause that says why.</param>
    /// <param name="writeSnapshot">Writes the new node's state into the given directory.</param>
    /// <returns>The archive directory, or null if an earlier attempt archived the log and then ran out of disk space.</returns>
    public string? Archive(string reason, Action<string>? writeSnapshot = null)
    {
        if (writeSnapshot is not null)
        {
            DurableFile.CreateDirectory(PathOf(NextSnapshots));
            writeSnapshot(PathOf(NextSnapshots));
        }

        if (LogPaths.Any())
        {
            DurableFile.CreateDirectory(PathOf(PendingArchive));
            DurableFile.WriteText(Path.Combine(PathOf(PendingArchive), SetAsideData.ReasonFile), reason + "\n");
        }

        _voters = VoterConfiguration.None;
        string? archive = FinishArchive();
        NodeId = ReadOrCreateId();
        return archive;
    }

    /// <summary>Makes this the directory of a new node without data. After a failure, it can be repeated.</summary>
    /// <param name="reason">A clause that says why.</param>
    /// <param name="knownVoters">The voters of the cluster that the new node is to join.</param>
    /// <param name="keepsLog">False if the log holds nothing.</param>
    /// <returns>The folder in which the log is kept, or null.</returns>
    public string? StartOver(string reason, IReadOnlyList<string> knownVoters, bool keepsLog)
    {
        // They are written first too, or a crash could leave a node that knows no cluster, and would bootstrap one.
        KnownVoters = knownVoters;
        string? archive = Archive(reason);
        if (archive is not null && !keepsLog)
        {
            Directory.Delete(archive, recursive: true);
        }

        KnownVoters = knownVoters;
        return keepsLog ? archive : null;
    }

    /// <summary>Makes older versions exit from now on. Does nothing for null, or if they already do.</summary>
    public void RequireVersion(Version? version)
    {
        using Lock.Scope scope = _knownVotersLock.EnterScope();
        if (version is not null && version > NeededVersion)
        {
            WriteLines("known-voters", [.. KnownVoters, .. RollbackStop.LinesFor(version)]);
            VersionMarker.Write(Journal, version);
            NeededVersion = version;
        }
    }

    /// <summary>Returns the path of a file that was deleted or replaced since this directory was opened, or null.</summary>
    public string? FindLostFile()
    {
        if (!_lockFile.IsInPlace())
        {
            return _lockFile.Path;
        }

        string[] needed = Voters.Names.Count > 0 ? [PathOf("node-id"), SavedVoters] : [PathOf("node-id")];
        return needed.FirstOrDefault(path => !File.Exists(path));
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
        if (!File.Exists(LogMarker))
        {
            DurableFile.WriteText(LogMarker, "This data needs jobnode 0.3 or newer.\n");
        }
    }

    /// <summary>
    /// Syncs the directory entries found or created at startup. The previous instance may have crashed between a change and its
    /// sync.
    /// </summary>
    public void Sync()
    {
        foreach (string directory in new[] { Snapshots, Root }.Where(Directory.Exists))
        {
            DurableFile.SyncDirectory(directory);
        }
    }

    /// <summary>Reads <see cref="Voters"/>. Each instance of a node starts with this, since a failed write may have replaced the
    /// file.</summary>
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

    [GeneratedRegex("^[0-9a-z-]+$", RegexOptions.None, matchTimeoutMilliseconds: 1_000)]
    private static partial Regex ClusterIdPattern();

    public byte[] ReadRules() => ReadBytes(Config);

    private static bool HasContent(string path, string name) =>
        new FileInfo(Path.Combine(path, name)) is { Exists: true, Length: > 0 };

    private static byte[] ReadBytes(string path) => File.Exists(path) ? File.ReadAllBytes(path) : [];

    private string PathOf(string name) => Path.Combine(Root, name);

    /// <summary>
    /// Completes or rolls back a pending <see cref="Archive"/>, if any. With only some of its files, a node could vote with no
    /// record of its earlier votes.
    /// </summary>
    /// <returns>The archive directory, or null if none was pending.</returns>
    private string? FinishArchive()
    {
        string? archive = null;
        string unfinished = PathOf(PendingArchive);
        if (Directory.Exists(unfinished))
        {
            foreach (string part in LogPaths)
            {
                Directory.Move(part, Path.Combine(unfinished, Path.GetFileName(part)));
            }

            DurableFile.SyncDirectory(unfinished);
            archive = ChooseArchivePath();
            Directory.Move(unfinished, archive);
            NeededVersion = null;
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

    private string ChooseArchivePath()
    {
        string first = PathOf(SetAsideData.Prefix + DateTime.UtcNow.ToString("yyyyMMdd'T'HHmmss"));
        string path = first;
        for (int number = 2; Path.Exists(path); number++)
        {
            path = $"{first}-{number}";
        }

        return path;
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
