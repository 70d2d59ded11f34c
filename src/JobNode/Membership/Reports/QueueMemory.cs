using JobNode.Protocol;
using JobNode.Settings.Text;

namespace JobNode.Membership.Reports;

/// <summary>Explains a queue that fills a voter's memory.</summary>
internal static class QueueMemory
{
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

        AddIfAny(unfinished, "unfinished job", "cancelling makes room at once, except for the last job of each batch");
        AddIfAny(report.Completed, "unpulled result", "pulling makes room ten minutes later");
        AddIfAny(report.Pulled, "pulled job", "each is evicted ten minutes after its pull, or after the room has shrunk");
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
}
