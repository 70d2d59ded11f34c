using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Raft;

/// <summary>
/// Keeps the data directory's <see cref="VersionMarker"/> in step with the features that the log uses, so that a version which
/// cannot read the data exits before it touches any.
/// </summary>
/// <param name="directory">The data.</param>
/// <param name="voters">Says whether the protocol has been negotiated.</param>
/// <param name="floor">Null for a log outside a cluster.</param>
internal sealed class DowngradeGuard(DataDirectory directory, VoterSet voters, ProtocolFloor? floor = null)
{
    /// <summary>The highest protocol that the state or an applied command has needed in this instance.</summary>
    private volatile uint _used;

    public bool IsMarkerDue => Needed > directory.NeededVersion;

    /// <summary>A snapshot names a version, so it waits until the cluster has left the older versions for good.</summary>
    public bool MaySnapshot => floor?.IsReached != false;

    /// <summary>
    /// The version that the marker must name, or null if none is needed yet. Until a majority of the voters has been upgraded,
    /// this one can still go back to their version, so opening the data must not mark it.
    /// </summary>
    private Version? Needed =>
        voters.Negotiated.IsCompleted || _used > LogProtocol.BaseFormat ? LogProtocol.VersionOf(_used) : null;

    public void OnApplied(Entry entry)
    {
        uint used = _used;
        for (int i = 0; i < entry.Commands.Count; i++)
        {
            Command command = entry.Commands[i];
            used = Math.Max(used, Math.Max(command.Protocol, LogProtocol.RequiredBy(command)));
        }

        _used = used;
    }

    public void OnLoaded(JobTables tables) => _used = Math.Max(_used, LogProtocol.RequiredBy(tables));

    /// <summary>Writes the marker if it is due. This syncs files, so it must not run on the thread pool.</summary>
    public void WriteMarker() => directory.RequireVersion(Needed);

    /// <summary>Like <see cref="WriteMarker"/>, but a snapshot needs it even before the first report.</summary>
    public void WriteMarkerForSnapshot() => directory.RequireVersion(LogProtocol.VersionOf(_used));
}
