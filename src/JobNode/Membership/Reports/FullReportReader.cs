using JobNode.Forwarding;
using JobNode.Protocol;

namespace JobNode.Membership.Reports;

/// <summary>Reads reports that also list the workers, which the leader sends only on request.</summary>
internal sealed class FullReportReader(ClusterView view, ClusterMonitor monitor, LeaderClient leader)
{
    private static readonly TimeSpan FetchTimeout = TimeSpan.FromSeconds(1);

    /// <summary>The workers in the last full report that this node has seen.</summary>
    private volatile IReadOnlyList<Member> _workers = [];

    /// <summary>Gets the full report from the leader. If that fails, returns the last report with the last known workers.
    /// </summary>
    public async Task<Report?> FetchAsync(CancellationToken token)
    {
        Report? full;
        if (leader.IsSelf)
        {
            full = monitor.ReadFullReport();
        }
        else
        {
            full = await leader.TryCallAsync(
                (rpc, abort) => rpc.ReadReportAsync(new ReportRequest(), cancellationToken: abort), FetchTimeout, token);
        }

        if (full is not null)
        {
            _workers = [.. full.Members.Where(member => !member.IsVoter)];
            return full;
        }

        return ReadCached();
    }

    /// <summary>Returns the last report, with the workers as of the last <see cref="FetchAsync"/>.</summary>
    public Report? ReadCached()
    {
        if (view.Report is not { } last)
        {
            return null;
        }

        return new Report(last)
        {
            Members = { _workers.ExceptBy(last.Members.Select(member => member.Address), member => member.Address) },
        };
    }
}
