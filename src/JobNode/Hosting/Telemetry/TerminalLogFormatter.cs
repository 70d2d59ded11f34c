using System.Globalization;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Logging.Console;

namespace JobNode.Hosting.Telemetry;

/// <summary>Writes events for a person: without the category and event ID, and with a level only for problems.</summary>
internal sealed class TerminalLogFormatter(bool hasColor) : ConsoleFormatter(FormatterName)
{
    public const string FormatterName = "jobnode-terminal";

    private const string Yellow = "\e[33m";
    private const string Red = "\e[31m";
    private const string DefaultColor = "\e[39m";

    public override void Write<TState>(
        in LogEntry<TState> logEntry, IExternalScopeProvider? scopeProvider, TextWriter textWriter)
    {
        string time = DateTimeOffset.Now.ToString("yyyy-MM-dd HH:mm:ss", CultureInfo.InvariantCulture);
        string level = logEntry.LogLevel switch
        {
            < LogLevel.Warning => "",
            LogLevel.Warning => Paint("warning: ", Yellow),
            _ => Paint("error: ", Red),
        };
        textWriter.WriteLine($"{time}  {level}{logEntry.Formatter(logEntry.State, logEntry.Exception)}");
        if (logEntry.Exception is { } exception)
        {
            textWriter.WriteLine(exception);
        }
    }

    private string Paint(string text, string color) => hasColor ? $"{color}{text}{DefaultColor}" : text;
}
