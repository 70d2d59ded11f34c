using System.Globalization;
using Spectre.Console;
using Spectre.Console.Rendering;

namespace JobNode.Cli.Output;

/// <summary>A borderless table that adapts to the terminal's width. Only text columns wrap, at word boundaries.</summary>
/// <param name="headers">
/// Column headers with optional prefixes: &gt; right-aligns, ~ allows wrapping, / keeps the end of a path that is too long, ?
/// drops the column when space is short (rightmost first), * drops it if all its cells are empty, and + shows it only on a
/// terminal, because scripts rely on the piped columns.
/// </param>
internal sealed class ResponsiveTable(params string[] headers) : Renderable
{
    private const int ColumnGap = 2;

    /// <summary>The most width that a wrapping column can claim at the expense of optional columns.</summary>
    private const int MaxWrappedWidth = 30;

    private readonly List<(Style Style, string[] Cells)> _rows = [];

    public void AddRow(Style style, params string[] cells) => _rows.Add((style, cells));

    protected override IEnumerable<Segment> Render(RenderOptions options, int maxWidth)
    {
        List<int> visible = [.. Enumerable.Range(0, headers.Length)
            .Where(i => maxWidth < Terminal.RedirectedWidth || !headers[i].Contains('+'))
            .Where(i => !headers[i].Contains('*') || _rows.Exists(row => row.Cells[i].Length > 0))];
        while (visible.Sum(WidthOf) - ColumnGap > maxWidth
            && visible.FindLastIndex(i => headers[i].Contains('?')) is >= 0 and int optional)
        {
            visible.RemoveAt(optional);
        }

        // If even the headers do not fit, drop required columns too, but never the first.
        while (visible.Sum(i => headers[i].Contains('~') ? ColumnGap + HeaderOf(i).Length : WidthOf(i)) - ColumnGap > maxWidth
            && visible.Count > 1)
        {
            visible.RemoveAt(Math.Max(1, visible.FindLastIndex(i => !headers[i].Contains('~'))));
        }

        var table = new Table { Border = TableBorder.None };
        foreach (int i in visible)
        {
            table.AddColumn(new TableColumn(new Text(HeaderOf(i)))
            {
                Alignment = headers[i].Contains('>') ? Justify.Right : Justify.Left,
                Padding = new Padding(0, 0, i == visible[^1] ? 0 : ColumnGap, 0),
                NoWrap = !headers[i].Contains('~'),
            });
        }

        int spare = maxWidth + ColumnGap - visible.Sum(WidthOf);
        foreach ((Style style, string[] cells) in _rows)
        {
            table.AddRow(visible.Select(i => new Text(
                headers[i].Contains('/') ? KeepEnds(cells[i], WidthOf(i) - ColumnGap + spare) : cells[i], style)
            {
                Overflow = Overflow.Ellipsis,
            }));
        }

        // Spectre pads the last column; trim the trailing spaces.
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

    /// <summary>Cuts the start off each word that is too wide, because paths in one directory differ at the end.</summary>
    private static string KeepEnds(string text, int width) => string.Join(' ', text.Split(' ').Select(word =>
    {
        string end = word;
        while (new Segment(end).CellCount() > (end == word ? width : width - 1) && end.Length > 0)
        {
            end = end[StringInfo.GetNextTextElementLength(end)..];
        }

        return end == word ? word : $"…{end}";
    }));

    private string HeaderOf(int column) => headers[column].TrimStart('>', '~', '/', '?', '*', '+');

    private int WidthOf(int column)
    {
        int width = _rows.Select(row => new Segment(row.Cells[column]).CellCount()).Append(HeaderOf(column).Length).Max();
        return ColumnGap + (headers[column].Contains('~') ? Math.Min(width, MaxWrappedWidth) : width);
    }
}
