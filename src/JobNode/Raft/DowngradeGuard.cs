using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Raft;

/// <summary>
/// Keeps the data directory's <see cref="VersionMarker"/> in step with the features that the log uses, so that a version which
/// cannot read the data exits before it touches any.
/// </summary>
internal sealed class DowngradeGuard(DataDirectory directory, VoterSet voters)
{
    /// <summary>The highest protocol that the state or an applied command has needed in this instance.</summary>
    private volatile uint _used;

    public bool IsMarkerDue => Needed > directory.NeededVersion;

    /// <summary>
    /// The marker stops every version up to 0.22, even one that could read the data. So it waits until no voter runs one, and
    /// until then, an upgraded voter can go back.
    /// </summary>
    private Version? Needed =>
        Math.Max(_used, voters.Protocol) >= LogProtocol.VersionMarkers ? LogProtocol.MarkerFor(_used) : null;

    public void OnApplied(Entry entry)
    {
        uint used = _used;
        for (int i = 0; i < entry.Commands.Count; i++)
        {
            used = Math.Max(used, LogProtocol.RequiredBy(entry.Commands[i]));
        }

        _used = used;
    }

    public void OnLoaded(JobTables tables) => _used = Math.Max(_used, LogProtocol.RequiredBy(tables));

    /// <summary>Writes the marker if it is due. This syncs files, so it must not run on the thread pool.</summary>
    public void WriteMarker() => directory.RequireVersion(Needed);
}
