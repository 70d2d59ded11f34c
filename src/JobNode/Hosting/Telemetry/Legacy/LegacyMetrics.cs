// Needed for alerts and dashboards built for version 0.1.
using System.Diagnostics.Metrics;
using JobNode.Api;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Raft.Applying;
using JobNode.Storage;

namespace JobNode.Hosting.Telemetry.Legacy;

/// <summary>Deprecated metrics, each of which has a replacement.</summary>
internal static class LegacyMetrics
{
    public static void AddTo(Meter meter, StatusView view, ReplicatedJobs jobs)
    {
        // jobnode.nodes and jobnode.entries_behind replace these.
        Gauge("voters", voters => [new(voters.Count)]);
        Gauge("voters_heard", voters => [new(voters.Count(voter => voter.Alive))]);
        Gauge("member_entries_behind", voters => voters.Select(voter => new Measurement<long>(
            voter.EntriesBehind ?? 0, NodeMetrics.Tag("node", voter.Id), NodeMetrics.Tag("address", voter.Address))));

        // jobnode.condition replaces this.
        meter.CreateObservableCounter("jobnode.scrub_damage", () => LogMetrics.Corruptions);

        // jobnode.quarantined_nodes replaces this. Nodes can be released, so only increases are counted.
        int quarantined = 0;
        long differed = 0;
        meter.CreateObservableCounter("jobnode.verify_differed", () =>
        {
            int before = quarantined;
            quarantined = jobs.Read(tables => tables.Quarantines.All.Count);
            differed += Math.Max(0, quarantined - before);
            return differed;
        });

        // Only the leader reports cluster-wide metrics.
        void Gauge(string name, Func<List<MemberStatus>, IEnumerable<Measurement<long>>> read) =>
            meter.CreateObservableGauge($"jobnode.{name}", () =>
            {
                ClusterStatus status = view.Describe();
                return status.Node.IsLeader ? read([.. status.Nodes.Where(node => node.IsVoter)]) : [];
            });
    }
}
