// Needed for data directories of version 0.2.
using System.Buffers.Binary;
using System.Globalization;
using DotNext.IO;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;

namespace JobNode.Storage.Legacy;

/// <summary>Converts the log of jobnode 0.2, which was DotNext's, to a <see cref="Journal"/>.</summary>
internal static class LegacyLog
{
    private const int EntriesPerSync = 1_000;

    /// <summary>The settings of DotNext's own log.</summary>
    public static WriteAheadLog.Options OptionsFor(string directory) => new()
    {
        Location = directory,
        ChunkSize = 1 << 20,
        HashAlgorithm = WriteAheadLog.IntegrityHashAlgorithm.Crc32,

        // With mapped memory, a full disk would kill the process (SIGBUS).
        MemoryManagement = WriteAheadLog.MemoryManagementStrategy.PrivateMemory,
    };

    /// <summary>Whether the old log is still in use. It has the place of what is now a file.</summary>
    public static bool IsIn(DataDirectory data) => !Directory.Exists(data.Journal) && Directory.Exists(data.LogMarker);

    /// <summary>Converts the old log, if there is one. If this is interrupted, the next call completes it.</summary>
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

    /// <summary>Copies the term, the vote, and all entries after the snapshot, whether they are committed or not.</summary>
    public static async Task CopyAsync(DataDirectory data, string destination, CancellationToken token)
    {
        SnapshotFile? snapshot = Directory.Exists(data.Snapshots) ? SnapshotFile.FindNewest(data.Snapshots) : null;
        ForgetOverwritten(data.LogMarker);
        await using var old = new WriteAheadLog(OptionsFor(data.LogMarker), new Covered(snapshot));
        await old.InitializeAsync(token);
        using var journal = new Journal(destination, _ => { });
        long place = journal.AddVote(((IPersistentState)old).Term, ReadVote(data.LogMarker));
        for (long index = (snapshot?.Index ?? 0) + 1; index <= old.LastEntryIndex; index++)
        {
            using WriteAheadLog.LogEntryReader reader = await old.ReadAsync(index, index, token);
            foreach (LogEntry entry in reader)
            {
                var copy = new JournalEntry(
                    index, entry.Term, entry.IsConfiguration, await entry.ToByteArrayAsync(token: token));
                journal.Add(copy);
                place = copy.Offset;
            }

            if (index % EntriesPerSync == 0)
            {
                await journal.SyncAsync(place);
            }
        }

        await journal.SyncAsync(place);
    }

    /// <summary>Reads DotNext's file: whether there is a vote (1 byte), the vote, the term (8 bytes).</summary>
    private static byte[] ReadVote(string folder)
    {
        byte[] state = File.ReadAllBytes(Path.Combine(folder, "state"));
        return state[0] == 0 ? [] : state[1..(1 + ClusterMemberId.Size)];
    }

    /// <summary>
    /// If the power failed while entries were being replaced, the log seems to be damaged, because it has their new metadata but
    /// not their content. They were never committed, so this ends the log before them.
    /// </summary>
    private static void ForgetOverwritten(string folder)
    {
        string note = Path.Combine(folder, "overwriting-from");
        if (!File.Exists(note))
        {
            return;
        }

        // DotNext's checkpoint file: four bytes for the version, then eight each for the committed and the last index.
        const int LastIndexAt = 12;
        long lastKept = long.Parse(File.ReadAllText(note), CultureInfo.InvariantCulture) - 1;
        using (FileStream checkpoint = File.Open(Path.Combine(folder, "checkpoint"), FileMode.Open))
        {
            byte[] content = new byte[LastIndexAt + sizeof(long)];
            checkpoint.ReadExactly(content);
            long last = Math.Min(lastKept, BinaryPrimitives.ReadInt64LittleEndian(content.AsSpan(LastIndexAt)));
            BinaryPrimitives.WriteInt64LittleEndian(content.AsSpan(LastIndexAt), last);
            checkpoint.Position = 0;
            checkpoint.Write(content);
            DurableFile.Sync(checkpoint);
        }

        File.Delete(note);
        DurableFile.SyncDirectory(folder);
    }

    /// <summary>Stands for the state, of which the newest snapshot has everything up to some entry.</summary>
    private sealed class Covered(ISnapshot? snapshot) : IStateMachine
    {
        public ISnapshot? Snapshot => snapshot;

        public ValueTask<long> ApplyAsync(LogEntry entry, CancellationToken token) => new(entry.Index);

        public ValueTask ReclaimGarbageAsync(long watermark, CancellationToken token) => ValueTask.CompletedTask;
    }
}
