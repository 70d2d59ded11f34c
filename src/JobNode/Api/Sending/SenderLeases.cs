using System.Collections.Concurrent;
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Raft.DotNext;
using JobNode.Raft.Proposing;
using JobNode.Settings;

namespace JobNode.Api.Sending;

/// <summary>
/// Tracks on the leader which <see cref="Senders"/> are alive. Heartbeats are not logged, so a new leader starts every lease
/// again, and a failover never makes a live sender look stopped.
/// </summary>
internal sealed class SenderLeases(
    RaftNode raft,
    ReplicatedJobs jobs,
    Proposer proposer,
    DisplacedSenders displaced,
    EffectiveSettings settings,
    TimeProvider time) : ILeaderService
{
    private static readonly TimeSpan SweepInterval = TimeSpan.FromSeconds(1);

    private readonly ConcurrentDictionary<(string Batch, string Client, string Source), Lease> _leases = new();

    public void Renew(Sender sender, TimeSpan duration, bool isHeartbeat)
    {
        _leases[KeyOf(sender)] = new Lease(raft.Term, time.GetTimestamp(), duration);
        displaced.Renew(sender, duration, isHeartbeat);
    }

    /// <summary>Returns the senders that a batch waits for: those of one client, or all if that is null.</summary>
    public Sender[] Of(JobTables tables, UInt128 batch, string? client) =>
        [.. tables.Senders.Of(batch, client), .. displaced.Of(tables, batch, client)];

    public List<SenderView> ToViews(IEnumerable<Sender> senders) =>
    [
        .. senders.OrderBy(sender => sender.Client, StringComparer.Ordinal)
            .ThenBy(sender => sender.Source, StringComparer.Ordinal)
            .Select(sender => new SenderView(sender.Client, sender.Source, (long)sender.Files, HasStopped(sender))),
    ];

    /// <summary>A displaced sender never counts as stopped: the batch just ceases to wait for it.</summary>
    public bool HasStopped(Sender sender) => !DisplacedSenders.Includes(sender) && Overdue(sender) >= TimeSpan.Zero;

    /// <summary>Forgets a stopped sender after the retention period, once its client has no jobs in the batch.</summary>
    public async Task RunAsync(CancellationToken leading)
    {
        while (true)
        {
            // The leases are copied before the senders are read, so that a sender that is added meanwhile keeps its lease.
            var unused = new Dictionary<(string, string, string), Lease>(_leases);
            Sender[] senders = jobs.Read(tables => tables.Senders.All.ToArray());
            foreach (Sender sender in senders)
            {
                unused.Remove(KeyOf(sender));
                bool isAbandoned = settings.Resolved is { } options && Overdue(sender) > options.Retention
                    && !jobs.Read(tables => tables.Batches.HasJobsOf(sender.Client, sender.BatchKey.ToUInt128()));
                if (isAbandoned)
                {
                    await proposer.ProposeAsync([new Command { RemoveSender = sender }], leading);
                }
            }

            foreach (KeyValuePair<(string, string, string), Lease> lease in unused)
            {
                _leases.TryRemove(lease);
            }

            jobs.Read(displaced.Sweep);
            await Task.Delay(SweepInterval, time, leading);
        }
    }

    private static (string, string, string) KeyOf(Sender sender) => (sender.Batch, sender.Client, sender.Source);

    /// <summary>Returns how long ago a sender's lease ran out, which is negative while the sender is alive.</summary>
    private TimeSpan Overdue(Sender sender)
    {
        if (!_leases.TryGetValue(KeyOf(sender), out Lease lease) || lease.Term != raft.Term)
        {
            lease = new Lease(raft.Term, time.GetTimestamp(), TimeSpan.FromMilliseconds(sender.LeaseMs));
            _leases[KeyOf(sender)] = lease;
        }

        return time.GetElapsedTime(lease.RenewedAt) - lease.Duration;
    }

    private readonly record struct Lease(long Term, long RenewedAt, TimeSpan Duration);
}
