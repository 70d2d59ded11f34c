using Spectre.Console.Rendering;

namespace JobNode.Cli.Output;

/// <summary>
/// Breaks lines at the terminal's width, even within a URL or a command. A live display pads every line to the widest one, so
/// one line that the terminal wraps would push the top off the screen.
/// </summary>
internal sealed class HardWrap(IRenderable content) : Renderable
{
    protected override IEnumerable<Segment> Render(RenderOptions options, int maxWidth) =>
        Segment.SplitLines(content.Render(options, maxWidth))
            .SelectMany(line => line.CellCount() > maxWidth ? Segment.SplitLines(line, maxWidth) : [line])
            .SelectMany(line => line.Append(Segment.LineBreak));
}
