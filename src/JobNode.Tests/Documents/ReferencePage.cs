using System.Text.RegularExpressions;

namespace JobNode.Tests.Documents;

/// <summary>Builds the Markdown of <c>docs/reference.md</c>.</summary>
internal sealed partial class ReferencePage
{
    private readonly List<string> _blocks =
    [
        "# Reference",
        """
        Generated from the program by `make reference`; do not edit it by hand.

        [Commands](#commands) · [Client flags](#client-flags) ·
        [Environment variables](#environment-variables) · [Exit codes](#exit-codes) · [Metrics](#metrics) · [Routes](#routes)
        """,
    ];

    /// <summary>Formats each item as a code span.</summary>
    public static string Code(params IEnumerable<string> items) => string.Join(", ", items.Select(item => $"`{item}`"));

    /// <summary>Converts plain text to Markdown: flags and quoted commands become code, and the rest is escaped.</summary>
    public static string Prose(string? text) => Markup().Replace(text ?? "", match => match.Value[0] switch
    {
        '\'' => Code(match.Value.Trim('\'')),
        '-' => Code(match.Value),
        _ => $@"\{match.Value}",
    });

    /// <summary>Adds a heading or a paragraph.</summary>
    public void Add(string block) => _blocks.Add(block);

    /// <summary>Adds a table, unless it has no rows.</summary>
    public void AddTable(string[] headers, IEnumerable<string[]> rows)
    {
        string[] lines = [.. rows.Select(Row)];
        if (lines.Length > 0)
        {
            Add(string.Join('\n', [Row(headers), Row(headers.Select(_ => "---")), .. lines]));
        }
    }

    public override string ToString() => string.Join("\n\n", _blocks) + "\n";

    private static string Row(IEnumerable<string> cells) =>
        $"| {string.Join(" | ", cells.Select(cell => cell.Replace("|", @"\|", StringComparison.Ordinal)))} |";

    [GeneratedRegex(@"'jobnode [a-z -]+'|(?<![\w-])--[a-z]+(-[a-z]+)*|[*<]", RegexOptions.ExplicitCapture)]
    private static partial Regex Markup();
}
