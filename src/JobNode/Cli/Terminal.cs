using System.CommandLine;
using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using JobNode.Api;
using Spectre.Console;

namespace JobNode.Cli;

/// <summary>Output helpers: tables, colors and progress bars on a terminal, plain lines otherwise.</summary>
internal static class Terminal
{
    /// <summary>Wide enough that no table row wraps.</summary>
    public const int RedirectedWidth = 1000;

    extension(ParseResult parsed)
    {
        public TextWriter Out => parsed.InvocationConfiguration.Output;

        public TextWriter Error => parsed.InvocationConfiguration.Error;

        public TimeProvider Time => ((VerbInvocation)parsed.InvocationConfiguration).Time;

        public bool AsJson => parsed.GetValue<bool>("--json");

        /// <summary>Writes to standard output, throwing on a broken pipe or a full disk.</summary>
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

        /// <summary>Prints the text, or with --json the value as one line of JSON.</summary>
        public Task WriteAsync<T>(string text, T value, JsonTypeInfo<T> type) =>
            parsed.Out.WriteLineAsync(parsed.AsJson ? JsonSerializer.Serialize(value, type) : text);

        /// <summary>Prints a message, or <c>{"detail"}</c> with --json (<see cref="Flags.JsonDetail"/>).</summary>
        public Task WriteDetailAsync(string detail) =>
            parsed.WriteAsync(detail, new Done(detail), ApiJson.Default.Done);

        /// <summary>
        /// Shows a progress bar while <paramref name="action"/> runs, if standard error is a terminal. Callers with a better
        /// estimate turn off <paramref name="showEta"/> and put theirs in the description.
        /// </summary>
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
                    // Spectre hides the cursor, and Ctrl-Z or a kill would leave it hidden.
                    console.Cursor.Show();
                    return action(progress.AddTask(Markup.Escape(description), maxValue: total));
                });
        }
    }

    /// <summary>Respects NO_COLOR. Redirected output is neither colored nor wrapped.</summary>
    public static IAnsiConsole Open(TextWriter writer)
    {
        var output = new AnsiConsoleOutput(writer);
        IAnsiConsole console = AnsiConsole.Create(new AnsiConsoleSettings
        {
            Out = output,
            Ansi = output.IsTerminal ? AnsiSupport.Detect : AnsiSupport.No,
            ColorSystem = output.IsTerminal ? ColorSystemSupport.Detect : ColorSystemSupport.NoColors,

            // Auto-detection would print a progress bar on stderr as many lines when stdout is redirected.
            Interactive = output.IsTerminal ? InteractionSupport.Yes : InteractionSupport.No,
        });
        if (!output.IsTerminal)
        {
            console.Profile.Width = RedirectedWidth;
        }

        return console;
    }

    /// <summary>Formats an API timestamp in the local time zone.</summary>
    public static string ToLocalTime(string time, string format) =>
        DateTimeOffset.Parse(time, CultureInfo.InvariantCulture).ToLocalTime().ToString(format, CultureInfo.InvariantCulture);
}
