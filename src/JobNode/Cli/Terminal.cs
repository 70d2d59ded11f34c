using System.CommandLine;
using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using JobNode.Api;
using Spectre.Console;

namespace JobNode.Cli;

/// <summary>Tables, colours and progress bars on a terminal, plain lines elsewhere.</summary>
internal static class Terminal
{
    /// <summary>Wide enough for any line of a table.</summary>
    public const int RedirectedWidth = 1000;

    extension(ParseResult parsed)
    {
        public TextWriter Out => parsed.InvocationConfiguration.Output;

        public TextWriter Error => parsed.InvocationConfiguration.Error;

        public TimeProvider Time => ((VerbInvocation)parsed.InvocationConfiguration).Time;

        public bool AsJson => parsed.GetValue<bool>("--json");

        /// <summary>Writes to standard output, and fails if nothing reads it any more, or the disk is full.</summary>
        public void WriteOrThrow(byte[] bytes)
        {
            if (parsed.Out == Console.Out)
            {
                new StandardOutput().Write(bytes);
            }
            else
            {
                parsed.Out.Write(Encoding.UTF8.GetString(bytes));
            }
        }

        /// <summary>Prints a text, or with --json, what it says as a line of JSON.</summary>
        public Task WriteAsync<T>(string text, T value, JsonTypeInfo<T> type) =>
            parsed.Out.WriteLineAsync(parsed.AsJson ? JsonSerializer.Serialize(value, type) : text);

        /// <summary>Prints a sentence, or <c>{"detail"}</c> with --json (<see cref="Flags.JsonDetail"/>).</summary>
        public Task WriteDetailAsync(string detail) =>
            parsed.WriteAsync(detail, new Done(detail), ApiJson.Default.Done);

        /// <summary>Shows a progress bar while <paramref name="action"/> runs, if standard error is a terminal. Where a node
        /// estimates the time left, show its estimate instead.</summary>
        public Task<T> WithProgressAsync<T>(
            string description, double total, Func<ProgressTask, Task<T>> action, bool showEta = true)
        {
            IAnsiConsole console = Open(parsed.Error);
            return new Progress(console.Profile.Out.IsTerminal ? console : Open(TextWriter.Null))
                .AutoClear(true)
                .ExcludeVerticalPadding()
                .Columns(
                [
                    new TaskDescriptionColumn(),
                    new ProgressBarColumn(),
                    new PercentageColumn(),
                    .. showEta ? [new RemainingTimeColumn()] : Array.Empty<ProgressColumn>(),
                ])
                .StartAsync(progress =>
                {
                    // The library hides the cursor, and Ctrl-Z or a kill would leave the shell without one.
                    console.Cursor.Show();
                    return action(progress.AddTask(Markup.Escape(description), maxValue: total));
                });
        }
    }

    /// <summary>Respects NO_COLOR. Output that is not to a terminal has no colours and is not wrapped.</summary>
    public static IAnsiConsole Open(TextWriter writer)
    {
        var output = new AnsiConsoleOutput(writer);
        IAnsiConsole console = AnsiConsole.Create(new AnsiConsoleSettings
        {
            Out = output,
            Ansi = output.IsTerminal ? AnsiSupport.Detect : AnsiSupport.No,
            ColorSystem = output.IsTerminal ? ColorSystemSupport.Detect : ColorSystemSupport.NoColors,

            // Otherwise, a progress bar on standard error becomes many lines if standard output goes to a file.
            Interactive = output.IsTerminal ? InteractionSupport.Yes : InteractionSupport.No,
        });
        if (!output.IsTerminal)
        {
            console.Profile.Width = RedirectedWidth;
        }

        return console;
    }

    /// <summary>A time of the API, in the time zone of this terminal.</summary>
    public static string ToLocalTime(string time, string format) =>
        DateTimeOffset.Parse(time, CultureInfo.InvariantCulture).ToLocalTime().ToString(format, CultureInfo.InvariantCulture);
}
