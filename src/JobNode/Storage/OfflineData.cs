using System.Buffers;
using System.IO.Compression;
using System.IO.Pipelines;
using DotNext.IO.Log;
using JobNode.Jobs;
using JobNode.Settings;
using JobNode.Storage.Legacy;

namespace JobNode.Storage;

/// <summary>Operations on the data directory of a stopped node. Each returns a message to print.</summary>
internal static class OfflineData
{
    /// <summary>The log index of a restored state. The new log starts after it.</summary>
    private const long FirstIndex = 1;

    /// <summary>Reads and checks the whole log and the snapshot. If asked to mend, gives a directory that still has the jobs of
    /// version 0.1 back to that version.</summary>
    /// <exception cref="InvalidDataException">The data is damaged.</exception>
    public static async Task<string> CheckAsync(string directory, CancellationToken cancellation, bool repair = false)
    {
        string? warning = LegacyDirectory.FindWarning(directory);
        if (repair && warning is not null)
        {
            return LegacyDirectory.Repair(directory);
        }

        using DataDirectory data = Open(directory);
        (JobTables tables, long lastIndex, _) = await ReadAsync(data, salvage: false, cancellation);
        return $"{directory} is intact: {Describe(tables)}, {lastIndex} log entries.{(warning is null ? "" : "\n")}{warning}";
    }

    /// <summary>Creates the data directory for a new cluster of one from a backup.</summary>
    public static async Task<string> RestoreAsync(string backupFile, string directory)
    {
        // A new file system has a lost+found.
        if (Directory.Exists(directory)
            && Directory.EnumerateFileSystemEntries(directory).Any(path => Path.GetFileName(path) != "lost+found"))
        {
            throw new IOException($"{directory} is not empty. Choose a new directory, so that nothing is overwritten.");
        }

        if (Directory.Exists(backupFile))
        {
            throw new IOException($"{backupFile} is a directory. Name a file that 'jobnode backup' has made.");
        }

        JobTables tables;
        try
        {
            await using Stream backup = backupFile == "-" ? Console.OpenStandardInput() : File.OpenRead(backupFile);
            tables = await ReadBackupAsync(backup);
        }
        catch (InvalidDataException error)
        {
            throw new InvalidDataException(
                $"{backupFile} cannot be restored: {error.Message.TrimEnd('.')}. Use another copy, or another backup. If it is "
                + "encrypted, or packed by anything but gzip, unpack it first.",
                error);
        }

        using var data = new DataDirectory(directory);
        DurableFile.CreateDirectory(data.Snapshots);
        SnapshotFile.Write(data.Snapshots, FirstIndex, term: 0, new JobSnapshot(tables).Write);
        return $"{directory} now holds {tables.Jobs.Count} jobs. Its node founds a new cluster, which nodes with empty data "
            + $"directories can join. Start it with its usual flags: jobnode serve --data-dir {InputParser.ShellQuote(directory)}";
    }

    /// <summary>
    /// Turns the survivor of a lost majority, or what is left of damaged data, into a new cluster of one. Includes entries that
    /// it does not know to be committed, because clients may have got an acknowledgement for them. Unless told to do it, only
    /// explains what would be done.
    /// </summary>
    public static async Task<string> RecoverAsync(string directory, bool apply, CancellationToken cancellation)
    {
        using DataDirectory data = Open(directory);
        (JobTables tables, _, string? corruption) = await ReadAsync(data, salvage: true, cancellation);
        string jobs = Describe(tables) + (corruption is null ? "" : $", which may not be all, because {corruption}");
        if (!apply)
        {
            return $"{directory} holds {jobs}. With --yes, this node becomes a new cluster of one. Do this only if a majority of "
                + "the voters is lost for good, on the node with the most jobs, and never on two nodes. Jobs that only the lost "
                + "voters had will be missing, and if those voters come back, there will be two clusters.";
        }

        string archive = data.Archive(
            snapshots => SnapshotFile.Write(snapshots, FirstIndex, term: 0, new JobSnapshot(tables).Write));
        return $"{directory} is now a cluster of one, with {jobs}. Start this node as usual, and the others with empty data "
            + $"directories. The old log is in {archive}.";
    }

    /// <summary>Reads a backup of any version, packed by gzip or not.</summary>
    private static async Task<JobTables> ReadBackupAsync(Stream file)
    {
        PipeReader reader = PipeReader.Create(file, new StreamPipeReaderOptions(bufferSize: 1 << 16));
        ReadResult start = await reader.ReadAtLeastAsync(LegacyBackup.Magic.Length);
        byte[] magic = start.Buffer.Slice(0, Math.Min(LegacyBackup.Magic.Length, start.Buffer.Length)).ToArray();
        reader.AdvanceTo(start.Buffer.Start);
        Stream whole = reader.AsStream();
        return magic is [0x1f, 0x8b, ..] ? await ReadBackupAsync(new GZipStream(whole, CompressionMode.Decompress))
            : LegacyBackup.Magic.SequenceEqual(magic) ? LegacyBackup.Read(whole)
            : JobSnapshot.Read(whole);
    }

    private static DataDirectory Open(string directory) => DataDirectory.Exists(directory) || LegacyDirectory.Is(directory)
        ? new DataDirectory(directory)
        : throw new IOException($"{directory} is not a data directory of jobnode. Use the node's --data-dir.");

    private static string Describe(JobTables tables) =>
        $"{tables.Jobs.Count} jobs ({tables.Pending.Count} to do, {tables.Completed.Count} to pull)";

    /// <summary>Reads the state with all log entries, even those that may not be committed. Changes nothing. If it takes the rest
    /// of damaged data, it also returns the damage.</summary>
    private static async Task<(JobTables Tables, long LastIndex, string? Corruption)> ReadAsync(
        DataDirectory data, bool salvage, CancellationToken cancellation)
    {
        string converted = Path.Combine(data.Root, "converted");
        string? corruption = null;
        try
        {
            string journal = data.Journal;
            if (LegacyLog.IsIn(data))
            {
                await LegacyLog.CopyAsync(data, journal = converted, cancellation);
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
                cancellation.ThrowIfCancellationRequested();
                machine.Apply(entry.Commands);
            }

            return (machine.Tables, index, corruption);
        }
        catch (IntegrityException error)
        {
            throw new InvalidDataException($"the log of {data.Root} is damaged: {error.Message}", error);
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
