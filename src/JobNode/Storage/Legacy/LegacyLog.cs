// Needed for data directories of version 0.2.
using System.Buffers.Binary;
using System.Globalization;
using DotNext.IO;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;

namespace JobNode.Storage.Legacy;

/// <summary>Converts the DotNext write-ahead log that jobnode 0.2 used to a <see cref="Journal"/>.</summary>
internal static class LegacyLog
{
    private const int EntriesPerSync = 1_000;

    /// <summary>The options with which version 0.2 opened its log.</summary>
    public static WriteAheadLog.Options OptionsFor(string directory) => new()
    {
        Location = directory,
        ChunkSize = 1 << 20,
        HashAlgorithm = WriteAheadLog.IntegrityHashAlgorithm.Crc32,

        // With memory-mapped files, a full disk would kill the process (SIGBUS).
        MemoryManagement = WriteAheadLog.MemoryManagementStrategy.PrivateMemory,
    };

    /// <summary>Whether the legacy log is still unconverted. Its directory occupies the path of today's marker file.</summary>
    public static bool IsIn(DataDirectory data) => !Directory.Exists(data.Journal) && Directory.Exists(data.LogMarker);

    /// <summary>Converts the legacy log, if there is one. If interrupted, the next call completes the conversion.</summary>
    public static async Task ConvertAsync(DataDirectory data, CancellationToken token)
    {
        if (IsIn(data))
        {
            string unfinished = data.Journal + ".new";
            if (Directory.Exists(unfinished))
            {
                Directory.Delete(unfinished, recursive: true);
            }

            await CopyAsync(data, unfinished, token);
            Directory.Move(unfinished, data.Journal);
            DurableFile.SyncDirectory(data.Root);
        }

        if (Directory.Exists(data.LogMarker))
        {
            Directory.Delete(data.LogMarker, recursive: true);
        }
    }

    /// <summary>Copies the term, the vote, and all entries after the snapshot, committed or not.</summary>
    public static async Task CopyAsync(DataDirectory data, string destination, CancellationToken token)
    {
        SnapshotFile? snapshot = Directory.Exists(data.Snapshots) ? SnapshotFile.FindNewest(data.Snapshots) : null;
        TruncateOverwritten(data.LogMarker);
        await using var old = new WriteAheadLog(OptionsFor(data.LogMarker), new SnapshotOnlyStateMachine(snapshot));
        await old.InitializeAsync(token);
        using var journal = new Journal(destination, _ => { });
        long offset = journal.AddVote(((IPersistentState)old).Term, ReadVote(data.LogMarker));
        for (long index = (snapshot?.Index ?? 0) + 1; index <= old.LastEntryIndex; index++)
        {
            using WriteAheadLog.LogEntryReader reader = await old.ReadAsync(index, index, token);
            foreach (LogEntry entry in reader)
            {
                var copy = new JournalEntry(
                    index, entry.Term, entry.IsConfiguration, await entry.ToByteArrayAsync(token: token));
                journal.Add(copy);
                offset = copy.Offset;
            }

            if (index % EntriesPerSync == 0)
            {
                await journal.SyncAsync(offset);
            }
        }

        await journal.SyncAsync(offset);
    }

    /// <summary>Parses DotNext's state file: a has-voted flag (1 byte), the vote, and the term (8 bytes).</summary>
    private static byte[] ReadVote(string directory)
    {
        byte[] state = File.ReadAllBytes(Path.Combine(directory, "state"));
        return state[0] == 0 ? [] : state[1..(1 + ClusterMemberId.Size)];
    }

    /// <summary>
    /// A power failure while entries were being overwritten can leave their new metadata without their content, which looks like
    /// corruption. Those entries were never committed, so this truncates the log before them.
    /// </summary>
    private static void TruncateOverwritten(string directory)
    {
        string marker = Path.Combine(directory, "overwriting-from");
        if (!File.Exists(marker))
        {
            return;
        }

        // DotNext's checkpoint file: version (4 bytes), commit index (8), last index (8).
        const int LastIndexOffset = 12;
        long lastKept = long.Parse(File.ReadAllText(marker), CultureInfo.InvariantCulture) - 1;
        using (FileStream checkpoint = File.Open(Path.Combine(directory, "checkpoint"), FileMode.Open))
        {
            byte[] content = new byte[LastIndexOffset + sizeof(long)];
            checkpoint.ReadExactly(content);
            long last = Math.Min(lastKept, BinaryPrimitives.ReadInt64LittleEndian(content.AsSpan(LastIndexOffset)));
            BinaryPrimitives.WriteInt64LittleEndian(content.AsSpan(LastIndexOffset), last);
            checkpoint.Position = 0;
            checkpoint.Write(content);
            DurableFile.Sync(checkpoint);
        }

        File.Delete(marker);
        DurableFile.SyncDirectory(directory);
    }

    /// <summary>A stub that only tells the log which entries the newest snapshot covers.</summary>
    private sealed class SnapshotOnlyStateMachine(ISnapshot? snapshot) : IStateMachine
    {
        public ISnapshot? Snapshot => snapshot;

        public ValueTask<long> ApplyAsync(LogEntry entry, CancellationToken token) => new(entry.Index);

        public ValueTask ReclaimGarbageAsync(long watermark, CancellationToken token) => ValueTask.CompletedTask;
    }
}
