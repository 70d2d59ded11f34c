// Needed for jobs and pulls stored by versions 0.1 to 0.5, and for data of versions up to 0.11 until it is migrated.
using JobNode.Jobs;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Settings.Legacy;

namespace JobNode.Api.Legacy;

/// <summary>
/// Fills in the fields of a command that only an old state reads. Each costs hashes, so it is left out once the leader reports
/// that its state cannot need it, which is final. A leader of 0.14 reports nothing, and gets them all.
/// </summary>
internal sealed class LegacyFields(ClusterView view)
{
    /// <summary>Whether a key or a batch may be stored under one of the <see cref="LegacySpellings"/>.</summary>
    public bool MayHaveOldKeys => view.Report?.Totals is not { LacksOldKeys: true };

    /// <summary>Returns the caller's hash bucket, or 0 once clients are told apart by name.</summary>
    public uint BucketOf(Caller caller)
    {
        if (view.Report?.Totals is { HasNamedClients: true })
        {
            return 0;
        }

        return (uint)(caller.Token is { } token ? LegacyBuckets.Of(token) : LegacyBuckets.Of(caller.Address));
    }

    /// <returns>All keys under which the pull's batch may be stored.</returns>
    public UInt128[] AddTo(Pull pull, Caller caller, string? key, string? batch)
    {
        pull.Client.Client = BucketOf(caller);
        if (!MayHaveOldKeys)
        {
            return [pull.BatchKey.ToUInt128()];
        }

        // The old forms of a key are shared by all clients, so a confined caller must not replay them.
        string? sharedKey = caller.IsConfined ? null : key;
        return LegacySpellings.AddTo(pull, sharedKey, batch);
    }
}
