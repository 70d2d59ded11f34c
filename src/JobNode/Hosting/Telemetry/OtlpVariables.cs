using System.Collections;
using System.Globalization;
using OpenTelemetry.Exporter;

namespace JobNode.Hosting.Telemetry;

/// <summary>
/// The OTEL_ variables. The library reads those that apply to all signals. It reads those for one signal, such as
/// OTEL_EXPORTER_OTLP_METRICS_ENDPOINT, only in a mode that exports every signal and takes no options, so they are applied here.
/// </summary>
internal sealed class OtlpVariables
{
    public const string Metrics = "metrics";
    public const string Traces = "traces";

    private const string Prefix = "OTEL_EXPORTER_OTLP_";
    private const string SdkDisabled = "OTEL_SDK_DISABLED";
    private const string Logs = "logs";
    private const int GrpcPort = 4317;

    private readonly Dictionary<string, string> _values;

    public OtlpVariables(IDictionary environment) => _values = environment.Keys.Cast<string>()
        .Where(name => name.StartsWith("OTEL_", StringComparison.Ordinal) && environment[name] is string { Length: > 0 })
        .ToDictionary(name => name, name => WithScheme(name, (string)environment[name]!));

    /// <summary>The configuration for the library. That also serves /metrics, so it is never disabled.</summary>
    public IEnumerable<KeyValuePair<string, string?>> Configuration => _values
        .Where(variable => variable.Key != SdkDisabled)
        .Select(variable => KeyValuePair.Create<string, string?>(variable.Key, variable.Value));

    /// <summary>Whether a certificate is named. Only the library's own HTTP client honors that.</summary>
    public bool HasCertificate =>
        _values.ContainsKey($"{Prefix}CERTIFICATE") || _values.ContainsKey($"{Prefix}CLIENT_CERTIFICATE");

    private bool IsExportDisabled => bool.TryParse(_values.GetValueOrDefault(SdkDisabled), out bool isDisabled) && isDisabled;

    private string? GeneralHeadersProblem => FindGeneral("HEADERS") is { } headers ? OtlpHeaders.FindProblem(headers) : null;

    public bool Exports(string signal) =>
        signal != Logs && !IsSwitchedOff(signal) && (Find(signal, "ENDPOINT") is not null || FindGeneral("ENDPOINT") is not null);

    /// <exception cref="IOException">The library would fail on the headers, without naming the variable.</exception>
    public void RequireValidHeaders()
    {
        bool isExporting = Exports(Metrics) || Exports(Traces);
        if (isExporting && FindGeneral("HEADERS") is { } headers && OtlpHeaders.FindSyntaxError(headers) is { } problem)
        {
            throw new IOException($"The variable {Prefix}HEADERS is invalid: {problem}.");
        }
    }

    /// <summary>Lists the variables that have no effect, with the reason.</summary>
    public IEnumerable<(string Name, string Reason)> FindIgnored()
    {
        if (_values.TryGetValue(SdkDisabled, out string? disabled) && !bool.TryParse(disabled, out _))
        {
            yield return (SdkDisabled, "use true or false");
        }

        if (GeneralHeadersProblem is { } problem)
        {
            yield return ($"{Prefix}HEADERS", problem);
        }

        foreach (string signal in (string[])[Metrics, Traces, Logs])
        {
            string prefix = NameOf(signal, "");
            foreach ((string name, string value) in _values.Where(pair => pair.Key.StartsWith(prefix, StringComparison.Ordinal)))
            {
                string? reason = signal == Logs ? ExplainNoExport(signal) : FindProblem(name[prefix.Length..], value);
                if ((reason ?? ExplainNoExport(signal)) is { } explanation)
                {
                    yield return (name, explanation);
                }
            }

            if (_values.TryGetValue(ExporterOf(signal), out string? exporter) && !IsSwitchedOff(signal))
            {
                if ((exporter == "otlp" ? ExplainNoExport(signal) : "use otlp or none") is { } reason)
                {
                    yield return (ExporterOf(signal), reason);
                }
            }
        }
    }

    /// <summary>Overrides the options, which the library has filled from the general variables, with the signal's own.</summary>
    /// <returns>Whether the protocol is a guess.</returns>
    public bool Apply(string signal, OtlpExporterOptions options)
    {
        if (Find(signal, "ENDPOINT") is { } endpoint)
        {
            // The setter also keeps the library from appending /v1/metrics or /v1/traces, as the specification demands.
            options.Endpoint = new Uri(endpoint);
        }

        options.Headers = Find(signal, "HEADERS") ?? (GeneralHeadersProblem is null ? options.Headers : null);
        if (Find(signal, "TIMEOUT") is { } timeout)
        {
            options.TimeoutMilliseconds = int.Parse(timeout, CultureInfo.InvariantCulture);
        }

        if (Find(signal, "COMPRESSION") is { } compression)
        {
            options.Compression = compression == "gzip" ? OtlpExportCompression.GZip : OtlpExportCompression.None;
        }

        string? protocol = Find(signal, "PROTOCOL") ?? FindGeneral("PROTOCOL");
        bool isGuess = protocol is null && options.Endpoint.Port != GrpcPort;

        // Collectors that accept JSON also accept protobuf.
        if (isGuess || protocol is "http/protobuf" or "http/json")
        {
            options.Protocol = OtlpExportProtocol.HttpProtobuf;
        }
        else if (protocol == "grpc")
        {
            options.Protocol = OtlpExportProtocol.Grpc;
        }

        return isGuess;
    }

    private static string NameOf(string signal, string setting) => $"{Prefix}{signal.ToUpperInvariant()}_{setting}";

    private static string ExporterOf(string signal) => $"OTEL_{signal.ToUpperInvariant()}_EXPORTER";

    /// <summary>Without a scheme, the library would silently fall back to its default address.</summary>
    private static string WithScheme(string name, string value)
    {
        bool isEndpoint = name.EndsWith("_ENDPOINT", StringComparison.Ordinal);
        return isEndpoint && !value.Contains("://", StringComparison.Ordinal) ? $"http://{value}" : value;
    }

    private static string? FindProblem(string setting, string value) => setting switch
    {
        "ENDPOINT" when Uri.TryCreate(value, UriKind.Absolute, out Uri? url) && url.Scheme is "http" or "https" => null,
        "ENDPOINT" => "use a URL that begins with http:// or https://",
        "PROTOCOL" => value is "grpc" or "http/protobuf" or "http/json" ? null : "use grpc or http/protobuf",
        "HEADERS" => OtlpHeaders.FindProblem(value),
        "TIMEOUT" when int.TryParse(value, CultureInfo.InvariantCulture, out int milliseconds) && milliseconds > 0 => null,
        "TIMEOUT" => "use a number of milliseconds",
        "COMPRESSION" => value is "gzip" or "none" ? null : "use gzip or none",
        "CERTIFICATE" or "CLIENT_CERTIFICATE" or "CLIENT_KEY" => $"use {Prefix}{setting}, which applies to all signals",

        // The library reads these itself.
        "TEMPORALITY_PREFERENCE" or "DEFAULT_HISTOGRAM_AGGREGATION" => null,
        _ => "the OpenTelemetry SDK has no such setting",
    };

    private string? ExplainNoExport(string signal)
    {
        if (signal == Logs)
        {
            return "a node does not export its log, so collect that from its output";
        }

        if (IsSwitchedOff(signal))
        {
            return IsExportDisabled ? $"{SdkDisabled} is true" : $"{ExporterOf(signal)} is none";
        }

        return Exports(signal) ? null : $"set {NameOf(signal, "ENDPOINT")} or {Prefix}ENDPOINT";
    }

    private bool IsSwitchedOff(string signal) => IsExportDisabled || _values.GetValueOrDefault(ExporterOf(signal)) == "none";

    /// <summary>Returns the signal's own setting, if it has a valid one.</summary>
    private string? Find(string signal, string setting) =>
        _values.TryGetValue(NameOf(signal, setting), out string? value) && FindProblem(setting, value) is null ? value : null;

    private string? FindGeneral(string setting) => _values.GetValueOrDefault(Prefix + setting);
}
