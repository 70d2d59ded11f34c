using System.IO.Hashing;
using DotNext.IO.Log;
using JobNode.Raft.DotNext;
using JobNode.Storage.Legacy;
using JobNode.Transport;

namespace JobNode.Storage;

/// <summary>
/// The data directory of a node: its identity, log, snapshots and list of voters. Only one process can use it at a time.
/// </summary>
internal sealed class DataFolder : IDisposable
{
    private const string SetAsidePrefix = "set-aside-";

    /// <summary>While this directory exists, the log is being moved into it.</summary>
    private const string UnfinishedAside = "set-aside.new";

    /// <summary>The snapshots of the new node, until the log is set aside.</summary>
    private const string NextSnapshots = "snapshots.new";
    private const int SumBytes = 4 + sizeof(ulong);

    private readonly FileStream _lock;

    /// <exception cref="IOException">The directory is in use by another process, or this one may not use it.</exception>
    public DataFolder(string path, bool isOldAllowed = false)
    {
        if (!isOldAllowed)
        {
            OldFolder.Refuse(path);
        }

        Root = path;
        try
        {
            DurableFile.CreateFolder(path);
            _lock = new FileStream(At("lock"), FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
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

            FinishSettingAside();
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

    public string Journal => At("journal");

    /// <summary>A file that says that there was a journal.</summary>
    public string LogNote => At("log");

    /// <summary>Whether there was a journal. If there is none now, the data is damaged.</summary>
    public bool HasLog => File.Exists(LogNote);

    /// <summary>What DotNext's own log writes, although it is not used (<see cref="RaftLog"/>).</summary>
    public string Unused => At("unused");

    public string Snapshots => At("snapshots");

    /// <summary>What happened to the cluster (<see cref="Api.Status.Logbook"/>).</summary>
    public string Logbook => At("logbook");

    /// <summary>DotNext's working copy of <see cref="SavedVoters"/>, which a crash may destroy: DotNext ignores failed syncs, and
    /// overwrites it in place if the directory for temporary files is on another file system.</summary>
    public string Voters => At("voters.working");

    /// <summary>The list of voters in DotNext's format.</summary>
    public string SavedVoters => At("voters");

    /// <summary>Ids of the nodes that formed the cluster, including this one.</summary>
    public IReadOnlyList<string> Founders
    {
        get => ReadLines("founders");
        set => WriteLines("founders", value);
    }

    /// <summary>The names and last known addresses of the voters (<see cref="AddressBook"/>).</summary>
    public IReadOnlyList<string> KnownVoters
    {
        get => ReadLines("known-voters");
        set => WriteLines("known-voters", value);
    }

    /// <summary>This node's name if it votes, which never changes. Null until <see cref="NameVoter"/> is called.</summary>
    public Uri? VoterName { get; private set; }

    /// <summary>Whether the leader is of version 0.3 or older, which does not know other names than addresses.</summary>
    public bool NamesNewVoterByAddress { get; set; }

    private static ReadOnlySpan<byte> SumMark => "sum:"u8;

    /// <summary>The list of voters with its checksum, or null if it has none, because an older build wrote it.</summary>
    private byte[]? VotersWithSum => ReadBytes(SavedVoters) is { Length: > SumBytes } list
        && list.AsSpan(^SumBytes..).StartsWith(SumMark) ? list : null;

    /// <summary>The saved list of voters as DotNext wrote it; empty if there is none.</summary>
    private byte[] VotersWithoutSum => VotersWithSum?[..^SumBytes] ?? ReadBytes(SavedVoters);

    private IEnumerable<string> PartsOfLog =>
        new[] { Journal, LogNote, Snapshots, SavedVoters, At("founders"), At("node-id"), At("voter-name") }.Where(Path.Exists);

    /// <summary>Whether this is the data directory of a node.</summary>
    public static bool Exists(string path) =>
        new[] { "node-id", UnfinishedAside, NextSnapshots }.Any(name => Path.Exists(Path.Combine(path, name)))
        && !OldFolder.HasOldId(path);

    /// <summary>
    /// Sets the log aside, so that this node starts as a new one. Keeps the latest such log, in case it has the only copy of
    /// something. If this is interrupted, the node is the old one or the new one when the directory is opened again.
    /// </summary>
    /// <param name="writeSnapshot">Writes the state of the new node into the directory that it is given.</param>
    /// <returns>The directory with the old log.</returns>
    public string SetAside(Action<string>? writeSnapshot = null)
    {
        if (writeSnapshot is not null)
        {
            DurableFile.CreateFolder(At(NextSnapshots));
            writeSnapshot(At(NextSnapshots));
        }

        // If there is nothing, the disk was full the last time, and the log is already there.
        if (PartsOfLog.Any())
        {
            Array.ForEach(Directory.GetDirectories(Root, SetAsidePrefix + "*"), old => Directory.Delete(old, recursive: true));
            DurableFile.CreateFolder(At(UnfinishedAside));
        }

        string aside = FinishSettingAside();
        NodeId = ReadOrCreateId();
        return aside;
    }

    /// <summary>Prepares a run of raft: finds out this node's name among the voters, and gives DotNext their list.</summary>
    /// <param name="address">Its current address, as a URI.</param>
    public void NameVoter(Uri address)
    {
        if (!File.Exists(SavedVoters))
        {
            File.Delete(Voters);
        }
        else if (!ReadBytes(Voters).SequenceEqual(VotersWithoutSum))
        {
            File.WriteAllBytes(Voters, VotersWithoutSum);
        }

        const string NameFile = "voter-name";
        string? name = ReadLines(NameFile).FirstOrDefault();
        if (name is null && VotersWithSum is null && (name = OldVoters.FindName(SavedVoters, address)) is not null)
        {
            WriteLines(NameFile, [name]);
        }

        // If the disk has changed the name, this node finds out that it is not one of the voters, and rejoins.
        VoterName = Uri.TryCreate(name, UriKind.Absolute, out Uri? known) ? known
            : NamesNewVoterByAddress ? address
            : Storage.VoterName.Of(NodeId);
    }

    /// <summary>Notes that there is a journal. Version 0.2 had its log in this place, and does not start with a file there. It
    /// would otherwise use these jobs without a memory of the votes that this node has given.</summary>
    public void NoteLog()
    {
        if (!HasLog)
        {
            DurableFile.WriteText(LogNote, "This data needs jobnode 0.3 or newer.\n");
        }
    }

    /// <summary>Syncs what this node has found or created at its start. The last run may have ended between a change and its
    /// sync, and DotNext writes the list of a lone voter without an event.</summary>
    public void Sync()
    {
        if (File.Exists(Voters) && !File.Exists(SavedVoters))
        {
            SecureVoters();
        }

        foreach (string folder in new[] { Snapshots, Root }.Where(Directory.Exists))
        {
            DurableFile.SyncFolder(folder);
        }
    }

    /// <summary>Saves DotNext's list of voters. Adds a checksum, which DotNext ignores.</summary>
    public void SecureVoters()
    {
        byte[] list = File.ReadAllBytes(Voters);
        DurableFile.Write(SavedVoters, stream => stream.Write([.. list, .. SumMark, .. XxHash3.Hash(list)]));
    }

    /// <exception cref="IntegrityException">The list of voters is damaged.</exception>
    public void RequireIntactVoters()
    {
        if (VotersWithSum is { } list
            && !list.AsSpan(^sizeof(ulong)..).SequenceEqual(XxHash3.Hash(list[..^SumBytes])))
        {
            throw new IntegrityException($"{SavedVoters} has changed on the disk");
        }
    }

    public void Dispose() => _lock.Dispose();

    private static byte[] ReadBytes(string path) => File.Exists(path) ? File.ReadAllBytes(path) : [];

    private string At(string name) => Path.Combine(Root, name);

    /// <summary>Does what is left of <see cref="SetAside"/>, if anything. With half of its files, a node could vote without a
    /// memory of its votes.</summary>
    /// <returns>The directory with the old log.</returns>
    private string FinishSettingAside()
    {
        string aside = At(SetAsidePrefix + DateTime.UtcNow.ToString("yyyyMMdd'T'HHmmss"));
        string unfinished = At(UnfinishedAside);
        if (Directory.Exists(unfinished))
        {
            File.Delete(Voters);
            foreach (string part in PartsOfLog)
            {
                Directory.Move(part, Path.Combine(unfinished, Path.GetFileName(part)));
            }

            DurableFile.SyncFolder(unfinished);
            Directory.Move(unfinished, aside);
            SyncBeforeNewNode();
        }

        if (Directory.Exists(At(NextSnapshots)) && PartsOfLog.Any())
        {
            // It was interrupted before anything was set aside.
            Directory.Delete(At(NextSnapshots), recursive: true);
        }
        else if (Directory.Exists(At(NextSnapshots)))
        {
            Directory.Move(At(NextSnapshots), Snapshots);
            SyncBeforeNewNode();
        }

        return aside;
    }

    /// <summary>No file of the new node may reach the disk before the last step has.</summary>
    private void SyncBeforeNewNode() => DurableFile.SyncFolder(Root);

    private string[] ReadLines(string name) =>
        File.Exists(At(name)) ? File.ReadAllText(At(name)).Split('\n', StringSplitOptions.RemoveEmptyEntries) : [];

    private void WriteLines(string name, IEnumerable<string> lines) =>
        DurableFile.WriteText(At(name), string.Join('\n', lines));

    private string ReadOrCreateId()
    {
        // If the disk has changed it, the journal is of another node, and counts as damaged.
        if (ReadLines("node-id") is [{ Length: 16 } known] && known.All(char.IsAsciiHexDigitLower))
        {
            return known;
        }

        string id = Guid.NewGuid().ToString("N")[..16];
        DurableFile.WriteText(At("node-id"), id);
        return id;
    }
}
