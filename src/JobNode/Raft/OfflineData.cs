using System.Buffers;
using System.IO.Compression;
using System.IO.Pipelines;
using DotNext.IO.Log;
using JobNode.Client.Http;
using JobNode.Client.Platform;
using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Platform;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Settings.Text;
using JobNode.Storage;
using JobNode.Storage.Legacy;

namespace JobNode.Raft;

/// <summary>Operations on backups, and on the data directory of a stopped node. Each returns a message to print.</summary>
internal static class OfflineData
{
    /// <summary>The log index of a restored state. The new log starts after it.</summary>
    private const long FirstIndex = 1;

    /// <summary>
    /// Verifies the whole log and the snapshot. With <paramref name="repair"/>, reverts a directory that still holds version 0.1
    /// jobs to that version.
    /// </summary>
    /// <exception cref="InvalidDataException">The data is corrupt.</exception>
    public static async Task<string> CheckAsync(string directory, CancellationToken token, bool repair = false)
    {
        string? warning = LegacyDirectory.FindWarning(directory);
        if (repair && warning is not null)
        {
            return LegacyDirectory.Repair(directory);
        }

        using DataDirectory data = Open(directory, otherUse: ", or the file of a backup");
        (JobTables tables, long lastIndex, _) = await ReadAsync(data, salvage: false, token);
        return $"{directory} is intact: {Describe(tables)}, {HumanFormat.Count(lastIndex, "log entry", "log entries")}."
            + (data.ClusterId is { Length: > 0 } cluster ? $" It belongs to cluster {cluster}." : "")
            + (warning is null ? "" : $"\n{warning}");
    }

    /// <summary>Reads a backup as a restore does, and writes nothing.</summary>
    /// <exception cref="InvalidDataException">It cannot be restored.</exception>
    public static async Task<string> CheckBackupAsync(string backupFile)
    {
        JobTables tables = await ReadBackupAsync(backupFile, choice: "");
        string name = backupFile == "-" ? "The backup" : backupFile;
        return $"{name} can be restored: {Describe(tables)}, {HumanFormat.Count(tables.Batches.Count, "batch", "batches")}, "
            + $"{HumanFormat.Count(tables.Config.Current.Tokens.Count, "stored token")}.";
    }

    /// <summary>Creates the data directory of a new single-node cluster from a backup, or a directory's latest.</summary>
    public static async Task<string> RestoreAsync(string backupFile, string directory, StateFolders? folders = null)
    {
        if (Directory.Exists(directory) && !Directory.EnumerateFileSystemEntries(directory).All(HoldsNoData))
        {
            throw new IOException($"{directory} is not empty. Choose a new directory, or stop its node and move its contents "
                + "aside. If it has a folder 'credentials', restore beside that, because a backup has no keys.");
        }

        string choice = "";
        if (Directory.Exists(backupFile))
        {
            string latest = BackupDirectory.ChooseLatest(backupFile);
            IEnumerable<string> older = BackupDirectory.List(backupFile).Where(name => name != latest).DefaultIfEmpty("none");
            choice = $"The newest backup is {latest}; older ones: {string.Join(", ", older)}.";
            backupFile = Path.Combine(backupFile, latest);
        }

        JobTables tables = await ReadBackupAsync(backupFile, choice);
        using var data = new DataDirectory(directory);
        string access = DescribeAccess(tables.Config.Current, directory);
        SaveConfig(data, tables);
        DurableFile.CreateDirectory(data.Snapshots);
        WriteSnapshot(data.Snapshots, tables);
        MarkVersion(data, tables);
        string restored = (choice.Length > 0 ? choice + "\n" : "") + access
            + $"{directory} now holds {HumanFormat.Count(tables.Jobs.Count, "job")}.";
        var commands = new NodeCommands(folders ?? StateFolders.None, directory);
        if (LacksCredentials(tables, directory))
        {
            return $"{restored} A backup has no signing key, so found its cluster anew with: {commands.Line("init")}";
        }

        string start = commands.IsService
            ? $"Start it with: {NodeCommands.StartService}"
            : $"Start it with its usual flags: jobnode serve --data-dir {Shell.Quote(directory)}";
        return $"{restored} Its node bootstraps a new cluster, which nodes with empty data directories can join. {start}";
    }

    /// <summary>
    /// Turns the survivor of a lost quorum, or whatever is readable of corrupt data, into a new single-node cluster. Includes
    /// entries not known to be committed, because clients may have received acknowledgments for them. Without
    /// <paramref name="apply"/>, this is a dry run.
    /// </summary>
    public static async Task<string> RecoverAsync(string directory, bool apply, CancellationToken token)
    {
        using DataDirectory data = Open(directory);
        (JobTables tables, _, string? corruption) = await ReadAsync(data, salvage: true, token);
        string jobs = Describe(tables) + (corruption is null ? "" : $", which may not be all, because {corruption}");
        string access = tables.Config.Current.Tokens.Equals(KnownConfig.Load(data).Tokens)
            ? ""
            : " Its log has other tokens than this node last knew, and without any, the cluster may be open: check "
                + "'jobnode tokens list' once it runs.";
        if (!apply)
        {
            return $"{directory} holds {jobs}. With --yes, this node becomes a new cluster of one. Do this only if a majority of "
                + "the voters is lost for good, on the node with the most jobs, and never on two nodes. Jobs that only the lost "
                + $"voters had will be missing, and if those voters come back, there will be two clusters.{access}";
        }

        string? archive = data.Archive(
            $"'jobnode recover' made a new cluster of its {jobs}", snapshots => WriteSnapshot(snapshots, tables));
        data.KnownVoters = [];
        MarkVersion(data, tables);
        string recovered = $"{directory} is now a cluster of one, with {jobs}.";
        if (LacksCredentials(tables, directory))
        {
            return $"{recovered} The old log is in {archive}. This directory lacks its cluster's credentials, so give it a new "
                + $"CA, which drops all stored tokens: {new NodeCommands(StateFolders.None, directory).Line("init")}";
        }

        string others = NodeCredentials.Find(directory) is null
            ? "the others with empty data directories"
            : "add the others with 'jobnode join' and empty data directories";
        return $"{recovered} Start this node as usual, and {others}. The old log is in {archive}.{access}";
    }

    /// <summary>Reads the state of a directory that the caller has locked.</summary>
    /// <exception cref="InvalidDataException">The data is corrupt.</exception>
    public static async Task<JobTables> ReadStateAsync(DataDirectory data, CancellationToken token) =>
        (await ReadAsync(data, salvage: false, token)).Tables;

    /// <summary>
    /// Whether the state belongs to a cluster from <c>jobnode init</c>, but the directory has no credentials. A node started on
    /// it would require tokens, yet run without TLS.
    /// </summary>
    private static bool LacksCredentials(JobTables tables, string directory) =>
        !tables.Config.Current.Authority.IsEmpty && NodeCredentials.Find(directory) is null;

    /// <summary>Returns a line that says who can use a cluster with the config of a backup.</summary>
    private static string DescribeAccess(ClusterConfig config, string directory)
    {
        const string Add = "'jobnode tokens add NAME --scopes SCOPE,SCOPE'";
        const string Renew = $"Log in again, and give programs new ones with {Add}.";
        NodeCredentials? credentials = NodeCredentials.Find(directory);
        if (!config.RequiresTokens)
        {
            return credentials is null
                ? "This backup has no stored tokens, so the cluster will be open to anyone who can connect, unless its nodes "
                    + $"have --api-token-file. 'jobnode init' or {Add} closes it.\n"
                : $"This backup is from before 'jobnode init', so all stored tokens and invitations are dropped. {Renew}\n";
        }

        bool keepsCa = credentials is not null && NodeCredentials.FingerprintOf(credentials.ReadCa()) == config.Authority;
        if (!config.Authority.IsEmpty && !keepsCa)
        {
            return $"{directory} lacks this backup's CA. With another one, all its stored tokens and invitations are "
                + $"dropped. {Renew}\n";
        }

        return "Tokens, invitations and nodes that were revoked after this backup are valid again: revoke them once more. Tokens "
            + "and invitations that were added after it are dropped.\n";
    }

    /// <summary>
    /// Writes the backup's config to the node's local copy, so that its tokens are required from startup. Otherwise the node
    /// would serve the restored jobs without them until it becomes the leader.
    /// </summary>
    private static void SaveConfig(DataDirectory data, JobTables tables)
    {
        if (!tables.Config.IsEmpty || File.Exists(data.Config))
        {
            KnownConfig.Save(data, KnownConfig.ForNodes(tables.Config.Current));
        }
    }

    private static void WriteSnapshot(string directory, JobTables tables) =>
        SnapshotFile.Write(directory, FirstIndex, term: 0, LogProtocol.ToSnapshot(tables).Write);

    private static void MarkVersion(DataDirectory data, JobTables tables)
    {
        DurableFile.CreateDirectory(data.Journal);
        data.RequireVersion(LogProtocol.VersionOf(LogProtocol.RequiredBy(tables)));
    }

    /// <summary>
    /// Recognizes what a freshly formatted file system contains, what an interrupted restore leaves, what a running node
    /// writes after its directory was emptied, and the credentials with which the cluster is to go on.
    /// </summary>
    private static bool HoldsNoData(string path) => Path.GetFileName(path) switch
    {
        "lost+found" or "lock" or "node-id" or "node-id.new" or "logbook" or "known-voters" or "rules" => true,
        SavedLogin.NodeFolder => true,
        "snapshots" => Directory.Exists(path)
            && Directory.EnumerateFileSystemEntries(path).All(file => file.EndsWith(".new", StringComparison.Ordinal)),
        _ => false,
    };

    /// <param name="backupFile">A path, or "-" for standard input.</param>
    /// <param name="choice">Names the other backups, if this one was chosen from a directory.</param>
    private static async Task<JobTables> ReadBackupAsync(string backupFile, string choice)
    {
        try
        {
            await using Stream backup = UserFile.OpenRead(backupFile);
            return await ReadBackupAsync(backup);
        }
        catch (NewerDataException error)
        {
            throw DataDirectory.Explain(backupFile, error);
        }
        catch (InvalidDataException error)
        {
            throw new InvalidDataException(
                $"{backupFile} cannot be restored: {error.Message.TrimEnd('.')}. Use another copy, or another backup. If it is "
                + $"encrypted, or compressed with anything but gzip, decode it first. {choice}".TrimEnd(),
                error);
        }
    }

    /// <summary>Reads a backup of any version, optionally gzip-compressed.</summary>
    private static async Task<JobTables> ReadBackupAsync(Stream file)
    {
        PipeReader reader = PipeReader.Create(file, new StreamPipeReaderOptions(bufferSize: 1 << 16));
        ReadResult start = await reader.ReadAtLeastAsync(LegacyBackup.Magic.Length);
        byte[] magic = start.Buffer.Slice(0, Math.Min(LegacyBackup.Magic.Length, start.Buffer.Length)).ToArray();
        reader.AdvanceTo(start.Buffer.Start);
        Stream stream = reader.AsStream();
        bool isGzip = magic is [0x1f, 0x8b, ..];
        if (isGzip)
        {
            return await ReadBackupAsync(new GZipStream(stream, CompressionMode.Decompress));
        }

        if (LegacyBackup.Magic.SequenceEqual(magic))
        {
            return LegacyBackup.Read(stream);
        }

        return JobSnapshot.Read(stream);
    }

    private static DataDirectory Open(string directory, string otherUse = "")
    {
        if (!DataDirectory.Exists(directory) && !LegacyDirectory.Is(directory))
        {
            throw new IOException($"{directory} is not a jobnode data directory. Use the node's --data-dir{otherUse}.");
        }

        return new DataDirectory(directory);
    }

    private static string Describe(JobTables tables) =>
        $"{HumanFormat.Count(tables.Jobs.Count, "job")} ({tables.Queues.Pending.Count} pending, "
        + $"{tables.Queues.Completed.Count} to pull)";

    /// <summary>
    /// Rebuilds the state from the snapshot and all log entries, committed or not, without modifying the data. With
    /// <paramref name="salvage"/>, reads what it can of corrupt data and also returns the first error.
    /// </summary>
    private static async Task<(JobTables Tables, long LastIndex, string? Corruption)> ReadAsync(
        DataDirectory data, bool salvage, CancellationToken token)
    {
        string converted = Path.Combine(data.Root, "converted");
        string? corruption = null;
        try
        {
            string journal = data.Journal;
            if (LegacyLog.IsIn(data))
            {
                journal = converted;
                await LegacyLog.CopyAsync(data, journal, token);
            }

            var machine = new JobStateMachine();
            var entries = new LogTail();
            long index = 0;
            Check(() => Journal.Read(journal, entries.Add, mayBeNew: !data.HasLog));
            if (Directory.Exists(data.Snapshots) && SnapshotFile.FindNewest(data.Snapshots) is { } snapshot)
            {
                Check(() => machine.Tables = SnapshotFile.Load(snapshot.File.FullName));
                index = snapshot.Index;
            }

            Check(() => entries.RequireAllAfter(index));
            for (index = Math.Max(index, entries.FirstIndex - 1); entries.Find(index + 1) is { } entry; index++)
            {
                token.ThrowIfCancellationRequested();
                machine.Apply(entry.Commands);
            }

            return (machine.Tables, index, corruption);
        }
        catch (NewerDataException error)
        {
            throw DataDirectory.Explain(data.Root, error);
        }
        catch (IntegrityException error)
        {
            throw new InvalidDataException($"the log in {data.Root} is corrupt: {error.Message}", error);
        }
        finally
        {
            if (Directory.Exists(converted))
            {
                Directory.Delete(converted, recursive: true);
            }
        }

        void Check(Action read)
        {
            try
            {
                read();
            }
            catch (Exception error) when (salvage && error is IntegrityException or InvalidDataException)
            {
                corruption ??= error.Message;
            }
        }
    }
}
