using JobNode.Jobs.Batches;
using JobNode.Protocol;

namespace JobNode.Jobs.Queries;

/// <summary>The default of reads and pulls, "my jobs if I have any". What a caller may do is not decided here.</summary>
internal static class OwnerFilter
{
    /// <summary>
    /// Returns the owner's name, or null for all clients. A preference lapses if the caller has no jobs to prefer, which is the
    /// case for operators and consumers.
    /// </summary>
    /// <param name="owner">What the request asks for, or null.</param>
    /// <param name="batches">The keys of the selected batch, or a single zero.</param>
    /// <param name="store">Says who has jobs.</param>
    /// <param name="senders">Says who is about to have some. Null for a pull, whose rule in the log ignores them.</param>
    public static string? Resolve(Owner? owner, ReadOnlySpan<UInt128> batches, BatchStore store, Senders? senders)
    {
        if (owner is null)
        {
            return null;
        }

        foreach (UInt128 batch in batches)
        {
            if (!owner.IsPreference || store.HasJobsOf(owner.Name, batch) || senders?.Has(owner.Name, batch) == true)
            {
                return owner.Name;
            }
        }

        return null;
    }
}
