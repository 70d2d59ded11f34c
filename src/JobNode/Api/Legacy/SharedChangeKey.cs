// Needed for the keys that leaders of versions 0.10 to 0.13 recorded.
using JobNode.Api.Parsing;
using JobNode.Jobs;

namespace JobNode.Api.Legacy;

/// <summary>The idempotency key of a change in the form that all clients once shared.</summary>
internal static class SharedChangeKey
{
    /// <remarks>
    /// In a cluster with an older voter, leaders of 0.14 to 0.16 record the shared key too, along with a "scoped change" marker.
    /// If that marker exists, the shared key is ignored, and only the caller's own key identifies a replay.
    /// </remarks>
    public static bool IsRecorded(JobTables tables, string? text, string request) =>
        HasRecord(tables, text, $"change {request}") && !HasRecord(tables, text, $"scoped change {request}");

    private static bool HasRecord(JobTables tables, string? text, string scope) =>
        tables.Deliveries.Pulls.Records.Find(Query.ParseKey(text, scope)) >= 0;
}
