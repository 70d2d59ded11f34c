using JobNode.Membership;
using JobNode.Raft;

namespace JobNode.Api;

/// <summary>Finds out whether all voters understand what a call needs (<see cref="LogProtocol"/>).</summary>
internal static class ProtocolGate
{
    /// <summary>Long enough for all nodes to report to a new leader.</summary>
    private static readonly TimeSpan ProtocolTimeout = TimeSpan.FromSeconds(3);

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(50);

    /// <exception cref="ProblemException">A voter does not understand this addition (<see cref="LogProtocol"/>).</exception>
    public static async Task RequireAsync(this ClusterMonitor monitor, uint feature, HttpContext http)
    {
        for (long? startedAt = null; !monitor.Allows(feature); await Task.Delay(PollInterval, http.Time, http.RequestAborted))
        {
            if (monitor.Report?.Totals?.Protocol > 0 || http.Time.GetElapsedTime(startedAt ??= http.Time.GetTimestamp()) > ProtocolTimeout)
            {
                Protocol.Report report = monitor.Report ?? throw new ProblemException(Problems.NotReady(
                    "This node has not heard from the leader yet: try again, perhaps at another node."));
                throw new ProblemException(Problems.NodeOutdated(
                    report.Totals is { Outdated.Length: > 0 } totals ? totals.Outdated : report.Members.FindOutdated()));
            }
        }
    }
}
