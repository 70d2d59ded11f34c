using Google.Protobuf;
using JobNode.Membership.Joining;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Transport;

namespace JobNode.Health;

/// <summary>Describes this node's copy of the log and the queue, by which the leader judges it as a voter.</summary>
internal sealed class ReplicaDescription(
    RaftLog log,
    ReplicatedJobs jobs,
    VoterSet voters,
    StallTracker stalls,
    SnapshotSchedule snapshots,
    RivalClusters rivals,
    SingleNodeJoiner singleNode,
    DataWatch data,
    OwnAddresses self,
    NodeLifetime lifetime,
    TimeProvider time)
{
    public void AddTo(Member member)
    {
        bool isHalted = lifetime.HaltReason is not null;
        member.IsVoter = voters.IsVoter;
        member.AwaitsPreparation = voters.IsEmpty;
        member.IsStalled = stalls.CannotCommit || stalls.IsDiskHung || isHalted;
        member.IsLoading = !log.IsOpen && !isHalted && lifetime.Failure is null;
        member.LogIndex = log.LastIndex;
        member.WriteSeconds = stalls.WriteLatency.TotalSeconds;
        member.Conflict = log.Failure is ForkedLogException
            ? ForkedLogException.Explain(self.Name)
            : rivals.OwnConflict ?? singleNode.Conflict ?? "";
        member.SetAside.Add(data.SetAside.Select(folder => folder.Path));
        if (snapshots.Failure is { } failure)
        {
            member.SnapshotFailureSeconds = time.GetElapsedTime(failure.Since).TotalSeconds;
        }

        member.StateDigests.Add(member.IsVoter && !isHalted ? jobs.RecentChecksums() : []);

        // A voter's configuration counts as stale if it lacks a membership change that its applied index covers. The index is
        // read first, so that a change between the two reads cannot give that impression.
        member.AppliedIndex = member.IsVoter ? log.AppliedIndex : 0;
        member.Configuration = member.IsVoter ? UnsafeByteOperations.UnsafeWrap(voters.Configuration.Bytes) : ByteString.Empty;
    }
}
