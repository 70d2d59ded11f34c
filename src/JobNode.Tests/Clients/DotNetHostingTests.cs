using System.Collections.Concurrent;
using System.Diagnostics;
using JobNode.Client;
using JobNode.Tests.Support;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Testing;
using Microsoft.Extensions.Options;

namespace JobNode.Tests.Clients;

/// <summary>The .NET library in an application with dependency injection, configuration, logging and tracing.</summary>
public sealed class DotNetHostingTests(OneNode node) : IClassFixture<OneNode>
{
    private readonly ServiceCollection _services = [];
    private readonly string _batch = $"{Guid.NewGuid():N}";

    [Theory]
    [InlineData("singleton", 0)]
    [InlineData("singleton with registered options", 0)]
    [InlineData("extension", 0)]
    [InlineData("typed", 1)]
    [InlineData("typed with a base address", 1)]
    public async Task Every_way_to_register_the_client_applies_its_options_and_only_a_typed_one_uses_the_factory(
        string way, int factoryRequests)
    {
        int requests = 0;
        _services.ConfigureHttpClientDefaults(http => http.AddHttpMessageHandler(() => new Counter(() => requests++)));
        _services.Configure<JobNodeClientOptions>(options => options.TimeProvider = new LenientClock());
        Action register = way switch
        {
            "singleton" => () => _services.Configure<JobNodeClientOptions>(UseNode).AddSingleton<JobNodeClient>(),
            "singleton with registered options" =>
                () => _services.AddSingleton(new JobNodeClientOptions { Nodes = node.Url }).AddSingleton<JobNodeClient>(),
            "extension" => () => _services.AddJobNodeClient(UseNode),
            "typed" => () => _services.Configure<JobNodeClientOptions>(UseNode).AddHttpClient<JobNodeClient>(),
            _ => () => _services.AddHttpClient<JobNodeClient>(http => http.BaseAddress = new Uri(node.Url)),
        };
        register();
        await using ServiceProvider provider =
            _services.BuildServiceProvider(new ServiceProviderOptions { ValidateOnBuild = true });

        ClusterSummary status = await provider.GetRequiredService<JobNodeClient>().GetStatusAsync();

        Assert.Equal((new Uri(node.Url).Authority, factoryRequests), (status.Leader, requests));
    }

    [Fact]
    public void The_options_come_from_the_configuration()
    {
        JobNodeClientOptions options = Read("nodes:0=a", "nodes:1=b:1", "Token=abc", "CaFile=ca.pem", "RetryTimeout=00:05:00");

        Assert.Equal(
            ("a,b:1", "abc", "ca.pem", TimeSpan.FromMinutes(5)),
            (options.Nodes, options.Token, options.CaFile, options.RetryTimeout));
    }

    [Theory]
    [InlineData("Node=a", "JobNode:Node is unknown")]
    [InlineData("RetryTimeout=30", "HH:MM:SS")]
    [InlineData("MergeEnqueues=yes", "true or false")]
    public void A_setting_that_would_be_ignored_or_misread_is_refused(string setting, string advice) =>
        Assert.Contains(advice, Assert.Throws<InvalidOperationException>(() => Read(setting)).Message);

    [Fact]
    public async Task A_failure_of_a_handler_is_logged_with_its_exception_and_traced()
    {
        var log = new FakeLogger<JobNodeClient>();
        var activities = new ConcurrentQueue<Activity>();
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name == JobNodeClient.ActivitySourceName,
            Sample = (ref _) => ActivitySamplingResult.AllData,
            ActivityStopped = activities.Enqueue,
        };
        ActivitySource.AddActivityListener(listener);
        await using ServiceProvider provider =
            _services.AddSingleton<ILogger<JobNodeClient>>(log).AddJobNodeClient(UseNode).BuildServiceProvider();
        IJobNodeClient client = provider.GetRequiredService<IJobNodeClient>();
        var error = new InvalidDataException("No room.");

        await client.EnqueueAsync(new byte[1], 1, new() { Batch = _batch, Name = "a" });
        await client.ProcessAsync(
            (result, _) => result.Deliveries == 1 ? throw error : Task.CompletedTask, new() { Batch = _batch, Count = 1 });

        Assert.Contains(
            ("the handler failed for a on delivery 1, so it is delivered again in 1 s. InvalidDataException: No room.", error),
            log.Collector.GetSnapshot().Select(record => (record.Message, record.Exception)));
        Assert.Equal(
            ["enqueue Unset", "process Error", "process Unset"],
            activities.Where(activity => _batch.Equals(activity.GetTagItem("messaging.destination.name")))
                .Select(activity => $"{activity.OperationName} {activity.Status}"));
    }

    private void UseNode(JobNodeClientOptions options) => options.Nodes = node.Url;

    private JobNodeClientOptions Read(params string[] settings)
    {
        IConfiguration configuration =
            new ConfigurationBuilder().AddCommandLine([.. settings.Select(setting => $"JobNode:{setting}")]).Build();
        using ServiceProvider provider = _services.AddSingleton(configuration).AddJobNodeClient().BuildServiceProvider();
        return provider.GetRequiredService<IOptions<JobNodeClientOptions>>().Value;
    }

    private sealed class Counter(Action count) : DelegatingHandler
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            count();
            return base.SendAsync(request, cancellationToken);
        }
    }
}
