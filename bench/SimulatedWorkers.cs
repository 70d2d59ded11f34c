using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Transport;

namespace JobNode.Bench;

/// <summary>
/// Workers in this process, each with its own connection to the leader. They hash nothing: they return a wrong result for each
/// short job at once, and keep long ones for ever.
/// </summary>
internal sealed class SimulatedWorkers : IAsyncDisposable
{
    /// <summary>As real workers do while nothing changes.</summary>
    private static readonly TimeSpan ReportEvery = TimeSpan.FromSeconds(1);

    private readonly IReadOnlyList<string> _nodes;
    private readonly CancellationTokenSource _stop = new();
    private readonly ConcurrentDictionary<int, string> _leaders = new();
    private readonly Task[] _running;
    private long _jobsDone;

    /// <param name="count">Number of workers.</param>
    /// <param name="nodes">Cluster addresses of the voters.</param>
    public SimulatedWorkers(int count, IReadOnlyList<string> nodes)
    {
        _nodes = nodes;
        _running = [.. Enumerable.Range(0, count).Select(number => Task.Run(() => RunAsync(number)))];
    }

    /// <summary>Number of short jobs that the workers got and finished.</summary>
    public long JobsDone => Volatile.Read(ref _jobsDone);

    /// <summary>Waits until each worker has had a message from a leader other than this one.</summary>
    public async Task UntilAllWorkAsync(string exceptFor = "")
    {
        long begin = Stopwatch.GetTimestamp();
        while (_leaders.Count < _running.Length || _leaders.Values.Contains(exceptFor))
        {
            if (Stopwatch.GetElapsedTime(begin) > TimeSpan.FromMinutes(2))
            {
                throw new TimeoutException($"Only {_leaders.Values.Count(leader => leader != exceptFor)} workers have a leader.");
            }

            await Task.Delay(10);
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await Task.WhenAll(_running).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _stop.Dispose();
    }

    private async Task RunAsync(int number)
    {
        var me = new Member
        {
            Id = $"{number:x16}",
            Address = $"worker{number}:5001",
            ApiAddress = $"worker{number}:5000",
            Version = "0",
            ComputeOnly = true,
            Threads = 1,
            Lanes = 16,
            FullRate = 50e6,
            ChainRate = 7e6,
            Protocol = 1,
        };
        var held = new Dictionary<ByteString, Job>();
        using SocketsHttpHandler network = CreateNetwork(number);
        for (int attempt = number; !_stop.IsCancellationRequested; attempt++)
        {
            try
            {
                using GrpcChannel channel = Connect(_nodes[attempt % _nodes.Count], network);
                GreetingReply reply = await new Nodes.NodesClient(channel).GreetAsync(
                    new Greeting(), deadline: DateTime.UtcNow.AddSeconds(1), cancellationToken: _stop.Token);
                if (reply.Leader.Length > 0)
                {
                    using GrpcChannel toLeader = Connect(reply.Leader, network);
                    await WorkAsync(number, me, held, reply.Leader, new Nodes.NodesClient(toLeader));
                }
            }
            catch (Exception error) when (ClusterNetwork.EndsCall(error))
            {
                // It asks another node.
            }

            await Task.Delay(100);
        }
    }

    private static GrpcChannel Connect(string node, SocketsHttpHandler network) =>
        GrpcChannel.ForAddress($"http://{node}", new GrpcChannelOptions { HttpHandler = network });

    /// <summary>Gives each worker an address of its own, because a node accepts only some connections from each.</summary>
    private static SocketsHttpHandler CreateNetwork(int number) => new()
    {
        ConnectCallback = async (call, token) =>
        {
            var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            try
            {
                socket.Bind(new IPEndPoint(new IPAddress([127, 1, (byte)(number / 250), (byte)(1 + (number % 250))]), 0));
                await socket.ConnectAsync(call.DnsEndPoint, token);
                return new NetworkStream(socket, ownsSocket: true);
            }
            catch
            {
                socket.Dispose();
                throw;
            }
        },
    };

    private async Task WorkAsync(
        int number, Member me, Dictionary<ByteString, Job> held, string leader, Nodes.NodesClient client)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(_stop.Token);
        using AsyncDuplexStreamingCall<FromWorker, FromLeader> call =
            client.Work(cancellationToken: ended.Token);
        using var writing = new SemaphoreSlim(1);
        await SendAsync(new FromWorker { Me = me, Held = { held.Values } });
        Task reporting = ReportAsync();
        try
        {
            await foreach (FromLeader message in call.ResponseStream.ReadAllAsync(ended.Token))
            {
                _leaders[number] = leader;
                foreach (ByteString id in message.Dropped)
                {
                    held.Remove(id);
                }

                var finished = new FromWorker();
                foreach (Job job in message.Assigned)
                {
                    if (job.Iterations <= WorkRules.ShortIterationsMax)
                    {
                        finished.Finished.Add(new Job(job) { Done = job.Iterations });
                    }
                    else
                    {
                        held[job.Id] = job;
                    }
                }

                if (finished.Finished.Count > 0)
                {
                    Interlocked.Add(ref _jobsDone, finished.Finished.Count);
                    await SendAsync(finished);
                }
            }
        }
        finally
        {
            await ended.CancelAsync();
            await reporting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        async Task ReportAsync()
        {
            while (true)
            {
                await Task.Delay(ReportEvery, ended.Token);
                await SendAsync(new FromWorker { Me = me });
            }
        }

        async Task SendAsync(FromWorker message)
        {
            await writing.WaitAsync(ended.Token);
            try
            {
                await call.RequestStream.WriteAsync(message, ended.Token);
            }
            finally
            {
                writing.Release();
            }
        }
    }
}
