using System.Reflection;
using System.Text.RegularExpressions;
using JobNode.Hosting.Telemetry;
using JobNode.Membership.Joining;
using JobNode.Settings;
using JobNode.Tests.Support;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Testing;

namespace JobNode.Tests.Hosting;

/// <summary>Log pipelines depend on the categories, event IDs, event names and properties in <c>log-events.txt</c>.</summary>
public sealed partial class LogCategoriesTests
{
    [Fact]
    public void Categories_and_events_keep_their_names()
    {
        IEnumerable<string> events =
            from type in typeof(LogCategories).Assembly.GetTypes()
            from method in type.GetMethods(BindingFlags.NonPublic | BindingFlags.Static | BindingFlags.Instance)
            let message = method.GetCustomAttribute<LoggerMessageAttribute>()
            where message is not null
            let properties = method.GetParameters()
                .Where(parameter => parameter.Name is not ("logger" or "level") && parameter.ParameterType != typeof(Exception))
                .Select(parameter => Placeholders().Matches(message.Message).Select(match => match.Groups["name"].Value)
                    .FirstOrDefault(name => name.Equals(parameter.Name, StringComparison.OrdinalIgnoreCase), parameter.Name!))
            select $"event {message.EventName} {message.EventId} {message.Level} {string.Join(',', properties)}".TrimEnd();

        Assert.Equal(
            File.ReadAllLines(Repository.PathOf("src/JobNode.Tests/Hosting/log-events.txt")),
            LogCategories.ByType.Values.Distinct().Select(name => $"category {name}").Concat(events)
                .Order(StringComparer.Ordinal));
    }

    [Fact]
    public void Every_logger_has_a_pinned_category() => Assert.Equal(
        LogCategories.ByType.Keys.Select(type => type.Name).Order(),
        Directory.GetFiles(Repository.PathOf("src/JobNode"), "*.cs", SearchOption.AllDirectories)
            .Where(file => !file.Contains("/obj/"))
            .SelectMany(file => Loggers().Matches(File.ReadAllText(file)))
            .Select(logger => logger.Groups["type"].Value).Distinct().Order());

    [Fact]
    public void Injected_loggers_use_the_pinned_category()
    {
        var log = new FakeLogCollector();
        using ServiceProvider services = new ServiceCollection()
            .AddLogging(logging => logging.AddNodeLogging(new NodeOptions { DataDirectory = "" }))
            .AddSingleton<ILoggerProvider>(new FakeLoggerProvider(log))
            .BuildServiceProvider();
        services.GetRequiredService<ILogger<ClusterJoiner>>().Log(LogLevel.Warning, 1, "a", null, (text, _) => text);

        Assert.Equal("JobNode.Cluster.Formation", Assert.Single(log.GetSnapshot()).Category);
    }

    [GeneratedRegex(@"\{(?<name>\w+)")]
    private static partial Regex Placeholders();

    [GeneratedRegex(@"ILogger<(?<type>\w\w+)>")]
    private static partial Regex Loggers();
}
