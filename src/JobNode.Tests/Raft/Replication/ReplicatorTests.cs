using Google.Protobuf;
using JobNode.Protocol;
using JobNode.Raft.Proposing;
using JobNode.Raft.Replication;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Raft.Replication;

/// <summary>Tests streaming replication, mostly on bare logs without a network.</summary>
public sealed class ReplicatorTests : IDisposable
{
    private readonly TempPath _root = TempPath.CreateDirectory();

    [Theory]
    [Seeds(3, quick: 3)]
    public Task Committed_entries_never_change_in_one_random_run(int seed) => RunAsync(voters: 3 + (seed % 3), seed);

    [Theory]
    [InlineData(3)]
    [InlineData(4)]
    [InlineData(5)]
    [SystemTest]
    public async Task Committed_entries_never_change_under_message_loss_delay_and_duplication(int voters)
    {
        int committed = 0;
        for (int seed = 1; seed <= 12; seed++)
        {
            committed += await RunAsync(voters, seed);
        }

        Assert.True(committed > 200, $"only {committed} entries were committed");
    }

    [Fact]
    public async Task Replication_falls_back_to_DotNext_until_the_streams_reconnect()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        for (int loss = 0; loss < 2; loss++)
        {
            await UntilStreamsAsync(reachQuorum: true);
            cluster.Network.RejectsFramedConnections = true;
            cluster.Network.Cut(cluster.PortOf(await cluster.WaitForLeaderAsync()));
            cluster.Network.Heal();
            await cluster.EnqueueAsync(0);
            await UntilStreamsAsync(reachQuorum: false);
            await cluster.EnqueueAsync(1);
            cluster.Network.RejectsFramedConnections = false;
        }

        await UntilStreamsAsync(reachQuorum: true);

        Task UntilStreamsAsync(bool reachQuorum) => Wait.UntilAsync(
            () => cluster.Leader() is >= 0 and int leader
                && cluster.Get<Replicator>(leader).StreamsToQuorum == reachQuorum,
            $"the streams {(reachQuorum ? "reach" : "do not reach")} a quorum");
    }

    [Fact]
    public async Task An_entry_is_committed_once_a_quorum_has_it()
    {
        await using VotersUnderTest cluster = await VotersUnderTest.OpenAsync(5, Path.Combine(_root, "count"));
        LogUnderTest leader = cluster.Logs[0];
        await cluster.ElectAsync(0, [1, 2]);
        long term = leader.Log.Term;
        long index = leader.Log.Append(term, LogUnderTest.EntryOf(term).Content.ToArray(), proposed: null);

        Assert.False(leader.Log.CommitByQuorum(term, (_, voter) => voter == cluster.NameOf(1) ? index : 0));
        Assert.Equal(0, leader.Log.CommitIndex);

        await leader.Log.SyncAsync(index);
        Assert.True(leader.Log.CommitByQuorum(
            term, (_, voter) => voter == cluster.NameOf(1) || voter == cluster.NameOf(4) ? index : 0));
        Assert.Equal(index, leader.Log.CommitIndex);
    }

    [Fact]
    public async Task A_follower_appends_streamed_entries_only_after_an_entry_of_the_same_term()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(Path.Combine(_root, "follower"));
        await log.Raft.UpdateTermAsync(2, resetLastVote: true);
        ByteString entry = ByteString.CopyFrom(LogUnderTest.EntryOf(term: 2).Content.Span);

        Assert.Equal(0, log.Log.HandleAppend(new AppendRequest { Term = 2, First = 1, Entries = { entry } }));
        await log.AppendAsync(1, 1, 2);
        Assert.Equal(0, log.Log.HandleAppend(new AppendRequest { Term = 1, First = 3, Entries = { entry } }));
        Assert.Equal(2, log.Log.HandleAppend(new AppendRequest { Term = 2, First = 4, Entries = { entry } }));
        Assert.Equal(4, log.Log.HandleAppend(new AppendRequest { Term = 2, First = 3, Entries = { entry, entry } }));
        Assert.Equal(4, log.Log.HandleAppend(new AppendRequest { Term = 2, First = 3, Entries = { entry } }));
        Assert.Equal([1, 2, 2, 2], await log.ReadTermsAsync());
    }

    public void Dispose() => _root.Dispose();

    /// <returns>The number of committed entries.</returns>
    private async Task<int> RunAsync(int voters, int seed)
    {
        await using VotersUnderTest logs = await VotersUnderTest.OpenAsync(voters, Path.Combine(_root, $"{voters}-{seed}"));
        var cluster = new RandomVoters(logs, seed);
        for (int step = 0; step < 250; step++)
        {
            await cluster.StepAsync();
            await cluster.CheckAsync($"{voters} voters, seed {seed}, step {step}");
        }

        return cluster.Committed;
    }

    /// <summary>Voters that take random steps permitted by raft. Messages may be delayed, reordered, duplicated or
    /// lost.</summary>
    private sealed class RandomVoters(VotersUnderTest voters, int seed)
    {
        private readonly Random _random = new(seed);
        private readonly List<(int From, int To, AppendRequest Message)> _inFlight = [];
        private readonly List<long> _committedTerms = [];
        private int _elected;

        public int Committed => _committedTerms.Count;

        private List<LogUnderTest> Logs => voters.Logs;

        public async Task StepAsync()
        {
            // Favor the latest leader, so that the log makes progress.
            int one = _random.Next(4) > 0 ? _elected : _random.Next(Logs.Count);
            int other = _random.Next(Logs.Count);
            long term = Logs[one].Raft.Term;
            switch (_random.Next(100))
            {
                case < 3:
                    one = _random.Next(Logs.Count);
                    int[] reachable = [.. Enumerable.Range(0, Logs.Count)
                        .Where(voter => voter != one && (Logs.Count < 5 || _random.Next(4) > 0))];
                    int[] granted = await voters.ElectAsync(one, reachable);
                    _elected = granted.Length > Logs.Count / 2 ? one : _elected;
                    break;
                case < 30:
                    try
                    {
                        Logs[one].Log.Append(term, LogUnderTest.EntryOf(term).Content.ToArray(), proposed: null);
                    }
                    catch (LeaderLostException)
                    {
                        // Not the leader.
                    }

                    break;
                case < 45 when one != other && Leads(one):
                    await voters.CatchUpAsync(one, other);
                    break;
                case < 70 when one != other && Leads(one):
                    if (Logs[one].Log.CreateAppendRequest(term, _random.NextInt64(Logs[one].Log.LastIndex + 2)) is { } message)
                    {
                        _inFlight.Add((one, other, message));
                    }

                    break;
                default:
                    if (_inFlight.Count > 0)
                    {
                        await DeliverAsync(_random.Next(_inFlight.Count));
                    }

                    break;
            }
        }

        /// <summary>Checks state machine safety: an index that any voter has committed keeps its term on all voters.</summary>
        public async Task CheckAsync(string context)
        {
            foreach (LogUnderTest log in Logs)
            {
                long committed = log.Log.CommitIndex;
                if (committed == 0)
                {
                    continue;
                }

                IReadOnlyList<long> terms = await log.ReadTermsAsync();
                for (int i = 0; i < committed; i++)
                {
                    if (i == _committedTerms.Count)
                    {
                        _committedTerms.Add(terms[i]);
                    }

                    Assert.True(terms[i] == _committedTerms[i], $"{context}: committed entry {i + 1} has changed");
                }
            }
        }

        private bool Leads(int voter) =>
            Logs[voter].Log is var log && log.CreateAppendRequest(log.Term, 0) is not null && log.LastIndex > 0;

        private async Task DeliverAsync(int number)
        {
            (int from, int to, AppendRequest message) = _inFlight[number];
            if (_random.Next(4) > 0)
            {
                _inFlight.RemoveAt(number);
            }

            await voters.DeliverAsync(from, to, message, isReplyLost: _random.Next(5) == 0);
        }
    }
}
