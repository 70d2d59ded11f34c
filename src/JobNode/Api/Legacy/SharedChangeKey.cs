// Needed for the keys that leaders of versions 0.10 to 0.13 recorded.
using JobNode.Api.Parsing;
using JobNode.Jobs;

namespace JobNode.Api.Legacy;

/// <summary>The idempotency key of a change in the form that all clients once shared.</summary>
internal static class SharedChangeKey
{
    /// <remarks>
    /// Beside an older voter, 0.14 to 0.16 recorded it too, with a second key which says that the caller's own one decides.
    /// </remarks>
    public static bool IsRecorded(JobTables tables, string? text, string request) =>
        tables.Deliveries.Pulls.Records.Find(Query.ParseKey(text, $"change {request}")) >= 0
        && tables.Deliveries.Pulls.Records.Find(Query.ParseKey(text, $"scoped change {request}")) < 0;
}
