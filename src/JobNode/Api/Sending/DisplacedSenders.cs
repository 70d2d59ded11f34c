using JobNode.Api.Endpoints;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Protocol;
using JobNode.Raft.Applying;

namespace JobNode.Api.Sending;

/// <summary>
/// Tracks on the leader the runs (attempts to send a source, such as a folder, to a batch) that go on sending although a later
/// run of their source has begun. The log has one sender per source, so that a repeat displaces a sender that has died. But if
/// the displaced sender is still alive, its batch must not count as complete yet.
/// </summary>
/// <remarks>Any run may be displaced, so each has a lease here. A new leader learns of it from its next heartbeat.</remarks>
internal sealed class DisplacedSenders(TimeProvider time)
{
    /// <summary>The lease duration that the CLI and jobnode's libraries request.</summary>
    private static readonly TimeSpan ShortLease = TimeSpan.FromSeconds(10);

    /// <summary>
    /// How long a finishing run waits for a displaced run's heartbeat, which jobnode's clients send every two seconds. A run that
    /// misses this timeout is superseded, but is listed again if it finishes.
    /// </summary>
    private static readonly TimeSpan HeartbeatTimeout = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(50);

    /// <summary>Guards <see cref="_byBatch"/>. It may be taken under the state lock.</summary>
    private readonly Lock _lock = new();
    private readonly Dictionary<UInt128, Dictionary<UInt128, Lease>> _byBatch = [];

    /// <summary>
    /// Whether a sender is a displaced one. <see cref="Of"/> marks those with a lease duration of zero, which no sender in the
    /// log has.
    /// </summary>
    public static bool Includes(Sender sender) => sender.LeaseMs == 0;

    /// <summary>Starts or renews the lease of a sender's run, if it has one.</summary>
    public void Renew(Sender sender, TimeSpan duration, bool isHeartbeat)
    {
        if (!sender.Run.IsEmpty)
        {
            Store(new Lease(sender, time.GetTimestamp(), duration, isHeartbeat, IsConfirmed: false));
        }
    }

    /// <summary>Handles a heartbeat of a run that has no sender in the log.</summary>
    /// <returns>False if the run has ended, or if its sender was dismissed rather than displaced.</returns>
    public bool TryRenew(JobTables tables, Sender named, TimeSpan? duration)
    {
        if (FindRun(tables, named) is not { } run)
        {
            return false;
        }

        Lease? known = Array.Find(LeasesOf(run.Batch), lease => lease.Sender.Run == named.Run);
        bool hasSuccessor = tables.Runs.OfSource(run.Batch, run.SourceKey)
            .Exists(other => other.ClientRuns == run.ClientRuns && other.Number > run.Number);
        if (known is null && !hasSuccessor)
        {
            return false;
        }

        Sender sender = known?.Sender ?? new Sender(named) { Files = (ulong)run.Files };
        duration ??= known?.Duration ?? SenderEndpoints.DefaultLease;
        Store(new Lease(sender, time.GetTimestamp(), duration.Value, IsHeartbeat: true, IsConfirmed: true));
        return true;
    }

    /// <summary>
    /// Finds the runs that a finishing one must not supersede: those of its source that are still sending, from another machine,
    /// with other settings or with no job so far. A lease may belong to a sender that has just died, so only a heartbeat counts,
    /// and this waits for one.
    /// </summary>
    public async Task<List<Run>> FindBesideAsync(ReplicatedJobs jobs, Run run, CancellationToken token)
    {
        long startedAt = time.GetTimestamp();
        while (true)
        {
            List<(Lease Lease, Run Run)> others = jobs.Read(tables => FindLive(tables, run.Batch, run.Client)
                .Where(other => other.Run.SourceKey == run.SourceKey && !IsSameList(other.Run, run))
                .Where(other => other.Run.Number < run.Number && !other.Run.IsSuperseded)
                .ToList());
            if (others.TrueForAll(other => other.Lease.IsConfirmed) || time.GetElapsedTime(startedAt) >= HeartbeatTimeout)
            {
                return [.. others.Where(other => other.Lease.IsConfirmed).Select(other => other.Run)];
            }

            await Task.Delay(PollInterval, time, token);
        }
    }

    /// <summary>
    /// Returns the displaced senders that a batch must still wait for. It omits those whose client has another sender of the same
    /// source in the log, since the batch already waits for that one.
    /// </summary>
    public IEnumerable<Sender> Of(JobTables tables, UInt128 batch, string? client) => FindLive(tables, batch, client)
        .Where(live => tables.Senders.Find(batch, live.Run.Client, live.Lease.Sender.Source) is null)
        .Where(live => !IsOutdated(tables, live.Run) && !HasDied(tables, live.Lease, live.Run))
        .Select(live => new Sender(live.Lease.Sender) { LeaseMs = 0 });

    /// <summary>Forgets a client's senders of a batch, or everybody's, and of one source, or of all.</summary>
    public void Dismiss(UInt128 batch, string? client, string? source) => RemoveWhere(
        lease => lease.Sender.BatchKey.ToUInt128() == batch
            && (client ?? lease.Sender.Client) == lease.Sender.Client
            && (source ?? lease.Sender.Source) == lease.Sender.Source);

    /// <summary>Forgets the runs that have stopped or ended.</summary>
    /// <returns>How many they were.</returns>
    public int Sweep(JobTables tables) => RemoveWhere(lease => HasRunOut(lease) || FindRun(tables, lease.Sender) is null);

    private static bool IsSameList(Run run, Run other) =>
        run.SettingsHash == other.SettingsHash && !run.IsFromOtherMachineThan(other);

    /// <summary>Whether a later run has finished in its place. Another machine's has done so only by superseding it.</summary>
    private static bool IsOutdated(JobTables tables, Run run) => run.IsSuperseded
        ? tables.Runs.HasNewerEquivalent(run)
        : tables.Runs.LaterThan(run).Exists(newer => newer.IsFinished && IsSameList(run, newer));

    /// <summary>
    /// Whether a later run has finished without hearing from this one, although our clients would have sent a heartbeat by then.
    /// A run that chose a longer lease, and has sent jobs, gets all of it.
    /// </summary>
    private static bool HasDied(JobTables tables, Lease lease, Run run) =>
        !lease.IsConfirmed
        && (lease.Duration <= ShortLease || run.Sent == 0)
        && tables.Runs.LaterThan(run).Exists(newer => newer.IsFinished);

    /// <summary>Finds a sender's run, unless that has ended.</summary>
    private static Run? FindRun(JobTables tables, Sender sender)
    {
        bool exists = tables.Runs.TryFind(sender.Run.ToUInt128(), sender.BatchKey.ToUInt128(), sender.Client, out RunSlot slot);
        return exists && !tables.Runs[slot].HasEnded ? tables.Runs[slot] : null;
    }

    private IEnumerable<(Lease Lease, Run Run)> FindLive(JobTables tables, UInt128 batch, string? client)
    {
        foreach (Lease lease in LeasesOf(batch).Where(lease => (client ?? lease.Sender.Client) == lease.Sender.Client))
        {
            if (HasRunOut(lease) || FindRun(tables, lease.Sender) is not { HasSender: false } run)
            {
                continue;
            }

            // Skip a run with a long lease that has sent neither a job nor a heartbeat. A script may begin a run and abandon it
            // at once, and its next attempt must not have to wait for that lease to expire.
            bool mayBeAbandoned = run.Sent == 0 && !lease.IsHeartbeat && lease.Duration > ShortLease;
            if (!mayBeAbandoned)
            {
                yield return (lease, run);
            }
        }
    }

    private void Store(Lease lease)
    {
        UInt128 batch = lease.Sender.BatchKey.ToUInt128();
        lock (_lock)
        {
            _byBatch.TryAdd(batch, []);
            _byBatch[batch][lease.Sender.Run.ToUInt128()] = lease;
        }
    }

    private Lease[] LeasesOf(UInt128 batch)
    {
        lock (_lock)
        {
            return _byBatch.TryGetValue(batch, out Dictionary<UInt128, Lease>? leases) ? [.. leases.Values] : [];
        }
    }

    private bool HasRunOut(Lease lease) => time.GetElapsedTime(lease.RenewedAt) >= lease.Duration;

    private int RemoveWhere(Func<Lease, bool> matches)
    {
        lock (_lock)
        {
            Lease[] matching = [.. _byBatch.Values.SelectMany(leases => leases.Values).Where(matches)];
            foreach (Sender sender in matching.Select(lease => lease.Sender))
            {
                UInt128 batch = sender.BatchKey.ToUInt128();
                _byBatch[batch].Remove(sender.Run.ToUInt128());
                if (_byBatch[batch].Count == 0)
                {
                    _byBatch.Remove(batch);
                }
            }

            return matching.Length;
        }
    }

    /// <summary>A lease is confirmed if its heartbeat came after the sender had been displaced.</summary>
    private sealed record Lease(Sender Sender, long RenewedAt, TimeSpan Duration, bool IsHeartbeat, bool IsConfirmed);
}
