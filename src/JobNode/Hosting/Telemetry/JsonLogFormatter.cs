using System.Text;
using System.Text.Json;
using JobNode.Storage;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Logging.Console;

namespace JobNode.Hosting.Telemetry;

/// <summary>
/// Writes each event as a line of JSON, with the fields of .NET's own format and those of version 0.1, whose names begin with a
/// small letter. Log pipelines read either.
/// </summary>
/// <param name="folder">The node's data, with its id.</param>
internal sealed class JsonLogFormatter(DataDirectory? folder = null) : ConsoleFormatter(FormatterName)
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
                json.WriteString("Exception", exception.ToString());
            }

            if (folder is not null)
            {
                json.WriteString("node", folder.NodeId);
            }

            json.WriteString("Timestamp", time);
            json.WriteNumber("EventId", logEntry.EventId.Id);
            json.WriteString("LogLevel", logEntry.LogLevel.ToString());
            json.WriteString("Category", logEntry.Category);
            json.WriteString("Message", message);
            json.WriteStartObject("State");
            json.WriteString("Message", logEntry.State?.ToString());
            WriteValues(json, values);
            json.WriteEndObject();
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
                case bool truth:
                    json.WriteBoolean(name, truth);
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
