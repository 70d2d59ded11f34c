using System.CommandLine;
using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Client.Platform;
using JobNode.Hashing.Gpus;
using JobNode.Platform;
using JobNode.Settings.Text;
using Spectre.Console;
using Spectre.Console.Rendering;

namespace JobNode.Cli.Output;

/// <summary>Output helpers: tables, colors and progress bars on a terminal, plain lines otherwise.</summary>
internal static class Terminal
{
    /// <summary>This is so wide that no table row wraps.</summary>
    public const int RedirectedWidth = 1000;

    /// <summary>The width of a terminal that does not report its size.</summary>
    public const int DefaultWidth = 80;

    /// <summary>The key of a flag in a <see cref="ProgressTask.State"/>.</summary>
    private const string HasOwnEta = "hasOwnEta";

    extension(ParseResult parsed)
    {
        public TextWriter Out => parsed.InvocationConfiguration.Output;

        public TextWriter Error => parsed.InvocationConfiguration.Error;

        public Variables Variables => parsed.Invocation.Variables;

        public StateFolders StateFolders => parsed.Invocation.StateFolders;

        public string UserData => parsed.Invocation.UserData;

        public TimeProvider Time => parsed.Invocation.Time;

        public IGpuDriver? StartGpuDriver(CancellationToken cancellation) => parsed.Invocation.StartGpuDriver(cancellation);

        /// <summary>Where to read the answer to a prompt; null if nobody is there to answer.</summary>
        public TextReader? Answers
        {
            get
            {
                if (parsed.Invocation.Answers is { } answers)
                {
                    return answers;
                }

                bool isInteractive = !Console.IsInputRedirected && IsTerminal(parsed.Error);
                return isInteractive ? Console.In : null;
            }
        }

        public bool AsJson => parsed.CommandResult.Command is Verb { Json: { } json } && parsed.GetValue(json);

        /// <summary>The value of <c>--output</c>; null for standard output.</summary>
        public string? OutputPath =>
            parsed.CommandResult.Command is Verb { Output: { } flag } && parsed.GetValue(flag) is { } path and not "-"
                ? path
                : null;

        private VerbInvocation Invocation => (VerbInvocation)parsed.InvocationConfiguration;

        public bool IsFromVariable(Option flag) => parsed.Invocation.UsedVariables.Contains(Variables.NameOf(flag));

        /// <summary>Whether a flag is on the command line, and comes from neither a default nor a variable.</summary>
        public bool IsTyped(Option flag) => parsed.GetResult(flag) is { Implicit: false } && !parsed.IsFromVariable(flag);

        /// <summary>Prints a message on standard error, above the progress bar if there is one.</summary>
        public void WriteNotice(string message)
        {
            if (!parsed.Invocation.HidesNotices)
            {
                parsed.WriteWarning(message);
            }
        }

        /// <summary>Prints a notice that the user must get, even if it ends up in the command's output.</summary>
        public void WriteWarning(string message)
        {
            string erase = parsed.Invocation.Bar is null ? "" : BarWriter.Erase;
            parsed.Error.WriteLine(erase + Format(parsed.Error, $"jobnode: {message}"));
        }

        /// <summary>Call before reading or writing data whose bytes must not change.</summary>
        public void WarnIfShellCorrupts(StandardStream stream)
        {
            if (Shell.FindBinaryWarning(stream) is { } warning)
            {
                parsed.WriteNotice(warning);
            }
        }

        /// <summary>Prints a message for each of many things. A terminal gets only the first few, and a count.</summary>
        public void WriteNotices(IEnumerable<string> messages)
        {
            const int MaxOnTerminal = 20;
            int count = messages.Count();
            bool isTooMany = count > MaxOnTerminal + 1 && IsTerminal(parsed.Error);
            foreach (string message in messages.Take(isTooMany ? MaxOnTerminal : count))
            {
                parsed.WriteNotice(message);
            }

            if (isTooMany)
            {
                parsed.WriteNotice($"and {count - MaxOnTerminal} more. To list them all, add 2>FILE.");
            }
        }

        /// <summary>Makes room for standard output, if that may end up on the terminal of a progress bar.</summary>
        public void EraseBar()
        {
            if (parsed.Invocation.Bar is not null && IsTerminal(parsed.Out))
            {
                parsed.Out.Write(BarWriter.Erase);
            }
            else if (parsed.Invocation.Bar is { } bar && StandardOutput.Open().IsPipe)
            {
                bar.Hide();
            }
        }

        /// <summary>Prints a line on standard output, above the progress bar.</summary>
        public void PrintLine(string line)
        {
            parsed.EraseBar();
            parsed.Out.WriteLine(line);
        }

        /// <summary>Writes to standard output, throwing on a broken pipe or a full disk.</summary>
        public void WriteOrThrow(ReadOnlySpan<byte> bytes)
        {
            if (parsed.Out == Console.Out)
            {
                StandardOutput.Open().Write(bytes);
            }
            else
            {
                parsed.Out.Write(Encoding.UTF8.GetString(bytes));
            }
        }

        /// <summary>Prints the lines of the text, or with --json the value as one line of JSON.</summary>
        public Task WriteAsync<T>(string text, T value, JsonTypeInfo<T> type) =>
            parsed.Out.WriteLineAsync(
                parsed.AsJson ? JsonSerializer.Serialize(value, type) : Format(parsed.Out, text.Split('\n')));

        /// <summary>Prints a message, or <c>{"detail"}</c> with --json.</summary>
        public Task WriteDetailAsync(string detail) =>
            parsed.WriteAsync(detail, new Done(detail), ApiJson.Default.Done);

        /// <summary>
        /// Shows a progress bar while <paramref name="action"/> runs, if standard error is a terminal. Callers with a better
        /// estimate turn off <paramref name="showEta"/> and put theirs in the description.
        /// </summary>
        public Task<T> WithProgressAsync<T>(
            string description, double total, Func<ProgressTask, Task<T>> action, bool showEta = true)
        {
            BarWriter? bar = IsTerminal(parsed.Error) ? new BarWriter(parsed.Error, parsed.Time) : null;
            IAnsiConsole console = bar is null ? Open(TextWriter.Null) : OpenConsole(bar);
            return new Progress(console)
                .AutoClear(true)
                .ExcludeVerticalPadding()
                .Columns(
                [
                    new DescriptionColumn(),
                    new ProgressBarColumn(),
                    new KnownPercentageColumn(),
                    .. showEta ? [new TimeLeftColumn()] : Array.Empty<ProgressColumn>(),
                ])
                .StartAsync(async progress =>
                {
                    // Spectre hides the cursor, and Ctrl-Z or a kill would leave it hidden. On Windows, only a console has one.
                    if (console.Profile.Out.IsTerminal)
                    {
                        console.Cursor.Show();
                    }

                    parsed.Invocation.Bar = console.Profile.Capabilities.Ansi ? bar : null;
                    try
                    {
                        return await action(progress.AddTask(Markup.Escape(description), maxValue: total));
                    }
                    finally
                    {
                        parsed.Invocation.Bar = null;
                    }
                });
        }
    }

    public static bool IsTerminal(TextWriter writer) => new AnsiConsoleOutput(writer).IsTerminal;

    /// <summary>Returns null unless the writer is a terminal.</summary>
    public static int? WidthOf(TextWriter writer)
    {
        var output = new AnsiConsoleOutput(writer);
        if (!output.IsTerminal)
        {
            return null;
        }

        int width = output.Width;
        return width > 0 ? width : DefaultWidth;
    }

    /// <summary>Makes lines of text printable, and wraps them if they go to a terminal.</summary>
    public static string Format(TextWriter writer, params IEnumerable<string> lines)
    {
        return string.Join('\n', lines.Select(Printable.Of).SelectMany(Wrap));

        List<string> Wrap(string line) => WidthOf(writer) is { } width ? WordWrap.Lines(line, width) : [line];
    }

    /// <summary>Updates a progress bar with the cluster's estimate, which replaces the one extrapolated from the bar.</summary>
    /// <remarks>The fraction is null if the work has no end.</remarks>
    public static void Show(this ProgressTask bar, string description, double? fraction, double? etaSeconds)
    {
        bar.State.Update<bool>(HasOwnEta, _ => true);
        string timeLeft = etaSeconds is { } left ? $", {HumanFormat.Estimate(left)} left" : "";
        bar.Description = Markup.Escape(description + timeLeft);
        bar.IsIndeterminate = fraction is null;
        bar.Value = (fraction ?? 0) * bar.MaxValue;
    }

    /// <summary>Formats an estimate for a narrow column, such as ~3 h; empty if there is none.</summary>
    public static string ShortEstimate(double? seconds) =>
        seconds is null ? "" : HumanFormat.Estimate(seconds.Value).Replace("about ", "~", StringComparison.Ordinal);

    /// <summary>Respects NO_COLOR. Redirected output is neither colored nor wrapped.</summary>
    public static IAnsiConsole Open(TextWriter writer) => OpenConsole(new AnsiConsoleOutput(writer));

    public static IAnsiConsole OpenConsole(IAnsiConsoleOutput output)
    {
        IAnsiConsole console = AnsiConsole.Create(new AnsiConsoleSettings
        {
            Out = output,
            Ansi = output.IsTerminal ? AnsiSupport.Detect : AnsiSupport.No,
            ColorSystem = output.IsTerminal ? ColorSystemSupport.Detect : ColorSystemSupport.NoColors,

            // Auto-detection would print a progress bar on stderr as many lines when stdout is redirected.
            Interactive = output.IsTerminal ? InteractionSupport.Yes : InteractionSupport.No,

            // These would turn on escape codes wherever they recognize a CI system's variables.
            Enrichment = new ProfileEnrichment { UseDefaultEnrichers = output.IsTerminal },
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

    private sealed class DescriptionColumn : ProgressColumn
    {
        protected override bool NoWrap => true;

        public override IRenderable Render(RenderOptions options, ProgressTask task, TimeSpan deltaTime) =>
            new Markup(Printable.Of(task.Description)) { Overflow = Overflow.Ellipsis };
    }

    /// <summary>Spectre's column shows 0% for an indeterminate task.</summary>
    private sealed class KnownPercentageColumn : ProgressColumn
    {
        private readonly PercentageColumn _percentage = new();

        public override int? GetColumnWidth(RenderOptions options) => _percentage.GetColumnWidth(options);

        public override IRenderable Render(RenderOptions options, ProgressTask task, TimeSpan deltaTime) =>
            task.IsIndeterminate ? new Text("") : _percentage.Render(options, task, deltaTime);
    }

    private sealed class TimeLeftColumn : ProgressColumn
    {
        protected override bool NoWrap => true;

        public override IRenderable Render(RenderOptions options, ProgressTask task, TimeSpan deltaTime)
        {
            if (task.State.Get<bool>(HasOwnEta))
            {
                return new Text("");
            }

            double left = task.RemainingTime?.TotalSeconds ?? 0;
            return new Text(left > 0 ? $"{HumanFormat.Estimate(left)} left" : "");
        }
    }
}
