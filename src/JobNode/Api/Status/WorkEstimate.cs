using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Runners;
using JobNode.Security;
using JobNode.Settings;

namespace JobNode.Api.Status;

/// <summary>What the dashboard's form says about jobs before it sends them. Its route is not part of the API.</summary>
/// <remarks>
/// The node parses the count that was typed, because a second parser in JavaScript would drift from the first. The estimate also
/// needs speeds that <c>GET /status</c> does not carry.
/// </remarks>
/// <param name="Iterations">The count that was typed, in digits: JavaScript would round a number above 2^53.</param>
/// <param name="Seconds">How long the jobs take if they have the cluster to themselves; null if no node computes.</param>
/// <param name="IsBusy">Whether other jobs compete with them.</param>
internal sealed record WorkEstimate(string Iterations, double? Seconds, bool IsBusy)
{
    public static void Map(IEndpointRouteBuilder routes) =>
        routes.MapGet("/dashboard/estimate", RespondAsync).Allow(Audience.Client).ExcludeFromDescription();

    /// <summary>Estimates how long these jobs take on an idle cluster. Each job is a sequential hash chain that occupies one SIMD
    /// lane. So they run in rounds of one job per lane, and the last round may leave lanes idle.</summary>
    public static WorkEstimate Of(Report report, HashFunction function, ulong jobs, ulong iterations, RecheckRule recheck)
    {
        Member[] working = [.. report.Members.Where(node => node is { IsUnreachable: false, Draining: false, Quarantine: "" })];
        Member[] threads = Array.FindAll(working, node => node.Threads > 0);
        IEnumerable<Member> devices = threads.Length > 0 && recheck.Covers(iterations, function)
            ? []
            : working.SelectMany(node => node.Devices).Select(device => device.DescribeRunner(new Member()));
        var cluster = new ClusterThroughput([.. threads, .. devices], function);
        double? seconds = null;
        if (cluster.FullRate > 0)
        {
            int rest = (int)(jobs % (ulong)cluster.Lanes);
            double fullRounds = ((double)jobs - rest) / RateOf(cluster.Lanes);
            double lastRound = rest / RateOf(rest);
            seconds = iterations * (fullRounds + lastRound);
        }

        return new($"{iterations}", seconds, IsBusy: report.Pending + report.Running > report.Paused);

        double RateOf(int chains)
        {
            double rate = cluster.RateOf(chains);
            return recheck.Covers(iterations, function) ? rate * cluster.SpeedBesideChecks(chains, rate) : rate;
        }
    }

    private static async Task<IResult> RespondAsync(
        HttpContext http, string? iterations, string? hash, string? jobs, FullReportReader reports, EffectiveSettings settings)
    {
        NodeOptions options = settings.Current;
        bool isCount = InputParser.TryParseCount(iterations ?? "", out ulong count, out string? hint);
        if (!isCount || count == 0 || count > options.MaxIterations)
        {
            string detail = hint is not null
                ? $"The number of iterations is unclear: {hint}."
                : $"Iterations must be a whole number from 1 to {options.MaxIterations:N0}, such as 1000, 5M or 1e9.";
            return Problems.IterationsInvalid(detail);
        }

        Report report = await reports.FetchAsync(http.RequestAborted) ?? new Report();
        var recheck = new RecheckRule(options.RecheckFrom);
        return new JsonResponse(Of(report, Query.ParseHash(hash), Query.ParseFiles(jobs), count, recheck));
    }
}
