using System.IO.Hashing;
using System.IO.Pipelines;
using DotNext.IO;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;
using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Platform;
using JobNode.Runtime;

namespace JobNode.Storage;

/// <summary>A snapshot on disk. The file name holds the index and term of the last entry that it covers.</summary>
internal sealed class SnapshotFile(FileInfo file, long index, long term) : ISnapshot
{
    private const int ChunkBytes = 1 << 20;
    private const int MaxUnsyncedBytes = 4 << 20;
    private const string Prefix = "snapshot-";

    private ulong _checksum;
    private long _length;

    public FileInfo File => file;

    public long Index => index;

    public long Term => term;

    /// <summary>Whether the file no longer matches its recorded checksum. A receiver would reject it.</summary>
    public bool IsCorrupt { get; private set; }

    /// <summary>Whether the file still exists, with the size that it had at <see cref="RecordChecksum"/>.</summary>
    public bool IsInPlace => new FileInfo(file.FullName) is { Exists: true } now && now.Length == _length;

    long? IDataTransferObject.Length => file.Length;

    bool IDataTransferObject.IsReusable => true;

    public static SnapshotFile Write(string directory, long index, long term, Action<FileStream> write)
    {
        string path = Path.Combine(directory, $"{Prefix}{index}-{term}");
        DurableFile.Write(path, write);
        return new SnapshotFile(new FileInfo(path), index, term).RecordChecksum();
    }

    /// <summary>
    /// Returns a step for a long write to call as it goes. The journal's syncs queue behind a snapshot's, so a single one at its
    /// end would delay them by seconds.
    /// </summary>
    public static Action SyncInSteps(FileStream stream)
    {
        long synced = 0;
        return () =>
        {
            if (stream.Position - synced >= MaxUnsyncedBytes)
            {
                DurableFile.Sync(stream);
                synced = stream.Position;
            }
        };
    }

    /// <summary>Renames a complete, synced file in the directory to a snapshot.</summary>
    public static SnapshotFile Adopt(string file, string directory, long index, long term)
    {
        string path = Path.Combine(directory, $"{Prefix}{index}-{term}");
        FileSystem.Current.Replace(file, path);
        DurableFile.SyncDirectory(directory);
        return new SnapshotFile(new FileInfo(path), index, term).RecordChecksum();
    }

    public static SnapshotFile? FindNewest(string directory) => Find(directory).MaxBy(snapshot => snapshot.Index);

    /// <summary>Returns a unique path for a file that counts as an unfinished snapshot.</summary>
    public static string NewTempPath(string directory) =>
        Path.Combine(directory, $"{Prefix}{Guid.NewGuid():N}{DurableFile.TempSuffix}");

    /// <summary>Deletes what a crash has left of a snapshot.</summary>
    public static void DeleteUnfinished(string directory) =>
        Array.ForEach(Directory.GetFiles(directory, $"{Prefix}*{DurableFile.TempSuffix}"), System.IO.File.Delete);

    public void DeleteOlder()
    {
        foreach (SnapshotFile old in Find(file.DirectoryName!).Where(snapshot => snapshot.Index < index))
        {
            old.File.Delete();
        }
    }

    /// <summary>Streams a snapshot from the leader into a file, and syncs it.</summary>
    public static async Task ReceiveAsync(IDataTransferObject snapshot, string path, CancellationToken token)
    {
        var pipe = new Pipe(new PipeOptions(pauseWriterThreshold: ChunkBytes, resumeWriterThreshold: ChunkBytes / 2));
        Task writing = DedicatedThread.RunAsync(() =>
        {
            try
            {
                using FileStream stream = DurableFile.Create(path);
                pipe.Reader.AsStream().CopyTo(stream);
                DurableFile.Sync(stream);
                pipe.Reader.Complete();
            }
            catch (Exception error)
            {
                pipe.Reader.Complete(error);
                throw;
            }
        });
        try
        {
            await snapshot.WriteToAsync(IAsyncBinaryWriter.Create(pipe.Writer.AsStream(), new byte[1 << 16]), token);
            await pipe.Writer.CompleteAsync();
        }
        catch (Exception error)
        {
            await pipe.Writer.CompleteAsync(error);
        }

        // This rethrows a failure from either end of the pipe.
        await writing;
    }

    /// <exception cref="InvalidDataException">The snapshot is corrupt.</exception>
    public static JobTables Load(string path, TransferProgress? progress = null)
    {
        using FileStream stream = new ProgressStream(path, progress);
        try
        {
            return JobSnapshot.Read(stream);
        }
        catch (InvalidDataException error)
        {
            throw new InvalidDataException($"{path} is corrupt: {error.Message}", error);
        }
    }

    /// <summary>
    /// Records the checksum of a file that was just verified, so that later corruption is detected when sending.
    /// </summary>
    public SnapshotFile RecordChecksum()
    {
        using FileStream stream = file.OpenRead();
        var checksum = new XxHash3();
        checksum.Append(stream);
        _checksum = checksum.GetCurrentHashAsUInt64();
        _length = stream.Position;
        return this;
    }

    public async ValueTask WriteToAsync<TWriter>(TWriter writer, CancellationToken token)
        where TWriter : IAsyncBinaryWriter
    {
        // A newer snapshot may delete this one while it is being sent.
        await using FileStream stream = file.Open(FileMode.Open, FileAccess.Read, FileShare.Read | FileShare.Delete);
        var checksum = new XxHash3();
        byte[] bytes = new byte[ChunkBytes];
        for (long left = file.Length; left > 0;)
        {
            int count = await DedicatedThread.RunAsync(() => stream.Read(bytes));
            checksum.Append(bytes.AsSpan(0, count));
            left -= count;

            // Withhold the last chunk, so that the receiver does not replace its state with a corrupt snapshot.
            if (count == 0 || (left <= 0 && checksum.GetCurrentHashAsUInt64() != _checksum))
            {
                IsCorrupt = true;
                throw new IntegrityException($"{file} has a checksum mismatch");
            }

            await writer.Invoke(bytes.AsMemory(0, count), token);
        }
    }

    private static List<SnapshotFile> Find(string directory)
    {
        var found = new List<SnapshotFile>();
        foreach (FileInfo file in new DirectoryInfo(directory).EnumerateFiles(Prefix + "*"))
        {
            string[] parts = file.Name.Split('-');
            if (parts.Length == 3 && long.TryParse(parts[1], out long index) && long.TryParse(parts[2], out long term))
            {
                found.Add(new SnapshotFile(file, index, term));
            }
        }

        return found;
    }

    private sealed class ProgressStream(string path, TransferProgress? progress)
        : FileStream(path, FileMode.Open, FileAccess.Read)
    {
        /// <summary>In a class derived from <see cref="FileStream"/>, the span overload also calls this one.</summary>
        public override int Read(byte[] buffer, int offset, int count)
        {
            progress?.Step();
            return base.Read(buffer, offset, count);
        }
    }
}
