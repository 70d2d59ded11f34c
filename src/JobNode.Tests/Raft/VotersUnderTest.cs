using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Storage;

namespace JobNode.Tests.Raft;

/// <summary>The logs of several voters without a network, and what DotNext and <see cref="Replicator"/> do with them.</summary>
/// <param name="folder">Has a directory for each.</param>
/// <param name="entriesPerSnapshot">After how many entries they write a snapshot.</param>
internal sealed class VotersUnderTest(string folder, int entriesPerSnapshot) : IAsyncDisposable
{
    private readonly Dictionary<(int Leader, long Term, string Voter), long> _stored = [];

    public List<LogUnderTest> Logs { get; } = [];

    public static async Task<VotersUnderTest> OpenAsync(int count, string folder, int entriesPerSnapshot = int.MaxValue)
    {
        var voters = new VotersUnderTest(folder, entriesPerSnapshot);
        while (voters.Logs.Count < count)
        {
            await voters.AddAsync();
        }

        voters.Logs.ForEach(log => log.Voters.Replace(voters.Logs.Select(voter => voter.Folder.VoterName!)));
        return voters;
    }

    /// <summary>Adds a node that has no data and no vote.</summary>
    public async Task AddAsync() => Logs.Add(await OpenAsync(Logs.Count));

    public string NameOf(int voter) => Logs[voter].Folder.VoterName!.Authority;

    /// <summary>Lets a voter ask others for their votes. With a majority, it begins a new term as its leader.</summary>
    /// <returns>Those that vote for it, itself included.</returns>
    public async Task<int[]> ElectAsync(int candidate, IReadOnlyCollection<int> reachable)
    {
        LogUnderTest log = Logs[candidate];
        var id = LogUnderTest.Node(candidate);
        long term = await log.Raft.IncrementTermAsync(id);
        var last = (await LastTermOfAsync(log), log.Log.LastIndex);
        List<int> agreed = [candidate];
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
                agreed.Add(other);
            }
        }

        if (agreed.Count > Logs.Count / 2)
        {
            await log.Raft.AppendAsync(new EmptyLogEntry { Term = term });
        }

        return [.. agreed];
    }

    /// <summary>Sends what DotNext would: the entries that may be missing, or a snapshot if they are no longer there.</summary>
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

    /// <summary>Delivers new entries that a leader has sent directly, and commits them there if the answer arrives.</summary>
    /// <returns>The answer.</returns>
    public async Task<long> DeliverAsync(int from, int to, AppendRequest message, bool isAnswerLost = false)
    {
        long index = Logs[to].Log.HandleAppend(message);
        if (!isAnswerLost)
        {
            (int, long, string) key = (from, message.Term, NameOf(to));
            _stored[key] = Math.Max(index, _stored.GetValueOrDefault(key));
            Logs[from].Log.CommitByQuorum(message.Term, (_, voter) => _stored.GetValueOrDefault((from, message.Term, voter)));
        }

        return index;
    }

    /// <summary>Starts a voter again without its data. It is a new node then, with a new name, and not a voter.</summary>
    public async Task WipeAsync(int voter)
    {
        await Logs[voter].DisposeAsync();
        Directory.Delete(Path.Combine(folder, $"{voter}"), recursive: true);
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

    /// <summary>With snapshots, each block gets a file of its own, because only whole files are deleted.</summary>
    private async Task<LogUnderTest> OpenAsync(int voter)
    {
        LogUnderTest log = await LogUnderTest.OpenAsync(
            Path.Combine(folder, $"{voter}"), bytesPerFile: Math.Min(64 << 20, entriesPerSnapshot), entriesPerSnapshot);
        log.Folder.ResolveVoterName(new Uri("http://127.0.0.1/"));
        return log;
    }
}
