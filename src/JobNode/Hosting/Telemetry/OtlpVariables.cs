using System.Collections;
using System.Diagnostics;
using System.Globalization;
using Microsoft.Extensions.Options;
using OpenTelemetry;
using OpenTelemetry.Exporter;
using OpenTelemetry.Trace;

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
    private const string Retry = "OTEL_DOTNET_EXPERIMENTAL_OTLP_RETRY";
    private const int GrpcPort = 4317;
    private const int HttpsPort = 443;

    private readonly Dictionary<string, string> _values;

    public OtlpVariables(IDictionary environment)
    {
        _values = environment.Keys.Cast<string>()
            .Where(name => name.StartsWith("OTEL_", StringComparison.Ordinal) && environment[name] is string { Length: > 0 })
            .ToDictionary(name => name, name => Normalize(name, (string)environment[name]!));

        // OTLP requires retries, but the library makes none by default.
        _values.TryAdd(Retry, "in_memory");
    }

    /// <summary>The configuration for the library. That also serves /metrics, so it is never disabled.</summary>
    public IEnumerable<KeyValuePair<string, string?>> Configuration => _values
        .Where(variable => variable.Key != SdkDisabled)
        .Select(variable => KeyValuePair.Create<string, string?>(
            variable.Key, variable.Key == $"{Prefix}ENDPOINT" ? WithScheme(variable.Value) : variable.Value));

    public bool Exports(string signal)
    {
        bool isDisabled = _values.GetValueOrDefault(SdkDisabled) == "true";
        string exporters = _values.GetValueOrDefault($"OTEL_{signal.ToUpperInvariant()}_EXPORTER") ?? "otlp";
        bool isSelected = exporters.Split(',', StringSplitOptions.TrimEntries).Contains("otlp");
        return !isDisabled && isSelected && FindEffective(signal, "ENDPOINT") is not null;
    }

    /// <summary>Overrides the options, which the library has filled from the general variables, with the signal's own.</summary>
    public void Apply(string signal, OtlpExporterOptions options)
    {
        if (Find(signal, "ENDPOINT") is { } endpoint)
        {
            // The setter also keeps the library from appending /v1/metrics or /v1/traces, as the specification demands.
            options.Endpoint = new Uri(WithScheme(endpoint));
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

        options.Protocol = FindEffective(signal, "PROTOCOL") switch
        {
            "grpc" => OtlpExportProtocol.Grpc,

            // Collectors that accept JSON also accept protobuf.
            "http/protobuf" or "http/json" => OtlpExportProtocol.HttpProtobuf,
            _ => options.Endpoint.Port == GrpcPort ? OtlpExportProtocol.Grpc : OtlpExportProtocol.HttpProtobuf,
        };

        // OTLP gives a gRPC address without a scheme TLS, unless it is declared insecure. On the port of HTTPS, a plain
        // request could only give its key away.
        bool isGrpc = options.Protocol == OtlpExportProtocol.Grpc;
        if ((isGrpc || options.Endpoint.Port == HttpsPort)
            && FindEffective(signal, "ENDPOINT") is { } address
            && !HasScheme(address)
            && !options.Endpoint.IsLoopback
            && FindEffective(signal, "INSECURE") != "true")
        {
            bool isWhole = isGrpc || Find(signal, "ENDPOINT") is not null;
            options.Endpoint = new Uri(isWhole ? $"https://{address}" : $"https://{address.TrimEnd('/')}/v1/{signal}");
        }
    }

    /// <summary>
    /// Creates the library's own client, with the signal's certificates. The library has no public option for them, and reads
    /// only the general variables. So this asks it for options under a configuration in which those have the signal's values.
    /// </summary>
    public HttpClient CreateClient(string signal)
    {
        Dictionary<string, string?> certificates = ((string[])["CERTIFICATE", "CLIENT_CERTIFICATE", "CLIENT_KEY"])
            .ToDictionary(setting => $"{Prefix}{setting}", setting => FindEffective(signal, setting));
        IServiceCollection services = new ServiceCollection()
            .AddSingleton<IConfiguration>(new ConfigurationBuilder().AddInMemoryCollection(certificates).Build());
        services.AddOpenTelemetry().WithTracing(traces => traces.AddOtlpExporter());
        using ServiceProvider provider = services.BuildServiceProvider();
        return provider.GetRequiredService<IOptionsFactory<OtlpExporterOptions>>().Create(signal).HttpClientFactory();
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
        Check($"{Prefix}INSECURE", "INSECURE");
        foreach (string signal in (string[])[Metrics, Traces])
        {
            foreach (string setting in (string[])["ENDPOINT", "PROTOCOL", "TIMEOUT", "COMPRESSION", "INSECURE"])
            {
                Check(NameOf(signal, setting), setting);
            }
        }

        void Check(string name, string setting)
        {
            if (_values.TryGetValue(name, out string? value) && FindProblem(setting, value) is { } problem)
            {
                LogIgnoredVariable(logger, name, problem);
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

    /// <summary>The specification reads booleans and enumerations in any case.</summary>
    private static string Normalize(string name, string value)
    {
        bool isKeyword = name.Split('_')[^1] is "DISABLED" or "EXPORTER" or "PROTOCOL" or "COMPRESSION" or "INSECURE";
        return isKeyword ? value.Trim().ToLowerInvariant() : value;
    }

    private static bool HasScheme(string endpoint) => endpoint.Contains("://", StringComparison.Ordinal);

    /// <summary>Without a scheme, the library would silently fall back to its default address.</summary>
    private static string WithScheme(string endpoint) => HasScheme(endpoint) ? endpoint : $"http://{endpoint}";

    private static string? FindProblem(string setting, string value) => setting switch
    {
        "ENDPOINT" when !Uri.TryCreate(WithScheme(value), UriKind.Absolute, out Uri? url)
            || url.Scheme is not ("http" or "https") => "use a URL that begins with http:// or https://",
        "PROTOCOL" when value is not ("grpc" or "http/protobuf" or "http/json") => "use grpc or http/protobuf",
        "TIMEOUT" when !int.TryParse(value, CultureInfo.InvariantCulture, out int milliseconds) || milliseconds <= 0 =>
            "use a number of milliseconds",
        "COMPRESSION" when value is not ("gzip" or "none") => "use gzip or none",
        "INSECURE" when value is not ("true" or "false") => "use true or false",
        _ => null,
    };

    /// <summary>Returns the signal's own setting, if it has a valid one.</summary>
    private string? Find(string signal, string setting) =>
        _values.TryGetValue(NameOf(signal, setting), out string? value) && FindProblem(setting, value) is null ? value : null;

    private string? FindEffective(string signal, string setting) =>
        Find(signal, setting) ?? _values.GetValueOrDefault($"{Prefix}{setting}");

    [LoggerMessage(2, LogLevel.Warning, "The variable {Name} is ignored: {Reason}.", EventName = "LogIgnoredVariable")]
    private static partial void LogIgnoredVariable(ILogger logger, string name, string reason);

    private sealed class Discard : HttpMessageHandler
    {
        protected override HttpResponseMessage Send(HttpRequestMessage request, CancellationToken cancellationToken) => new();

        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken) =>
            Task.FromResult(Send(request, cancellationToken));
    }
}
