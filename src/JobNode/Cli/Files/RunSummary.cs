using System.Globalization;

namespace JobNode.Cli.Files;

/// <summary>What a finished run has changed in its batch.</summary>
/// <param name="Files">The files that it has sent.</param>
/// <param name="Unchanged">Those that have kept their jobs.</param>
/// <param name="Superseded">The jobs of earlier runs that have left the list.</param>
internal readonly record struct RunSummary(long Files, long Unchanged, long Superseded)
{
    public bool IsRepeat => Unchanged + Superseded > 0;

    /// <summary>Returns text such as "5,549 files: 5,546 unchanged, 3 new or edited; 3 earlier results left the list".</summary>
    public override string ToString()
    {
        List<string> parts = [];
        if (Unchanged > 0)
        {
            parts.Add(Format(Unchanged, "unchanged"));
        }

        if (Files > Unchanged)
        {
            parts.Add(Format(Files - Unchanged, IsRepeat ? "new or edited" : "new"));
        }

        string summary = $"{Format(Files, Files == 1 ? "file" : "files")}: {string.Join(", ", parts)}";
        if (Superseded == 0)
        {
            return summary;
        }

        return $"{summary}; {Format(Superseded, Superseded == 1 ? "earlier result" : "earlier results")} left the list";
    }

    private static string Format(long count, string words) => string.Create(CultureInfo.InvariantCulture, $"{count:N0} {words}");
}
