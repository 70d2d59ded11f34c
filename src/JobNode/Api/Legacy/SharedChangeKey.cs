// Needed for leaders of versions 0.10 to 0.13, and the keys that they recorded.
using JobNode.Api.Parsing;
using JobNode.Jobs;
using JobNode.Raft;

namespace JobNode.Api.Legacy;

/// <summary>
/// The idempotency key of a change in the form that all clients once shared. A retry must find its first attempt even if one of
/// the two reaches an older leader.
/// </summary>
/// <param name="text">The Idempotency-Key.</param>
/// <param name="request">The path and query.</param>
internal readonly struct SharedChangeKey(string? text, string request)
{
    private UInt128 Key => Query.ParseKey(text, $"change {request}");

    /// <summary>Says that the caller's own key was recorded too, so that the shared one can be ignored.</summary>
    private UInt128 Marker => Query.ParseKey(text, $"scoped change {request}");

    /// <summary>What to record as well, while an older voter may become the leader.</summary>
    public UInt128[] ForOldLeaders(VoterSet voters) => voters.Supports(LogProtocol.Files) ? [] : [Key, Marker];

    public bool WasRecordedByOldLeader(JobTables tables) =>
        tables.Deliveries.Pulls.Records.Find(Key) >= 0 && tables.Deliveries.Pulls.Records.Find(Marker) < 0;
}
