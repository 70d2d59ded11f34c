namespace JobNode.Storage;

/// <summary>
/// An empty file in the journal's directory, whose name says which version the data needs. It has the extension of a segment, so
/// versions up to 0.22, which know no marker, exit with an error that quotes the name.
/// </summary>
internal static class VersionMarker
{
    private const string Prefix = "this-data-needs-jobnode-";
    private const string Suffix = "-or-newer";

    /// <summary>The marker's name without its extension.</summary>
    public static string TextOf(Version version) => $"{Prefix}{version}{Suffix}";

    /// <returns>The version that a journal needs, or null if it has no marker.</returns>
    public static Version? Read(string journal) => Find(journal).Max(marker => marker.Version);

    /// <summary>Replaces the marker of an older version, if there is one.</summary>
    public static void Write(string journal, Version version)
    {
        DurableFile.WriteText(Path.Combine(journal, TextOf(version) + JournalSegment.Extension), "");
        foreach ((string path, _) in Find(journal).Where(marker => marker.Version < version))
        {
            File.Delete(path);
        }
    }

    private static List<(string Path, Version Version)> Find(string journal)
    {
        var markers = new List<(string, Version)>();
        if (!Directory.Exists(journal))
        {
            return markers;
        }

        foreach (string path in Directory.GetFiles(journal, $"{Prefix}*{Suffix}{JournalSegment.Extension}"))
        {
            if (Version.TryParse(Path.GetFileNameWithoutExtension(path)[Prefix.Length..^Suffix.Length], out Version? version))
            {
                markers.Add((path, version));
            }
        }

        return markers;
    }
}
