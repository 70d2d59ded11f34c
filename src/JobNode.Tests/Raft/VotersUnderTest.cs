using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Protocol;
using JobNode.Raft.Replication;
using JobNode.Storage;

namespace JobNode.Tests.Raft;

/// <summary>The logs of several voters without a network. Stands in for DotNext and <see cref="Replicator"/>.</summary>
/// <param name="directory">The parent of the voters' data directories.</param>
/// <param name="entriesPerSnapshot">The number of entries between snapshots.</param>
internal sealed class VotersUnderTest(string directory, int entriesPerSnapshot) : IAsyncDisposable
{
    private readonly Dictionary<(int Leader, long Term, string Voter), long> _matchIndexes = [];

    public List<LogUnderTest> Logs { get; } = [];

    public static async Task<VotersUnderTest> OpenAsync(int count, string directory, int entriesPerSnapshot = int.MaxValue)
    {
        var voters = new VotersUnderTest(directory, entriesPerSnapshot);
        while (voters.Logs.Count < count)
        {
            await voters.AddAsync();
        }

        var configuration = new VoterConfiguration(version: 0, voters.Logs.Select(voter => voter.Folder.VoterName!));
        voters.Logs.ForEach(log => log.Folder.WriteVoters(configuration));
        return voters;
    }

    /// <summary>Adds an empty node that is not a voter.</summary>
    public async Task AddAsync() => Logs.Add(await OpenAsync(Logs.Count));

    public string NameOf(int voter) => Logs[voter].Folder.VoterName!.Authority;

    /// <summary>Runs an election among the reachable voters. If the candidate wins, it appends its no-op entry.</summary>
    /// <returns>The voters that granted their vote, including the candidate.</returns>
    public async Task<int[]> ElectAsync(int candidate, IReadOnlyCollection<int> reachable)
    {
        LogUnderTest log = Logs[candidate];
        var id = LogUnderTest.Node(candidate);
        long term = await log.Raft.IncrementTermAsync(id);
        var last = (await LastTermOfAsync(log), log.Log.LastIndex);
        List<int> granted = [candidate];
        foreach (int other in reachable.Where(other => other != candidate))
        {
            LogUnderTest voter = Logs[other];
            if (voter.Raft.Term < term)
            {
                await voter.Raft.UpdateTermAsync(term, resetLastVote: true);
            }

            if (voter.Raft.Term == term
                && voter.Raft.IsVotedFor(id)
                && last.CompareTo((await LastTermOfAsync(voter), voter.Log.LastIndex)) >= 0)
            {
                await voter.Raft.UpdateVotedForAsync(id);
                granted.Add(other);
            }
        }

        if (granted.Count > Logs.Count / 2)
        {
            await log.Raft.AppendAsync(new EmptyLogEntry { Term = term });
        }

        return [.. granted];
    }

    /// <summary>Catches up a follower as DotNext would: with the entries after its commit index, preceded by a snapshot if they
    /// are compacted.</summary>
    public async Task CatchUpAsync(int leader, int follower)
    {
        long term = Logs[leader].Raft.Term;
        if (Logs[follower].Raft.Term > term)
        {
            return;
        }

        if (Logs[follower].Raft.Term < term)
        {
            await Logs[follower].Raft.UpdateTermAsync(term, resetLastVote: true);
        }

        long next = Logs[follower].Log.CommitIndex + 1;
        long last = Logs[leader].Log.LastIndex;
        if (next <= last && Logs[leader].Log.Read(next, last) is [])
        {
            SnapshotFile snapshot = Logs[leader].Jobs.Snapshot!;
            await Logs[follower].Raft.AppendAsync(snapshot, snapshot.Index);
            next = snapshot.Index + 1;
        }

        await Logs[follower].Raft.AppendAsync(
            new DotNext.IO.Log.LogEntryProducer<JournalEntry>(Logs[leader].Log.Read(next, last)!), next, skipCommitted: true);
    }

    /// <summary>Delivers streamed entries. Unless the reply is lost, the leader then advances its commit index.</summary>
    /// <returns>The follower's match index.</returns>
    public async Task<long> DeliverAsync(int from, int to, AppendRequest message, bool isReplyLost = false)
    {
        long index = Logs[to].Log.HandleAppend(message);
        if (!isReplyLost)
        {
            (int, long, string) key = (from, message.Term, NameOf(to));
            _matchIndexes[key] = Math.Max(index, _matchIndexes.GetValueOrDefault(key));
            Logs[from].Log.CommitByQuorum(
                message.Term, (_, voter) => _matchIndexes.GetValueOrDefault((from, message.Term, voter)));
        }

        return index;
    }

    /// <summary>Restarts a voter without its data, which makes it a non-voting node with a new name.</summary>
    public async Task WipeAsync(int voter)
    {
        await Logs[voter].DisposeAsync();
        Directory.Delete(Path.Combine(directory, $"{voter}"), recursive: true);
        Logs[voter] = await OpenAsync(voter);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (LogUnderTest log in Logs)
        {
            await log.DisposeAsync();
        }
    }

    private static async Task<long> LastTermOfAsync(LogUnderTest log) =>
        log.Log.LastIndex == 0 ? 0 : (await log.ReadTermsAsync())[^1];

    /// <summary>With snapshots enabled, each block gets its own segment, because compaction only deletes whole
    /// segments.</summary>
    private async Task<LogUnderTest> OpenAsync(int voter)
    {
        LogUnderTest log = await LogUnderTest.OpenAsync(
            Path.Combine(directory, $"{voter}"), bytesPerFile: Math.Min(64 << 20, entriesPerSnapshot), entriesPerSnapshot);
        log.Folder.ResolveVoterName(new Uri("http://127.0.0.1/"));
        return log;
    }
}
