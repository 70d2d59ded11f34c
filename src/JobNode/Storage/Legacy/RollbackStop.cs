// Needed for rollbacks to versions 0.14 to 0.22, which take a newer snapshot for corrupt, and start over without it.
namespace JobNode.Storage.Legacy;

/// <summary>
/// Those versions serve from a snapshot before they meet the <see cref="VersionMarker"/>, but they read the known voters first.
/// If that file lists a name twice, they exit with an error that quotes the name, and change nothing.
/// </summary>
internal static class RollbackStop
{
    private static readonly string[] Addresses = ["stops.older.versions", "also.stops.older.versions"];

    /// <summary>Returns the lines that make those versions exit; none if the data names no version.</summary>
    public static IEnumerable<string> LinesFor(Version? needed) =>
        needed is null ? [] : Addresses.Select(address => $"{VersionMarker.TextOf(needed)} {address}");

    public static bool IsLine(string line) => Addresses.Contains(line.Split(' ')[^1]);
}
