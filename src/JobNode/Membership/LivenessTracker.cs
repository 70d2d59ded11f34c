using System.Collections.Concurrent;
using System.Threading.Channels;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Forwarding;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership;

/// <summary>The connections of the nodes to this leader. All threads may read them, and note what a node says about itself.
/// Everything else is up to the <see cref="DispatchLoop"/>.</summary>
internal sealed class LivenessTracker(IRaftCluster raft, LeaderDiscovery discovery, AddressBook addresses, TimeProvider time)
{
    private const int ReportsToCatchUp = 5;

    private static readonly TimeSpan ForgetWorkersAfter = TimeSpan.FromMinutes(1);

    /// <summary>If only its connection broke, a worker rejoins before this time.</summary>
    private static readonly TimeSpan WorkerSilence = TimeSpan.FromMilliseconds(600);

    /// <summary>Raft reports lost voters at once. This is for voters that answer raft messages but do not join.</summary>
    private static readonly TimeSpan VoterSilence = TimeSpan.FromSeconds(3);

    /// <summary>By <see cref="VoterName"/>, which workers have, too.</summary>
    private readonly ConcurrentDictionary<string, Session> _sessions = new();

    /// <summary>The last index of the log at the time of each recent report.</summary>
    private readonly Queue<long> _lastIndexes = new();

    public IEnumerable<Session> Connected => _sessions.Values.Where(session => session.IsConnected);

    /// <summary>All nodes, including silent voters.</summary>
    public IReadOnlyCollection<NodeInfo> Nodes =>
        [.. _sessions.Values.Select(session => new NodeInfo(session.Worker.Member, time.GetElapsedTime(session.HeardAt)))];

    /// <summary>Expects the voters to join within moments. Until then, uses what the previous leader reported.</summary>
    public void ExpectVoters(Report? last)
    {
        foreach ((string name, IRaftClusterMember voter) in Voters)
        {
            Member member = last?.Members.FirstOrDefault(member => VoterName.Of(member) == name)
                ?? new Member
                {
                    Address = addresses.AddressOf(name),
                    VoterName = VoterName.UriOf(voter).ToString(),
                    IsVoter = true,
                };
            // What others have heard from it may be older than its vote.
            var expected = new Member(member) { AwaitsAdmission = false };
            expected.Protocol = expected.Protocol > 0 ? expected.Protocol : addresses.ProtocolOf(name);
            _sessions[name] = new Session(expected) { HeardAt = time.GetTimestamp() };
        }
    }

    public Session? Find(string name) => _sessions.GetValueOrDefault(name);

    public void Forget(string name)
    {
        if (Find(name) is { IsConnected: false })
        {
            _sessions.TryRemove(name, out _);
        }
    }

    public Session Add(Member member)
    {
        bool isLocal = Voters.GetValueOrDefault(VoterName.Of(member)) is { IsRemote: false };
        var session = new Session(member, isLocal) { IsConnected = true };
        Hear(session, member);
        return _sessions[VoterName.Of(member)] = session;
    }

    public void Hear(Session session, Member? member)
    {
        session.HeardAt = time.GetTimestamp();
        if (member is not null)
        {
            session.Worker.Member = member;

            // Every time, because another node may have been thought to be there.
            addresses.Learn(VoterName.Of(member), member.Address);
        }
    }

    public bool IsVoter(string name) => Voters.ContainsKey(name);

    /// <summary>Describes all nodes, and forgets workers that are gone.</summary>
    /// <param name="quarantined">The reasons, by the ids of the nodes.</param>
    public List<Member> Describe(Dictionary<string, string> quarantined)
    {
        var members = new List<Member>();
        Dictionary<string, IRaftClusterMember> voters = Voters;

        // The latest entries may still be on their way to the others, but those that are seconds old should have arrived.
        _lastIndexes.Enqueue(raft.AuditTrail.LastEntryIndex);
        long expected = _lastIndexes.Count > ReportsToCatchUp ? _lastIndexes.Dequeue() : 0;
        foreach ((string name, Session session) in _sessions)
        {
            bool isVoter = voters.TryGetValue(name, out IRaftClusterMember? voter);
            TimeSpan silence = time.GetElapsedTime(session.HeardAt);
            Member member = session.Worker.Member;

            // A voter that was removed while it was away can only return as a new node.
            if (!isVoter && (silence > ForgetWorkersAfter
                || (!session.IsConnected && member is { Draining: true } or { IsVoter: true })))
            {
                _sessions.TryRemove(name, out _);
                continue;
            }

            members.Add(new Member(member)
            {
                IsVoter = isVoter,
                IsLeader = voter is { IsRemote: false },
                IsUnreachable = !session.IsConnected
                    && (silence > VoterSilence
                        || (member.Failure.Length == 0
                            && (voter is { Status: ClusterMemberStatus.Unavailable }
                                || discovery.IsUnreachable(member.Address)
                                || (!isVoter && silence > WorkerSilence)))),
                JobsHeld = (uint)session.Worker.Jobs.Count,
                Quarantine = quarantined.GetValueOrDefault(member.Id, ""),
                Lag = voter is { IsRemote: true } ? Math.Max(0, expected - member.LogIndex) : 0,
            });
        }

        return members;
    }

    private Dictionary<string, IRaftClusterMember> Voters => raft.Members.ToDictionary(VoterName.Of);
}

/// <summary>A node's connection to this leader, or its last one.</summary>
internal sealed class Session(Member member, bool isLocal = false)
{
    public WorkerState Worker { get; } = new(member) { IsLocal = isLocal };

    public Channel<FromLeader> ToWorker { get; } = Channel.CreateUnbounded<FromLeader>();

    public long HeardAt { get; set; }

    public bool IsConnected { get; set; }
}
