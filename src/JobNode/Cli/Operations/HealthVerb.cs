using System.CommandLine;
using System.Net.Sockets;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client.Http;
using JobNode.Client.Settings;

namespace JobNode.Cli.Operations;

/// <summary><c>jobnode healthcheck</c>: the probe for the container image, which ships no other executable.</summary>
internal static class HealthVerb
{
    public static Verb Create()
    {
        var verb = new Verb(
            "healthcheck",
            "Check that the local node is alive (for containers).",
            "jobnode healthcheck",
            "jobnode healthcheck --listen 0.0.0.0:5000 --api-cert a.pem");
        Option<HostPort?> address = verb.Define(
            Flags.Address("--listen", null, "The node's own --listen (default 127.0.0.1:5000)."));
        Option<string?> certificate = verb.Define(Flags.Path("--api-cert", "FILE", "The node's own --api-cert, if it has one."));
        verb.DefineJson();
        return verb.WithAction(async (parsed, cancellation) =>
        {
            HostPort? listen = parsed.GetValue(address);
            string? named = (listen is { IsWildcard: true } any ? any with { Host = "127.0.0.1" } : listen)?.ToString();
            SavedLogin? enrolled = await ConnectionFlags.LookupOf(parsed, named).FindOfNodeAsync();
            string node = named ?? enrolled?.ReadNodes()[0] ?? NodeAddress.Default;
            string scheme = parsed.GetValue(certificate) is null && enrolled is null ? "http" : "https";
            using var handler = new SocketsHttpHandler { UseProxy = false };

            // The certificate is issued for the node's name, not this address. Skipping validation is safe: no secret is sent.
            handler.SslOptions.RemoteCertificateValidationCallback = (_, presented, _, _) => presented is not null;
            using var client = new HttpClient(handler) { Timeout = TimeSpan.FromSeconds(10) };
            try
            {
                string response = await client.GetStringAsync(new Uri($"{scheme}://{node}/livez"), cancellation);
                await parsed.WriteDetailAsync(response.TrimEnd());
            }
            catch (HttpRequestException error) when (error.HttpRequestError == HttpRequestError.SecureConnectionError)
            {
                throw new CliException(
                    ExitCode.Unreachable, $"the TLS handshake with {node} failed. If the node has no --api-cert, omit it here.");
            }
            catch (Exception error) when (error is HttpRequestException or SocketException or TaskCanceledException)
            {
                throw new CliException(ExitCode.Unreachable, $"no answer from {node}: {error.Message}");
            }
        });
    }
}
