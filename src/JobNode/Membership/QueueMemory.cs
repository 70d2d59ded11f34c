using JobNode.Protocol;
using JobNode.Settings;

namespace JobNode.Membership;

/// <summary>
/// When the queue is full. Every voter holds all of it in memory, so the smallest live one sets the limit. History, the pulled
/// and cancelled jobs, is evicted as the queue nears that voter's room. New jobs are refused only if it outgrows the room anyway.
/// </summary>
internal static class QueueMemory
{
    /// <summary>The rest of the room takes the jobs that arrive before the next eviction.</summary>
    private const double EvictAbove = 0.8;

    /// <summary>The room of the smallest live voter; null if none has said.</summary>
    public static long? RoomOf(Report report) => report.Members.Where(IsLiveVoter).Min(RoomOf);

    public static bool IsNearlyFull(long queueBytes, Report? report) =>
        report is not null && queueBytes > EvictAbove * RoomOf(report);

    /// <summary>What an unreachable voter last said about its memory or disk no longer limits anybody.</summary>
    public static bool IsLiveVoter(Member node) => node is { IsVoter: true, IsUnreachable: false };

    /// <summary>Says what holds a voter's memory, and what will make room.</summary>
    public static string Explain(Report report, long memoryLimit)
    {
        ulong unfinished = report.Pending + report.Running;
        ulong jobs = unfinished + report.Completed + report.Pulled + report.Cancelled;
        if (jobs == 0 || (report.QueueBytes > 0 && report.QueueBytes < memoryLimit / 8))
        {
            return "Jobs take little of it, and the rest is the program and its connections. Give it more memory.";
        }

        List<string> sentences = [];
        if (report.QueueBytes > 0)
        {
            sentences.Add($"The queue takes {report.QueueBytes >> 20} MiB.");
        }

        AddIfAny(unfinished, "unfinished job", "cancelling makes room at once");
        AddIfAny(report.Completed, "unpulled result", "pulling makes room ten minutes later");
        AddIfAny(report.Pulled, "pulled job", "each is evicted ten minutes after its pull");
        AddIfAny(report.Cancelled, "cancelled job", "each is evicted within ten minutes");
        sentences.Add("To hold more, give the voters more memory.");
        return string.Join(' ', sentences);

        void AddIfAny(ulong count, string kind, string remedy)
        {
            if (count > 0)
            {
                sentences.Add($"It holds {HumanFormat.Count(count, kind)}: {remedy}.");
            }
        }
    }

    /// <summary>Up to 0.19, a node says only whether it has run out.</summary>
    private static long? RoomOf(Member voter) => voter switch
    {
        { HasQueueRoom: true } => Math.Max(0, voter.QueueRoom),
        { MemoryLow: true } => 0,
        _ => null,
    };
}
