using JobNode.Membership;
using JobNode.Raft;

namespace JobNode.Api;

/// <summary>Finds out whether all voters understand what a call needs (<see cref="LogProtocol"/>).</summary>
internal static class Versions
{
    /// <summary>Long enough for all nodes to report to a new leader.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3);

    /// <summary>Long enough for an election, even after a power failure of all nodes.</summary>
    private static readonly TimeSpan PatienceAfterStart = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);

    /// <summary>Waits for the first report after a start. Only that says what the voters understand. Without it, a long name
    /// would be cut, and a repeated key would find nothing although there is a result.</summary>
    public static async Task AwaitReportAsync(this Roster roster, HttpContext http)
    {
        for (long? began = null; roster.Report is null; await Task.Delay(Pause, http.Time, http.RequestAborted))
        {
            if (http.Time.GetElapsedTime(began ??= http.Time.GetTimestamp()) >= PatienceAfterStart)
            {
                return;
            }
        }
    }

    /// <exception cref="ProblemException">A voter does not understand this addition (<see cref="LogProtocol"/>).</exception>
    public static async Task RequireAsync(this Roster roster, uint addition, HttpContext http)
    {
        for (long? began = null; !roster.Allows(addition); await Task.Delay(Pause, http.Time, http.RequestAborted))
        {
            if (roster.Report?.Totals?.Protocol > 0 || http.Time.GetElapsedTime(began ??= http.Time.GetTimestamp()) > Patience)
            {
                Protocol.Report report = roster.Report ?? throw new ProblemException(Problems.NotReady(
                    "This node has not heard from the leader yet: try again, perhaps at another node."));
                throw new ProblemException(Problems.NodeOutdated(
                    report.Totals is { Outdated.Length: > 0 } totals ? totals.Outdated : report.Members.FindOutdated()));
            }
        }
    }
}
