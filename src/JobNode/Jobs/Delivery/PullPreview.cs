using JobNode.Jobs.Legacy;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Delivery;

/// <summary>What a pull would find if it were logged now. The leader asks, so that polling clients do not fill the log.</summary>
internal readonly struct PullPreview(JobTables tables, long nowMs)
{
    /// <summary>
    /// Whether a pull from these batches might find results. An expired lease counts, since the pull would requeue its results.
    /// </summary>
    public bool HasResults(UInt128[] batches, Owner? owner)
    {
        if (tables.Deliveries.Pulls.NextExpiry?.ExpiryMs <= nowMs)
        {
            return true;
        }

        foreach (UInt128 batch in batches)
        {
            if (tables.Deliveries.HasResults(tables.FilterOf(batch, owner), nowMs))
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>An upper bound of the results that a pull would return. A retry gets those of its first attempt.</summary>
    public uint CountResults(Pull pull)
    {
        if (tables.Deliveries.Pulls.ResolveKey(pull.Clone(), nowMs) is { JobCount: > 0 } existing)
        {
            return existing.JobCount;
        }

        int top = (int)Math.Min(pull.Top, Limits.MaxJobsPerCommand);
        int count = tables.Deliveries.Pulls.NextExpiry?.ExpiryMs <= nowMs ? top : 0;
        foreach (UInt128 batch in LegacyKeys.BatchKeysOf(pull))
        {
            count += tables.Deliveries.Leases.Retries.Count(batch);
            count += tables.Queues.FindResults(tables.FilterOf(batch, pull.Owner), pull.Newest).Take(top - count).Count();
        }

        return (uint)Math.Min(count, top);
    }

    /// <summary>
    /// Resolves the idempotency key of a command that is about to be proposed. Returns the outcome of a pull that would change
    /// nothing and so need not be logged; otherwise null.
    /// </summary>
    public Outcome? ShortCircuit(Command command)
    {
        if (LegacyKeys.HasAny(command))
        {
            LegacyKeys.ResolveKey(tables, command);
        }

        if ((command.Pull ?? command.Lease?.Pull) is not { } pull)
        {
            return null;
        }

        PullRecord? existing = tables.Deliveries.Pulls.ResolveKey(pull, nowMs);
        if (existing is { Kind: PullKind.Ended })
        {
            return new Outcome { IsOver = true };
        }

        if (existing is { EmptyPullId: 0 })
        {
            // This is a retry of a pull that returned results.
            return null;
        }

        ulong emptyPull = existing?.EmptyPullId ?? 0;
        bool isFenced = existing is not null && emptyPull != pull.Fence && (command.Lease is null || pull.IsOnce);
        if (isFenced)
        {
            return new Outcome { EmptyPull = emptyPull };
        }

        bool mustBeLogged = !pull.MayForget || HasResults(LegacyKeys.BatchKeysOf(pull), pull.Owner);
        return mustBeLogged ? null : new Outcome { EmptyPull = emptyPull };
    }
}
