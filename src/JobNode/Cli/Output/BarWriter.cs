using System.Text;
using Spectre.Console;

namespace JobNode.Cli.Output;

/// <summary>
/// The terminal as a progress bar sees it. A program such as tee prints our output a moment after we write it, and would print it
/// behind the bar. So the bar can be hidden until the output has paused.
/// </summary>
internal sealed class BarWriter(TextWriter terminal, TimeProvider time) : TextWriter, IAnsiConsoleOutput
{
    public const string Erase = "\r\e[0m\e[2K";

    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);

    private readonly AnsiConsoleOutput _output = new(terminal);

    /// <summary>Guards <see cref="_hiddenAt"/> and the writes.</summary>
    private readonly Lock _lock = new();
    private long? _hiddenAt;

    public override Encoding Encoding => terminal.Encoding;

    public TextWriter Writer => this;

    public bool IsTerminal => true;

    public int Width => _output.Width;

    public int Height => _output.Height;

    public void SetEncoding(Encoding encoding) => _output.SetEncoding(encoding);

    public void Hide()
    {
        lock (_lock)
        {
            if (_hiddenAt is null)
            {
                terminal.Write(Erase);
            }

            _hiddenAt = time.GetTimestamp();
        }
    }

    public override void Write(char value) => Write(value.ToString());

    public override void Write(string? value)
    {
        lock (_lock)
        {
            // Each frame starts with a carriage return.
            bool isNewFrame = value is ['\r', ..];
            if (isNewFrame && _hiddenAt is { } at && time.GetElapsedTime(at) > Pause)
            {
                _hiddenAt = null;
            }

            if (_hiddenAt is null)
            {
                terminal.Write(value);
            }
        }
    }
}
