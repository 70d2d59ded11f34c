using System.Text;
using System.Text.Json;
using JobNode.Storage;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Logging.Console;

namespace JobNode.Hosting.Telemetry;

/// <summary>Writes each event as one line of JSON.</summary>
/// <param name="directory">Supplies the node ID.</param>
internal sealed class JsonLogFormatter(DataDirectory? directory = null) : ConsoleFormatter(FormatterName)
{
    public const string FormatterName = "jobnode-json";

    private const string Template = "{OriginalFormat}";

    public override void Write<TState>(
        in LogEntry<TState> logEntry, IExternalScopeProvider? scopeProvider, TextWriter textWriter)
    {
        string time = DateTime.UtcNow.ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'");
        string message = logEntry.Formatter(logEntry.State, logEntry.Exception);
        var values = logEntry.State as IReadOnlyList<KeyValuePair<string, object?>> ?? [];
        using var line = new MemoryStream();
        using (var json = new Utf8JsonWriter(line))
        {
            json.WriteStartObject();
            json.WriteString("time", time);
            json.WriteString("level", NameOf(logEntry.LogLevel));
            json.WriteString("category", logEntry.Category);
            json.WriteNumber("eventId", logEntry.EventId.Id);
            if (logEntry.EventId.Name is { } name)
            {
                json.WriteString("event", name);
            }

            json.WriteString("message", message);
            if (values.Any(value => value.Key != Template))
            {
                json.WriteStartObject("properties");
                WriteValues(json, values.Where(value => value.Key != Template));
                json.WriteEndObject();
            }

            if (logEntry.Exception is { } exception)
            {
                json.WriteString("exception", exception.ToString());
            }

            if (directory is not null)
            {
                json.WriteString("node", directory.NodeId);
            }

            json.WriteEndObject();
        }

        textWriter.WriteLine(Encoding.UTF8.GetString(line.GetBuffer(), 0, (int)line.Length));
    }

    private static void WriteValues(Utf8JsonWriter json, IEnumerable<KeyValuePair<string, object?>> values)
    {
        foreach ((string name, object? value) in values)
        {
            switch (value)
            {
                case int or long or uint:
                    json.WriteNumber(name, Convert.ToInt64(value));
                    break;
                case double number when double.IsFinite(number):
                    json.WriteNumber(name, number);
                    break;
                case bool flag:
                    json.WriteBoolean(name, flag);
                    break;
                default:
                    json.WriteString(name, value?.ToString());
                    break;
            }
        }
    }

    private static string NameOf(LogLevel level) => level switch
    {
        LogLevel.Information => "info",
        LogLevel.Warning => "warn",
        LogLevel.Critical => "fatal",
        _ => level.ToString().ToLowerInvariant(),
    };
}
