// Needed for jobs and pulls stored by versions 0.1 to 0.5.
using JobNode.Jobs;
using JobNode.Membership.Reports;
using JobNode.Protocol;

namespace JobNode.Api.Legacy;

/// <summary>
/// Fills in the fields of a command that only an old state reads. Each costs hashes, so it is left out once the leader reports
/// that its state cannot need it, which is final.
/// </summary>
internal sealed class LegacyFields(ClusterView view)
{
    /// <summary>Whether a key or a batch may be stored under one of the <see cref="LegacySpellings"/>.</summary>
    public bool MayHaveOldKeys => view.Report?.Totals is not { LacksOldKeys: true };

    /// <returns>All keys under which the pull's batch may be stored.</returns>
    public UInt128[] AddTo(Pull pull, Caller caller, string? key, string? batch)
    {
        if (!MayHaveOldKeys)
        {
            return [pull.BatchKey.ToUInt128()];
        }

        // The old forms of a key are shared by all clients, so a confined caller must not replay them.
        string? sharedKey = caller.IsConfined ? null : key;
        return LegacySpellings.AddTo(pull, sharedKey, batch);
    }
}
