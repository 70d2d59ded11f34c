namespace JobNode.Bench;

/// <summary>The Markdown page of results: an introduction, then one section per benchmark, identified by its heading.</summary>
internal static class ResultsPage
{
    private const string HeadingPrefix = "\n## ";

    private const string Introduction = """
        # Benchmark results

        `make bench` generates this page, and `make bench ONLY=NAME` updates one section. Servers and load generators share
        one machine and communicate over loopback. Where several programs are compared, they take turns within each round.
        Compare figures only within a section: absolute values vary with the machine and its load far more than ratios do.

        To compare two builds, run `make bench ONLY="enqueue jobs" VERSUS=other/jobnode`. The other build takes the place of
        the peers. The results are printed, and this page is left unchanged.
        """;

    /// <summary>Adds or replaces a section and keeps all others.</summary>
    /// <param name="path">The page, which need not exist.</param>
    /// <param name="section">Markdown whose first line is the text of the heading.</param>
    /// <param name="order">Headings in page order. Sections with other headings go last.</param>
    public static async Task UpdateAsync(string path, string section, IEnumerable<string> order)
    {
        string existing = File.Exists(path) ? await File.ReadAllTextAsync(path) : "";
        var sections = new SortedDictionary<string, string>(StringComparer.Ordinal);
        foreach (string part in existing.Split(HeadingPrefix).Skip(1).Append(section))
        {
            sections[part.Split('\n')[0]] = part.Trim() + "\n";
        }

        IEnumerable<string> ordered = order.Where(sections.ContainsKey).Union(sections.Keys).Select(heading => sections[heading]);
        string text = string.Join(HeadingPrefix, ordered.Prepend(Introduction + "\n")).Trim();

        // Tables formatted for the terminal have trailing spaces.
        await File.WriteAllLinesAsync(path, text.Split('\n').Select(line => line.TrimEnd()));
    }
}
