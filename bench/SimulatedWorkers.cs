using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Scheduler;
using JobNode.Transport;

namespace JobNode.Bench;

/// <summary>
/// In-process workers, each with its own connection to the leader. They do not hash: they complete short jobs immediately
/// with a bogus digest, and hold long jobs forever.
/// </summary>
internal sealed class SimulatedWorkers : IAsyncDisposable
{
    /// <summary>Matches the report interval of an idle real worker.</summary>
    private static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(1);

    private readonly IReadOnlyList<string> _nodes;
    private readonly CancellationTokenSource _stop = new();
    private readonly ConcurrentDictionary<int, string> _leaderByWorker = new();
    private readonly Task[] _running;
    private long _jobsDone;

    /// <param name="count">Number of workers.</param>
    /// <param name="nodes">Cluster addresses of the voters.</param>
    public SimulatedWorkers(int count, IReadOnlyList<string> nodes)
    {
        _nodes = nodes;
        _running = [.. Enumerable.Range(0, count).Select(number => Task.Run(() => RunAsync(number)))];
    }

    /// <summary>Number of short jobs completed.</summary>
    public long JobsDone => Volatile.Read(ref _jobsDone);

    /// <summary>Waits until every worker has received a message from a leader other than <paramref name="oldLeader"/>.</summary>
    public async Task WaitUntilConnectedAsync(string oldLeader = "")
    {
        long begin = Stopwatch.GetTimestamp();
        while (_leaderByWorker.Count < _running.Length || _leaderByWorker.Values.Contains(oldLeader))
        {
            if (Stopwatch.GetElapsedTime(begin) > TimeSpan.FromMinutes(2))
            {
                int connected = _leaderByWorker.Values.Count(leader => leader != oldLeader);
                throw new TimeoutException($"Only {connected} of {_running.Length} workers connected to the leader.");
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
        var self = new Member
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
            Protocol = LogProtocol.Current,
        };
        var assigned = new Dictionary<ByteString, Job>();
        using SocketsHttpHandler handler = CreateHandler(number);
        for (int attempt = number; !_stop.IsCancellationRequested; attempt++)
        {
            try
            {
                using GrpcChannel channel = Connect(_nodes[attempt % _nodes.Count], handler);
                GreetReply reply = await new Nodes.NodesClient(channel).GreetAsync(
                    new GreetRequest(), deadline: DateTime.UtcNow.AddSeconds(1), cancellationToken: _stop.Token);
                if (reply.Leader.Length > 0)
                {
                    using GrpcChannel leaderChannel = Connect(reply.Leader, handler);
                    await WorkAsync(number, self, assigned, reply.Leader, new Nodes.NodesClient(leaderChannel));
                }
            }
            catch (Exception error) when (ClusterNetwork.IsTransportError(error))
            {
                // Try the next node.
            }

            await Task.Delay(100);
        }
    }

    private static GrpcChannel Connect(string node, SocketsHttpHandler handler) =>
        GrpcChannel.ForAddress($"http://{node}", new GrpcChannelOptions { HttpHandler = handler });

    /// <summary>Gives each worker its own source address, because nodes limit connections per address.</summary>
    private static SocketsHttpHandler CreateHandler(int number) => new()
    {
        ConnectCallback = async (context, token) =>
        {
            var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            try
            {
                socket.Bind(new IPEndPoint(new IPAddress([127, 1, (byte)(number / 250), (byte)(1 + (number % 250))]), 0));
                await socket.ConnectAsync(context.DnsEndPoint, token);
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
        int number, Member self, Dictionary<ByteString, Job> assigned, string leader, Nodes.NodesClient client)
    {
        using var session = CancellationTokenSource.CreateLinkedTokenSource(_stop.Token);
        using AsyncDuplexStreamingCall<FromRunner, FromLeader> call =
            client.Work(cancellationToken: session.Token);
        using var writeLock = new SemaphoreSlim(1);
        await SendAsync(new FromRunner { Node = self, Assigned = { assigned.Values } });
        Task reporting = ReportAsync();
        try
        {
            await foreach (FromLeader message in call.ResponseStream.ReadAllAsync(session.Token))
            {
                _leaderByWorker[number] = leader;
                foreach (ByteString id in message.Dropped)
                {
                    assigned.Remove(id);
                }

                var finished = new FromRunner();
                foreach (Job job in message.Assigned)
                {
                    if (job.Iterations <= SchedulingPolicy.MaxShortIterations)
                    {
                        finished.Finished.Add(new Job(job) { Done = job.Iterations });
                    }
                    else
                    {
                        assigned[job.Id] = job;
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
            await session.CancelAsync();
            await reporting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        async Task ReportAsync()
        {
            while (true)
            {
                await Task.Delay(ReportInterval, session.Token);
                await SendAsync(new FromRunner { Node = self });
            }
        }

        async Task SendAsync(FromRunner message)
        {
            await writeLock.WaitAsync(session.Token);
            try
            {
                await call.RequestStream.WriteAsync(message, session.Token);
            }
            finally
            {
                writeLock.Release();
            }
        }
    }
}
