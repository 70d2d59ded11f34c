using System.Globalization;

namespace JobNode.Cli.Files;

/// <summary>What a finished run has changed in its batch.</summary>
/// <param name="Files">The files that it has sent.</param>
/// <param name="Unchanged">Those that have kept their jobs.</param>
/// <param name="Superseded">The jobs of earlier runs that have left the list.</param>
/// <param name="Unlisted">The files whose jobs the batch does not list.</param>
internal readonly record struct RunSummary(int Files, int Unchanged, long Superseded, int Unlisted = 0)
{
    public bool IsRepeat => Unchanged + Superseded > 0;

    public static RunSummary Of(ReadOnlySpan<SentJob> jobs, long superseded)
    {
        int sent = 0;
        int unchanged = 0;
        int unlisted = 0;
        foreach (ref readonly SentJob job in jobs)
        {
            sent += job.Exists ? 1 : 0;
            unchanged += job is { IsReplay: true, Warning: null } ? 1 : 0;
            unlisted += job.Warning is null ? 0 : 1;
        }

        return new RunSummary(sent, unchanged, superseded, unlisted);
    }

    /// <summary>Returns text such as "5,549 files: 5,546 unchanged, 3 new or edited; 3 earlier results left the list".</summary>
    public override string ToString()
    {
        List<string> parts = [];
        if (Unchanged > 0)
        {
            parts.Add(Format(Unchanged, "unchanged"));
        }

        if (Files > Unchanged + Unlisted)
        {
            parts.Add(Format(Files - Unchanged - Unlisted, IsRepeat ? "new or edited" : "new"));
        }

        if (Unlisted > 0)
        {
            parts.Add(Format(Unlisted, "not in the list"));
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
