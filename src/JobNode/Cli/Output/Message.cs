using JobNode.Settings.Text;
using Spectre.Console;
using Spectre.Console.Rendering;

namespace JobNode.Cli.Output;

/// <summary>A line of text within a screen. Spectre's own would break commands, and pass control characters on.</summary>
internal sealed class Message(string text, Style? style = null) : Renderable
{
    protected override IEnumerable<Segment> Render(RenderOptions options, int maxWidth)
    {
        string printable = Printable.Of(text);
        bool isRedirected = maxWidth >= Terminal.RedirectedWidth;
        List<string> lines = isRedirected ? [printable] : WordWrap.Lines(printable, maxWidth);
        foreach (string line in lines)
        {
            yield return new Segment(line, style ?? Style.Plain);
            yield return Segment.LineBreak;
        }
    }
}
