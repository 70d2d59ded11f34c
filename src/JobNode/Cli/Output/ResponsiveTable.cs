using System.Globalization;
using JobNode.Settings.Text;
using Spectre.Console;
using Spectre.Console.Rendering;

namespace JobNode.Cli.Output;

/// <summary>A borderless table that adapts to the terminal's width. One column of text may wrap, at word boundaries.</summary>
/// <param name="headers">
/// Column headers with optional prefixes: &gt; right-aligns, ~ allows wrapping, / keeps the end of a path that is too long, ?
/// drops the column when space is short (those without values first, then from the right), * drops it if all its cells are empty,
/// and + shows it only on a terminal, because scripts rely on the piped columns.
/// </param>
internal sealed class ResponsiveTable(params string[] headers) : Renderable
{
    private const int ColumnGap = 2;

    /// <summary>A wrapping column can claim this width, or half the terminal's, at the expense of optional columns.</summary>
    private const int WrappedWidth = 30;

    private readonly List<(Style Style, string[] Cells)> _rows = [];

    public void AddRow(Style style, params string[] cells) => _rows.Add((style, Array.ConvertAll(cells, Printable.Of)));

    protected override IEnumerable<Segment> Render(RenderOptions options, int maxWidth)
    {
        string[] titles = Array.ConvertAll(headers, header => header.TrimStart('>', '~', '/', '?', '*', '+'));
        (int Index, int Width)[] columns = LayOut(titles, maxWidth);
        foreach ((Style style, string[] row) in _rows.Prepend((Style.Plain, titles)))
        {
            List<string>[] cells = Array.ConvertAll(columns, column => Fit(row[column.Index], column.Index, column.Width));
            for (int line = 0; line < cells.Max(cell => cell.Count); line++)
            {
                IEnumerable<string> texts = columns.Zip(
                    cells, (column, cell) => Align(cell.ElementAtOrDefault(line) ?? "", column.Index, column.Width));
                yield return new Segment(string.Join(new string(' ', ColumnGap), texts).TrimEnd(), style);
                yield return Segment.LineBreak;
            }
        }
    }

    /// <summary>Cuts the start off a line that is too wide, because paths in one directory differ at the end.</summary>
    private static string KeepEnd(string text, int width)
    {
        if (text.Length == 0 || text.GetCellWidth() <= width)
        {
            return text;
        }

        // The ellipsis takes one cell.
        string end = text;
        do
        {
            end = end[StringInfo.GetNextTextElementLength(end)..];
        }
        while (end.GetCellWidth() > width - 1 && end.Length > 0);

        return $"…{end}";
    }

    /// <summary>Chooses the columns to show. The one that wraps gets the width that the others leave.</summary>
    private (int Index, int Width)[] LayOut(string[] titles, int maxWidth)
    {
        bool isRedirected = maxWidth >= Terminal.RedirectedWidth;
        int[] full = [.. titles.Select((title, i) => FullWidthOf(i, title))];
        List<int> visible = [.. Enumerable.Range(0, headers.Length)
            .Where(i => !isRedirected || !headers[i].Contains('+'))
            .Where(i => !headers[i].Contains('*') || _rows.Exists(row => row.Cells[i].Length > 0))];
        if (isRedirected)
        {
            return [.. visible.Select(i => (i, full[i]))];
        }

        bool Wraps(int i) => headers[i].Contains('~');

        // Returns the width that is left over if the wrapping column takes the given one.
        int SpareWith(Func<int, int> wrapped) =>
            maxWidth + ColumnGap - visible.Sum(i => ColumnGap + (Wraps(i) ? wrapped(i) : full[i]));

        int claimedWidth = Math.Max(WrappedWidth, maxWidth / 2);
        var optional = new Stack<int>(visible.Where(i => headers[i].Contains('?'))
            .OrderBy(i => _rows.TrueForAll(row => row.Cells[i] is "" or "-")));
        while (SpareWith(i => Math.Min(full[i], claimedWidth)) < 0 && optional.TryPop(out int column))
        {
            visible.Remove(column);
        }

        // If even the headers do not fit, drop required columns too, but never the first.
        while (SpareWith(i => titles[i].Length) < 0 && visible.Count > 1)
        {
            visible.RemoveAt(Math.Max(1, visible.FindLastIndex(i => !Wraps(i))));
        }

        int spare = SpareWith(_ => 0);
        return [.. visible.Select(i => (i, Wraps(i) ? Math.Min(full[i], spare) : full[i]))];
    }

    private int FullWidthOf(int column, string title) =>
        _rows.Select(row => row.Cells[column].GetCellWidth()).Append(title.Length).Max();

    /// <summary>A path stays on one line, even if it has spaces.</summary>
    private List<string> Fit(string text, int column, int width)
    {
        if (text.GetCellWidth() <= width)
        {
            return [text];
        }

        if (!headers[column].Contains('/'))
        {
            return WordWrap.Lines(text, width);
        }

        List<string> lines = text.Contains('/') ? [text] : WordWrap.Lines(text, width);
        return lines.ConvertAll(line => KeepEnd(line, width));
    }

    private string Align(string text, int column, int width)
    {
        string padding = new(' ', Math.Max(0, width - text.GetCellWidth()));
        return headers[column].Contains('>') ? padding + text : text + padding;
    }
}
