using System.Collections.Concurrent;
using System.Net;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.Http;
using JobNode.Harness;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Storage;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace JobNode.Tests.Raft.DotNextFaults;

/// <summary>
/// Runs DotNext's raft on loopback without any of our workarounds. Each test in this folder asserts a fault of the library, so it
/// fails once an upgrade has fixed that fault. Raft/DotNext/README.md names the workaround that can then be removed.
/// </summary>
/// <remarks>Nodes start on standby and their messages never time out, so only the test causes elections.</remarks>
internal sealed class BareCluster(int nodes) : IHttpMessageHandlerFactory, IAsyncDisposable
{
    public const string AppendEntries = "AppendEntries";

    private readonly int[] _ports = FreePorts.Take(nodes);
    private readonly List<WebApplication> _apps = [];
    private readonly ConcurrentQueue<Message> _sent = new();

    /// <summary>Called before each message is sent. It may delay the message, or return <see cref="Message.FailAsync"/>.
    /// </summary>
    public Func<Message, Task> OnSend { get; set; } = _ => Task.CompletedTask;

    /// <summary>The messages that <see cref="OnSend"/> has seen.</summary>
    public IReadOnlyCollection<Message> Sent => _sent;

    /// <summary>Whether any node has disposed of its HTTP client for a voter, which completes that voter's removal.</summary>
    public bool HasClosedLink { get; private set; }

    /// <summary>Gives DotNext the time to do what a test says it does not. Its timers run on the system clock.</summary>
    public static Task OutlastElectionTimeoutAsync() => RealTime.DelayAsync(2 * RaftSettings.MaxElectionMs);

    public Uri AddressOf(int node) => new($"http://127.0.0.1:{_ports[node]}/");

    /// <summary>Returns a log entry of term 1 that makes these nodes the voters.</summary>
    public JournalEntry ConfigurationOf(params int[] voters)
    {
        var configuration = new VoterConfiguration(version: 0, voters.Select(AddressOf));
        return new JournalEntry(index: 0, term: 1, isConfiguration: true, configuration.EntryContent.ToArray());
    }

    public int CountSent(string type, int to) => _sent.Count(message => message.Type == type && message.To == to);

    public Task UntilSentAsync(string type, int to, int count = 1) =>
        Wait.UntilAsync(() => CountSent(type, to) >= count, $"node {to} is sent {count} {type} messages");

    /// <param name="node">The node's number.</param>
    /// <param name="log">Its log, which it disposes of. The default one is in memory, and keeps only the terms.</param>
    /// <param name="voters">Its configuration; by default, all nodes.</param>
    /// <param name="configure">Changes its options.</param>
    /// <param name="beforeStart">Gets the node before it starts.</param>
    public async Task<BareNode> StartAsync(
        int node,
        IPersistentState? log = null,
        int[]? voters = null,
        Action<HttpClusterMemberConfiguration>? configure = null,
        Action<BareNode>? beforeStart = null)
    {
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.Limits.MinRequestBodyDataRate = null;
            kestrel.Listen(IPAddress.Loopback, _ports[node]);
        });
        builder.JoinCluster();
        builder.Services.Configure<HttpClusterMemberConfiguration>(raft =>
        {
            raft.PublicEndPoint = AddressOf(node);
            raft.Standby = true;
            raft.LowerElectionTimeout = RaftSettings.MinElectionMs;
            raft.UpperElectionTimeout = RaftSettings.MaxElectionMs;
            raft.RequestTimeout = TimeSpan.FromDays(1);
            raft.RpcTimeout = TimeSpan.FromDays(1);
            configure?.Invoke(raft);
        });
        builder.Services.UseInMemoryConfigurationStorage(members =>
        {
            foreach (int voter in voters ?? Enumerable.Range(0, _ports.Length))
            {
                members.Add(new UriEndPoint(AddressOf(voter)));
            }
        });
        builder.Services.AddSingleton(_ => log ?? new ConsensusOnlyState());
        builder.Services.AddSingleton<IHttpMessageHandlerFactory>(this);

        WebApplication app = builder.Build();
        _apps.Add(app);
        app.UseConsensusProtocolHandler();
        var started = new BareNode(this, app.Services);
        beforeStart?.Invoke(started);
        await app.StartAsync();
        return started;
    }

    HttpMessageHandler IHttpMessageHandlerFactory.CreateHandler(string name) => new Link(this);

    public async ValueTask DisposeAsync()
    {
        foreach (WebApplication app in _apps)
        {
            await app.StopAsync();
            await app.DisposeAsync();
        }
    }

    /// <param name="Type">See <see cref="RaftHeaders.Type"/>.</param>
    /// <param name="To">The receiver's number.</param>
    /// <param name="Bytes">The length of the body.</param>
    /// <param name="Token">This token is canceled when the sender gives up.</param>
    public sealed record Message(string Type, int To, long Bytes, CancellationToken Token)
    {
        public Task FailAsync() => Task.FromException(new HttpRequestException($"node {To} is unreachable"));

        /// <summary>Holds the message until the sender gives up.</summary>
        public Task HoldAsync() => RealTime.DelayAsync(Timeout.Infinite, Token);
    }

    /// <summary>Carries one node's messages to one other node.</summary>
    private sealed class Link(BareCluster cluster) : DelegatingHandler(new SocketsHttpHandler { UseProxy = false })
    {
        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            int to = Array.IndexOf(cluster._ports, request.RequestUri!.Port);
            string type = request.Headers.GetValues(RaftHeaders.Type).Single();
            var message = new Message(type, to, request.Content?.Headers.ContentLength ?? 0, cancellationToken);
            Task delay = cluster.OnSend(message);
            cluster._sent.Enqueue(message);
            await delay;
            return await base.SendAsync(request, cancellationToken);
        }

        protected override void Dispose(bool disposing)
        {
            base.Dispose(disposing);
            cluster.HasClosedLink = true;
        }
    }
}
