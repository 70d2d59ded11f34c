using System.CommandLine;
using System.CommandLine.Completions;
using System.CommandLine.Help;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using System.Text.RegularExpressions;
using JobNode.Api;
using JobNode.Cli;
using JobNode.Cli.Output;
using JobNode.Harness;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.Hosting;

namespace JobNode.Tests.Documents;

/// <summary>
/// Checks the public surface that scripts, clients, alerts and dashboards can depend on against <c>promise.txt</c>. <c>make
/// promise</c> adds new entries.
/// </summary>
[Collection(OneNode.Metrics)]
public sealed partial class PromiseTests
{
    private const string File = "src/JobNode.Tests/Documents/promise.txt";

    private static readonly string[] Promised = System.IO.File.ReadAllLines(Repository.PathOf(File));

    /// <summary>JSON types that the CLI defines itself. All other output comes from the API.</summary>
    private static readonly (string Verb, JsonTypeInfo Json)[] Lines =
    [
        ("backup", CliJson.Default.SavedBackup),
        ("bench hash", CliJson.Default.HashBenchmarkReport),
        ("burnin", CliJson.Default.BurnInReport),
        ("certs", CliJson.Default.CreatedCertificate),
        ("enqueue", CliJson.Default.SentFile),
        ("verify", CliJson.Default.VerifiedFile),
        ("version", CliJson.Default.ProgramVersion),
    ];

    [Fact]
    public async Task Nothing_that_was_offered_is_gone()
    {
        bool adds = Environment.GetEnvironmentVariable("PROMISE") == "add";
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        await cluster.EnqueueAsync(0);

        // Some of raft's metrics appear only with followers, or once a leader has stepped down.
        (await cluster.Http.PostAsync(cluster.Api(0, "/transfer"), null)).EnsureSuccessStatusCode().Dispose();
        string[] offered = [.. OfCommand(CommandTree.Build((_, _) => Task.FromResult(0)))
            .Concat(typeof(ExitCode).GetFields().Select(code => $"exit code {code.GetRawConstantValue()}"))
            .Concat(ProblemTypes.Returned.Select(type => $"problem {type}"))
            .Concat(RoutesOf(cluster))
            .Concat(LibrarySurface.Members)
            .Concat(Lines.SelectMany(line => line.Json.Properties
                .Select(field => $"field jobnode {line.Verb} --json {field.Name}")))
            .Concat(await FieldsAsync(cluster))];
        string[] missing = [];
        HashSet<string> metrics = [];
        for (int left = 60; left > 0 && (adds || left == 60 || missing.Length > 0); left--)
        {
            // Some metrics appear only after a rejected request or a garbage collection.
            using HttpResponseMessage rejected = await cluster.Http.GetAsync(cluster.Api(0, "/jobs/none"));
            GC.Collect();
            foreach (int node in cluster.Running)
            {
                metrics.UnionWith(Metrics().Matches(await cluster.Http.GetStringAsync(cluster.Api(node, "/metrics")))
                    .Select(metric => $"metric {metric.Groups["name"].Value}"));
            }

            missing = [.. Promised.Except(offered).Except(metrics)];

            // Real time: the exporter caches a scrape on the system clock.
            await RealTime.DelayAsync(adds || missing.Length > 0 ? 250 : 0);
        }

        if (adds)
        {
            await System.IO.File.WriteAllLinesAsync(
                Repository.PathOf(File), Promised.Union(offered).Union(metrics).Order(StringComparer.Ordinal));
        }

        Assert.True(
            missing.Length == 0,
            "Users depend on these removed items. Keep each working, with a warning that names its successor, while its version "
            + $"is supported, and only then delete its line from {File}:\n{string.Join('\n', missing)}");
    }

    private static IEnumerable<string> OfCommand(Command command)
    {
        string path = CommandTree.PathOf(command);
        IEnumerable<string> flags = command.Options.SelectMany(option => option.Aliases.Prepend(option.Name).SelectMany(
            name => option.GetCompletions(CompletionContext.Empty).Select(value => $" {value.Label}").Prepend("")
                .Select(value => $"flag {path} {name}{value}")));
        IEnumerable<string> variables = command.Options.Where(option => option is not HelpOption)
            .Where(option => command is not Verb verb || verb.HasVariable(option))
            .Select(option => $"variable JOBNODE_{option.Name.TrimStart('-').Replace('-', '_').ToUpperInvariant()}");
        return command.Aliases.Select(name => path[..(path.LastIndexOf(' ') + 1)] + name).Prepend(path)
            .Select(verb => $"verb {verb}")
            .Concat(command.Arguments.Select(argument => $"argument {path} {argument.Name}"))
            .Concat(flags)
            .Concat(variables)
            .Concat(command.Subcommands.SelectMany(OfCommand));
    }

    /// <summary>Includes routes that <c>/openapi.json</c> omits, but not the static files of the dashboard.</summary>
    private static IEnumerable<string> RoutesOf(ClusterUnderTest cluster) => cluster.Get<EndpointDataSource>(0).Endpoints
        .OfType<RouteEndpoint>()
        .Where(route => !InternalRoutes().IsMatch(route.RoutePattern.RawText!))
        .SelectMany(route => (route.Metadata.GetMetadata<HttpMethodMetadata>()?.HttpMethods ?? ["GET"])
            .Select(method => $"route {method} /{route.RoutePattern.RawText!.TrimStart('/')}"));

    private static async Task<IEnumerable<string>> FieldsAsync(ClusterUnderTest cluster)
    {
        JsonNode api = JsonNode.Parse(await cluster.Http.GetStringAsync(cluster.Api(0, "/openapi.json")))!;
        JsonObject schemas = api["components"]!["schemas"]!.AsObject();
        var fields = new List<string>(
            schemas["BatchLine"]!["properties"]!.AsObject().Select(field => $"field POST /jobs, of a line: {field.Key}"));

        // Generated clients name their types after these, and after each route's tags. The default tag is the process's name.
        fields.AddRange(schemas.Select(schema => $"schema {schema.Key}"));
        string process = cluster.Get<IHostEnvironment>(0).ApplicationName;
        fields.AddRange(ApiJson.Default.ProblemView.Properties.Select(field => $"field of problems: {field.Name}"));
        foreach ((string path, JsonNode? methods) in api["paths"]!.AsObject())
        {
            foreach ((string method, JsonNode? operation) in methods!.AsObject())
            {
                string route = $"{method.ToUpperInvariant()} {path}";
                fields.AddRange(operation!["tags"]!.AsArray().GetValues<string>()
                    .Select(tag => $"tag {route} {(tag == process ? "jobnode" : tag)}"));
                fields.AddRange((operation["parameters"]?.AsArray() ?? [])
                    .Select(parameter => $"parameter {route} {parameter!["in"]} {parameter["name"]}"));
                foreach ((_, JsonNode? content) in operation["responses"]?["200"]?["content"]?.AsObject() ?? [])
                {
                    AddFields(content!["schema"], api, $"field {route} ", fields);
                }
            }
        }

        return fields;
    }

    private static void AddFields(JsonNode? schema, JsonNode api, string path, List<string> fields)
    {
        if (schema?["$ref"]?.GetValue<string>() is { } reference)
        {
            schema = api["components"]!["schemas"]![reference.Split('/')[^1]];
        }

        foreach (JsonNode? part in (schema?["oneOf"] ?? schema?["anyOf"])?.AsArray() ?? [])
        {
            AddFields(part, api, path, fields);
        }

        if (schema?["items"] is { } items)
        {
            AddFields(items, api, $"{path}[].", fields);
        }

        foreach ((string name, JsonNode? field) in schema?["properties"]?.AsObject() ?? [])
        {
            fields.Add(path + name);
            AddFields(field, api, path + name + (field?["items"] is null ? "." : ""), fields);
        }
    }

    [GeneratedRegex("jobnode.Nodes|/cluster-|/dashboard/")]
    private static partial Regex InternalRoutes();

    [GeneratedRegex("^(?<name>[a-z_]+)[{ ]", RegexOptions.ExplicitCapture | RegexOptions.Multiline)]
    private static partial Regex Metrics();
}
