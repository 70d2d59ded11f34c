using JobNode.Jobs;
using JobNode.Membership;
using Spectre.Console;
using Spectre.Console.Rendering;

namespace JobNode.Cli;

/// <summary>A table without borders, which uses a wide terminal and fits a narrow one. Only sentences and names wrap, between
/// words.</summary>
/// <param name="heads">The headings, with marks before them: &gt; aligns the column to the right, ~ lets it wrap, ? leaves it out
/// where there is no room (the last one first), and + shows it only on a terminal, because scripts count the columns.</param>
internal sealed class FittingTable(params string[] heads) : Renderable
{
    private const int Gap = 2;

    /// <summary>Room for a sentence or name. For more, no column is left out.</summary>
    private const int WrappedMax = 30;

    private readonly List<(Style Style, string[] Cells)> _rows = [];

    public void AddRow(Style style, params string[] cells) => _rows.Add((style, cells));

    protected override IEnumerable<Segment> Render(RenderOptions options, int maxWidth)
    {
        List<int> shown = [.. Enumerable.Range(0, heads.Length)
            .Where(i => maxWidth < Terminal.WidthElsewhere || !heads[i].Contains('+'))];
        while (shown.Sum(WidthOf) - Gap > maxWidth && shown.FindLastIndex(i => heads[i].Contains('?')) is >= 0 and int optional)
        {
            shown.RemoveAt(optional);
        }

        // What does not even have room for headings goes, too, except for the first column.
        while (shown.Sum(i => heads[i].Contains('~') ? Gap + NameOf(i).Length : WidthOf(i)) - Gap > maxWidth && shown.Count > 1)
        {
            shown.RemoveAt(Math.Max(1, shown.FindLastIndex(i => !heads[i].Contains('~'))));
        }

        var table = new Table { Border = TableBorder.None };
        foreach (int i in shown)
        {
            table.AddColumn(new TableColumn(new Text(NameOf(i)))
            {
                Alignment = heads[i].Contains('>') ? Justify.Right : Justify.Left,
                Padding = new Padding(0, 0, i == shown[^1] ? 0 : Gap, 0),
                NoWrap = !heads[i].Contains('~'),
            });
        }

        foreach ((Style style, string[] cells) in _rows)
        {
            table.AddRow(shown.Select(i => new Text(cells[i], style) { Overflow = Overflow.Ellipsis }));
        }

        // The library fills the last column with spaces.
        foreach (SegmentLine line in Segment.SplitLines(((IRenderable)table).Render(options, maxWidth)))
        {
            int last = line.FindLastIndex(segment => !string.IsNullOrWhiteSpace(segment.Text));
            foreach (Segment segment in line.Take(last))
            {
                yield return segment;
            }

            yield return last < 0 ? Segment.Empty : new Segment(line[last].Text.TrimEnd(), line[last].Style);
            yield return Segment.LineBreak;
        }
    }

    private string NameOf(int column) => heads[column].TrimStart('>', '~', '?', '+');

    private int WidthOf(int column)
    {
        int width = _rows.Select(row => new Segment(row.Cells[column]).CellCount()).Append(NameOf(column).Length).Max();
        return Gap + (heads[column].Contains('~') ? Math.Min(width, WrappedMax) : width);
    }
}
