using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Queries;

/// <summary>The default filter, "my jobs if I have any". What a caller is allowed to do is not decided here.</summary>
internal static class OwnerFilter
{
    /// <summary>
    /// Returns the owner's name, or null for all clients. A preference lapses if the caller has no jobs to prefer, which is the
    /// case for operators and consumers.
    /// </summary>
    /// <param name="tables">The current state.</param>
    /// <param name="owner">What the request asks for, or null.</param>
    /// <param name="batches">The keys of the selected batch, or a single zero.</param>
    /// <param name="isPull">A pull is resolved in the log, where older voters know neither senders nor, at first, names.</param>
    public static string? ResolveOwner(this JobTables tables, Owner? owner, ReadOnlySpan<UInt128> batches, bool isPull)
    {
        if (owner is null || (isPull && !tables.Clients.AreNamed))
        {
            return null;
        }

        foreach (UInt128 batch in batches)
        {
            if (!owner.IsPreference || tables.HasJobsOf(owner.Name, batch) || (!isPull && tables.Senders.Has(owner.Name, batch)))
            {
                return owner.Name;
            }
        }

        return null;
    }
}
