using System.Collections.Concurrent;
using JobNode.Forwarding;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Reports;

/// <summary>The leader's failure detector for one term: the latest session of every node, and the progress of every
/// other voter.</summary>
internal sealed class LivenessTracker(
    RaftNode raft,
    RaftLog log,
    VoterSet voters,
    LeaderDiscovery discovery,
    AddressBook addresses,
    MoveVerifier moves,
    TimeProvider time) : IDisposable
{
    /// <summary>A voter lags only if it lacks entries that are this many reports old. Newer ones may be in flight.</summary>
    private const int LagToleranceReports = 5;

    private static readonly TimeSpan WorkerTtl = TimeSpan.FromMinutes(1);

    /// <summary>A worker that has only lost its connection reconnects within this time.</summary>
    private static readonly TimeSpan WorkerGracePeriod = TimeSpan.FromMilliseconds(600);

    /// <summary>The longest that a node without a session counts as reachable. A dead voter is noticed sooner, because raft's
    /// messages to it fail. This limit catches one that replies to raft but opens no session.</summary>
    private static readonly TimeSpan VoterGracePeriod = TimeSpan.FromSeconds(3);

    /// <summary>The sessions, by <see cref="RunnerLink.Name"/>.</summary>
    private readonly ConcurrentDictionary<string, NodeSession> _sessions = new();

    /// <summary>The other voters, by name.</summary>
    private readonly ConcurrentDictionary<string, VoterProgress> _progress = new();

    /// <summary>Serializes <see cref="Connect"/> and <see cref="Dispose"/>.</summary>
    private readonly Lock _lock = new();

    /// <summary>The last log index at the time of each recent report.</summary>
    private readonly Queue<long> _lastIndexes = new();

    private bool _isDisposed;

    public IEnumerable<NodeSession> Sessions => _sessions.Values;

    public IEnumerable<NodeInfo> Nodes =>
        Sessions.Select(node => new NodeInfo(node.Member, node.Downtime, node.IsConnected) { Stall = StallOf(node.Name) });

    /// <summary>The number of voters that store this leader's entries, but have no session with it.</summary>
    public int OneWayVoters => _progress.Count(voter => voter.Value.IsStoring && Find(voter.Key) is not { IsConnected: true });

    /// <summary>Seeds the table with the voters, from the previous leader's last report if there is one.</summary>
    public void ExpectVoters(Report? last)
    {
        foreach (Uri voter in voters.Configuration.Uris)
        {
            string name = voter.Authority;
            Member member = last?.Members.FirstOrDefault(member => VoterName.Of(member) == name)
                ?? new Member { Address = addresses.AddressOf(name), VoterName = voter.ToString(), IsVoter = true };

            // Clear the flag for an empty log. The last report may hold a heartbeat from before this voter's promotion, and the
            // voter would then be removed for having lost its log.
            var expected = new Member(member) { AwaitsPreparation = false };
            if (name == voters.Self)
            {
                // A report may precede the leader's own session, and requests would then be refused as too new for it.
                expected.Protocol = LogProtocol.Current;
            }
            else if (expected.Protocol == 0)
            {
                expected.Protocol = addresses.ProtocolOf(name);
            }

            // The voter counts as disconnected until it opens a session of its own.
            var placeholder = new NodeSession(expected, moves, time);
            _sessions[name] = placeholder;
            placeholder.Dispose();
            _progress[name] = new VoterProgress(TimeSpan.FromSeconds(member.StallSeconds));
        }
    }

    public NodeSession? Find(string name) => _sessions.GetValueOrDefault(name);

    /// <summary>Opens a session, and closes the node's previous one.</summary>
    /// <returns>The node's session, or null if the term is over.</returns>
    public NodeSession? Connect(Member member)
    {
        using Lock.Scope scope = _lock.EnterScope();
        if (_isDisposed)
        {
            return null;
        }

        var session = new NodeSession(member, moves, time);
        session.OnHeartbeat(member);
        Find(session.Name)?.Dispose();
        _sessions[session.Name] = session;
        return session;
    }

    /// <summary>Removes a node, unless it is connected.</summary>
    public void Forget(string name)
    {
        if (Find(name) is { IsConnected: false } session)
        {
            _sessions.TryRemove(KeyValuePair.Create(name, session));
        }
    }

    /// <summary>Describes all nodes, and forgets the workers that are gone. Call this once per report.</summary>
    /// <param name="interval">The time between reports. A clock would also count while this process is suspended.</param>
    /// <param name="addressProblems">See <see cref="ClusterMonitor.AddressProblems"/>.</param>
    public List<Member> Describe(TimeSpan interval, IReadOnlyDictionary<(string Id, string Address), string> addressProblems)
    {
        MeasureProgress(interval);
        _lastIndexes.Enqueue(log.LastIndex);
        long expectedIndex = 0;
        if (_lastIndexes.Count > LagToleranceReports)
        {
            expectedIndex = _lastIndexes.Dequeue();
        }

        var members = new List<Member>();
        foreach ((string name, NodeSession session) in _sessions)
        {
            Member member = session.Member;
            bool isVoter = voters.Contains(name);
            bool isSelf = name == voters.Self;

            // Forget a disconnected worker after a while, or at once if it is not expected back: it has shut down, or it is a
            // voter that was removed while it was down, and can return only as a new node.
            bool isAbsentWorker = !isVoter && !session.IsConnected;
            if (isAbsentWorker && (session.Downtime > WorkerTtl || member.Draining || member.IsVoter))
            {
                Forget(name);
                continue;
            }

            // Close the session of a removed voter that still takes itself for one. When it reconnects, it is told of its
            // removal, and starts over. A node that is halted, or whose disk hangs, could not start over, so it stays listed with
            // its warning.
            if (!isVoter && member is { IsVoter: true, Draining: false, IsStalled: false } && !log.IsChangingVoters)
            {
                session.Dispose();
            }

            TimeSpan stall = StallOf(name);
            bool isStalled = stall >= VoterProgress.Timeout;
            long dueIndex = isStalled ? log.LastIndex : expectedIndex;
            var described = new Member(member)
            {
                IsVoter = isVoter,
                IsLeader = isSelf,
                IsUnreachable = IsUnreachable(session, isVoter),
                Lag = isVoter && !isSelf ? Math.Max(0, dueIndex - member.LogIndex) : 0,
                StallSeconds = stall.TotalSeconds,
            };
            if (session.IsConnected && FindAddressProblem(member, isStalled, addressProblems) is { } problem)
            {
                described.AddressProblem = problem;
                described.Warnings.Add(problem);
            }

            members.Add(described);
        }

        return members;
    }

    /// <summary>Closes all sessions. The nodes then connect to the next leader.</summary>
    public void Dispose()
    {
        using Lock.Scope scope = _lock.EnterScope();
        _isDisposed = true;
        foreach (NodeSession session in Sessions)
        {
            session.Dispose();
        }
    }

    private string? FindAddressProblem(
        Member node, bool isStalled, IReadOnlyDictionary<(string Id, string Address), string> probed)
    {
        if (node.IsOnLoopback())
        {
            return null;
        }

        if (probed.TryGetValue((node.Id, node.Address), out string? problem))
        {
            return node.LoopbackProblem.Length > 0 ? node.LoopbackProblem : problem;
        }

        // Blame the network only if the voter reports no problem of its own, which could also explain why it does not answer.
        bool seemsHealthy = node is { Warnings.Count: 0, Failure: "" };
        if (isStalled && seemsHealthy && raft.IsUnavailable(VoterName.Of(node)))
        {
            return $"The leader cannot reach this voter. Check that {node.Address} is open to it.";
        }

        return null;
    }

    private TimeSpan StallOf(string name) => _progress.GetValueOrDefault(name)?.Stall ?? TimeSpan.Zero;

    private void MeasureProgress(TimeSpan elapsed)
    {
        string[] others = [.. voters.Names.Where(name => name != voters.Self)];
        foreach (string name in _progress.Keys.Except(others))
        {
            _progress.TryRemove(name, out _);
        }

        foreach (string name in others)
        {
            bool isLoading = Find(name) is { IsConnected: true, Member.IsLoading: true };
            _progress.GetOrAdd(name, _ => new VoterProgress(TimeSpan.Zero)).Advance(elapsed, raft.CountsOf(name), isLoading);
        }
    }

    private bool IsUnreachable(NodeSession session, bool isVoter)
    {
        if (session.IsConnected)
        {
            return false;
        }

        if (session.Downtime > VoterGracePeriod)
        {
            return true;
        }

        // A node that reports a failure is restarting in process, and gets the full grace period.
        if (session.Member.Failure.Length > 0)
        {
            return false;
        }

        if (discovery.IsUnreachable(session.Member.Address))
        {
            return true;
        }

        return isVoter ? raft.IsUnavailable(session.Name) : session.Downtime > WorkerGracePeriod;
    }
}
