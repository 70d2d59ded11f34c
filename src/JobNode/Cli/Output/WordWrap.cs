using System.Text.RegularExpressions;
using JobNode.Settings;
using Spectre.Console;

namespace JobNode.Cli.Output;

/// <summary>Breaks a line between words, but never within a command, which must survive being copied.</summary>
/// <remarks>
/// Messages also come from nodes, so commands are recognized by how they are written: in single quotes within a sentence, or at
/// the end of a line, after a colon and without a period. Whatever is wider than the terminal is left for it to wrap.
/// </remarks>
internal static partial class WordWrap
{
    /// <summary>A command at the end gets a line of its own.</summary>
    public static List<string> Lines(string text, int width)
    {
        Match finalCommand = FinalCommandRegex().Match(text);
        if (!finalCommand.Success)
        {
            return Fill(text, width);
        }

        Group prose = finalCommand.Groups["prose"];
        if (!prose.Success)
        {
            return [text];
        }

        return [.. Fill(prose.Value, width), $"  {finalCommand.Groups["command"].Value}"];
    }

    /// <summary>Text that follows an indent, a bullet or a label stays aligned with it.</summary>
    private static List<string> Fill(string text, int width)
    {
        string line = MarginRegex().Match(text).Value;
        string indent = new(' ', line.GetCellWidth());
        List<string> lines = [];
        foreach (Match word in WordRegex().Matches(text, line.Length))
        {
            bool isFirst = lines.Count == 0 && !word.Value.StartsWith(' ');
            if (isFirst || (line + word.Value).GetCellWidth() <= width)
            {
                line += word.Value;
            }
            else
            {
                lines.Add(line);
                line = indent + word.Value.TrimStart(' ');
            }
        }

        return [.. lines, line];
    }

    [GeneratedRegex(
        @"^(?:(?<prose>.*(?<!^jobnode):) | *)(?<command>(?:jobnode|age-keygen|apt-get|chmod|chown|openssl|printf) .*)"
        + @"(?<![^ ./]\.)$",
        RegexOptions.ExplicitCapture,
        InputParser.RegexTimeoutMs)]
    private static partial Regex FinalCommandRegex();

    [GeneratedRegex("^(?:- | *[^ ]{0,16} {2,})", RegexOptions.None, InputParser.RegexTimeoutMs)]
    private static partial Regex MarginRegex();

    // This matches a word with the spaces before it. A quotation counts as one word, and may have quoted arguments of its own.
    [GeneratedRegex(" *(?:\\(?'(?:[^']|(?<= )'[^']*')*'[^ ]*|[^ ]+)", RegexOptions.None, InputParser.RegexTimeoutMs)]
    private static partial Regex WordRegex();
}
