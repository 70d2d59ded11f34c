using System.Collections;
using System.Diagnostics;
using System.Globalization;
using OpenTelemetry;
using OpenTelemetry.Exporter;

namespace JobNode.Hosting.Telemetry;

/// <summary>
/// The OTEL_ variables. The library reads those that apply to all signals. It reads those for one signal, such as
/// OTEL_EXPORTER_OTLP_METRICS_ENDPOINT, only in a mode that exports every signal, so they are applied here.
/// </summary>
internal sealed partial class OtlpVariables
{
    public const string Metrics = "metrics";
    public const string Traces = "traces";

    private const string Prefix = "OTEL_EXPORTER_OTLP_";
    private const string SdkDisabled = "OTEL_SDK_DISABLED";
    private const int GrpcPort = 4317;

    private readonly Dictionary<string, string> _values;

    public OtlpVariables(IDictionary environment) => _values = environment.Keys.Cast<string>()
        .Where(name => name.StartsWith("OTEL_", StringComparison.Ordinal) && environment[name] is string { Length: > 0 })
        .ToDictionary(name => name, name => WithScheme(name, (string)environment[name]!));

    /// <summary>The configuration for the library. That also serves /metrics, so it is never disabled.</summary>
    public IEnumerable<KeyValuePair<string, string?>> Configuration => _values
        .Where(variable => variable.Key != SdkDisabled)
        .Select(variable => KeyValuePair.Create<string, string?>(variable.Key, variable.Value));

    public bool Exports(string signal)
    {
        bool isSwitchedOff = (bool.TryParse(_values.GetValueOrDefault(SdkDisabled), out bool isDisabled) && isDisabled)
            || _values.GetValueOrDefault($"OTEL_{signal.ToUpperInvariant()}_EXPORTER") == "none";
        return !isSwitchedOff && (Find(signal, "ENDPOINT") is not null || _values.ContainsKey($"{Prefix}ENDPOINT"));
    }

    /// <summary>Overrides the options, which the library has filled from the general variables, with the signal's own.</summary>
    public void Apply(string signal, OtlpExporterOptions options)
    {
        if (Find(signal, "ENDPOINT") is { } endpoint)
        {
            // The setter also keeps the library from appending /v1/metrics or /v1/traces, as the specification demands.
            options.Endpoint = new Uri(endpoint);
        }

        options.Headers = Find(signal, "HEADERS") ?? options.Headers;
        if (Find(signal, "TIMEOUT") is { } timeout)
        {
            options.TimeoutMilliseconds = int.Parse(timeout, CultureInfo.InvariantCulture);
        }

        if (Find(signal, "COMPRESSION") is { } compression)
        {
            options.Compression = compression == "gzip" ? OtlpExportCompression.GZip : OtlpExportCompression.None;
        }

        options.Protocol = (Find(signal, "PROTOCOL") ?? _values.GetValueOrDefault($"{Prefix}PROTOCOL")?.Trim()) switch
        {
            "grpc" => OtlpExportProtocol.Grpc,

            // Collectors that accept JSON also accept protobuf.
            "http/protobuf" or "http/json" => OtlpExportProtocol.HttpProtobuf,
            _ => options.Endpoint.Port == GrpcPort ? OtlpExportProtocol.Grpc : OtlpExportProtocol.HttpProtobuf,
        };
    }

    /// <exception cref="IOException">The library rejects the headers of a signal that is exported.</exception>
    public void RequireValidHeaders()
    {
        foreach (string signal in ((string[])[Metrics, Traces]).Where(Exports))
        {
            string name = Find(signal, "HEADERS") is null ? $"{Prefix}HEADERS" : NameOf(signal, "HEADERS");
            if (_values.TryGetValue(name, out string? headers) && !CanSend(headers))
            {
                throw new IOException($"The variable {name} is invalid: use comma-separated NAME=VALUE pairs, each name only "
                    + "once, and no header that the exporter sets itself, such as User-Agent or Content-Type.");
            }
        }
    }

    /// <summary>Warns of the values that this class cannot apply, as the specification demands.</summary>
    public void WarnOfInvalid(ILogger logger)
    {
        foreach (string signal in (string[])[Metrics, Traces])
        {
            foreach (string setting in (string[])["ENDPOINT", "PROTOCOL", "TIMEOUT", "COMPRESSION"])
            {
                if (_values.TryGetValue(NameOf(signal, setting), out string? value) && FindProblem(setting, value) is { } problem)
                {
                    LogIgnoredVariable(logger, NameOf(signal, setting), problem);
                }
            }
        }
    }

    /// <summary>
    /// Tries an export that goes nowhere. The library throws for a malformed list, in words that may quote a secret, and silently
    /// drops every export if .NET refuses one of the headers.
    /// </summary>
    private static bool CanSend(string headers)
    {
        using var client = new HttpClient(new Discard());
        try
        {
            using var exporter = new OtlpTraceExporter(
                new() { Protocol = OtlpExportProtocol.HttpProtobuf, Headers = headers, HttpClientFactory = () => client });
            return exporter.Export(new Batch<Activity>([], 0)) == ExportResult.Success;
        }
        catch (ArgumentException)
        {
            return false;
        }
    }

    private static string NameOf(string signal, string setting) => $"{Prefix}{signal.ToUpperInvariant()}_{setting}";

    /// <summary>Without a scheme, the library would silently fall back to its default address.</summary>
    private static string WithScheme(string name, string value)
    {
        bool isEndpoint = name.EndsWith("_ENDPOINT", StringComparison.Ordinal);
        return isEndpoint && !value.Contains("://", StringComparison.Ordinal) ? $"http://{value}" : value;
    }

    private static string? FindProblem(string setting, string value) => setting switch
    {
        "ENDPOINT" when !Uri.TryCreate(value, UriKind.Absolute, out Uri? url) || url.Scheme is not ("http" or "https") =>
            "use a URL that begins with http:// or https://",
        "PROTOCOL" when value is not ("grpc" or "http/protobuf" or "http/json") => "use grpc or http/protobuf",
        "TIMEOUT" when !int.TryParse(value, CultureInfo.InvariantCulture, out int milliseconds) || milliseconds <= 0 =>
            "use a number of milliseconds",
        "COMPRESSION" when value is not ("gzip" or "none") => "use gzip or none",
        _ => null,
    };

    /// <summary>Returns the signal's own setting, if it has a valid one.</summary>
    private string? Find(string signal, string setting) =>
        _values.TryGetValue(NameOf(signal, setting), out string? value) && FindProblem(setting, value) is null ? value : null;

    [LoggerMessage(2, LogLevel.Warning, "The variable {Name} is ignored: {Reason}.", EventName = "LogIgnoredVariable")]
    private static partial void LogIgnoredVariable(ILogger logger, string name, string reason);

    private sealed class Discard : HttpMessageHandler
    {
        protected override HttpResponseMessage Send(HttpRequestMessage request, CancellationToken cancellationToken) => new();

        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken) =>
            Task.FromResult(Send(request, cancellationToken));
    }
}
