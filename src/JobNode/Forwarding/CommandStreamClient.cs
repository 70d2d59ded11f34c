using System.Threading.Channels;
using Grpc.Core;
using JobNode.Protocol;
using JobNode.Raft.Proposing;
using JobNode.Transport;

namespace JobNode.Forwarding;

/// <summary>Forwards commands to a remote leader over one gRPC stream, many per message. Outcomes arrive in order.</summary>
internal sealed class CommandStreamClient : IDisposable
{
    private const int MaxCommandsPerMessage = 4_096;
    private const int MaxQueued = 65_536;

    /// <summary>While requests are queued on the thread pool, the writer yields to them, so that their commands share a message.
    /// </summary>
    private const int MaxYields = 8;

    private readonly Channel<Waiter> _queued = Channel.CreateBounded<Waiter>(MaxQueued);
    private readonly Channel<Waiter> _inFlight = Channel.CreateUnbounded<Waiter>();
    private readonly TaskCompletionSource _established = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly CancellationTokenSource _closed = new();

    public CommandStreamClient(Nodes.NodesClient leader, Action<Exception> onBug) => _ = RunAsync(leader, onBug);

    public bool IsClosed => _closed.IsCancellationRequested;

    /// <summary>Canceling the token abandons the wait, but does not withdraw the commands.</summary>
    /// <exception cref="LeaderLostException">The stream closed before the outcomes arrived.</exception>
    public Task<IReadOnlyList<Outcome>> SendAsync(Command[] commands, CancellationToken token)
    {
        var waiter = new Waiter(commands);
        if (_queued.Writer.TryWrite(waiter))
        {
            return waiter.Task.WaitAsync(token);
        }

        return SendWhenQueueHasRoomAsync(waiter, token);
    }

    /// <summary>Cancels the call asynchronously, because a leader change calls this under DotNext's lock.</summary>
    public void Dispose() => _ = _closed.CancelAsync();

    private async Task<IReadOnlyList<Outcome>> SendWhenQueueHasRoomAsync(Waiter waiter, CancellationToken token)
    {
        try
        {
            await _queued.Writer.WriteAsync(waiter, token);
        }
        catch (ChannelClosedException)
        {
            throw new LeaderLostException(mayBeLogged: false);
        }

        return await waiter.Task.WaitAsync(token);
    }

    private async Task RunAsync(Nodes.NodesClient leader, Action<Exception> onBug)
    {
        try
        {
            using AsyncDuplexStreamingCall<Proposals, Outcomes> call = leader.Propose(cancellationToken: _closed.Token);
            Task[] both = [WriteAsync(call.RequestStream), ReadAsync(call.ResponseStream)];
            Task first = await Task.WhenAny(both);
            if (first.Exception?.InnerException is { } error && !ClusterNetwork.IsTransportError(error))
            {
                onBug(error);
            }

            await _closed.CancelAsync();

            // Whatever the cause, the remaining callers get a LeaderLostException.
            await Task.WhenAll(both).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        finally
        {
            await _closed.CancelAsync();
            _queued.Writer.TryComplete();
            _inFlight.Writer.TryComplete();
            await FailAsync(_inFlight.Reader, mayBeLogged: true);
            await FailAsync(_queued.Reader, mayBeLogged: false);
        }
    }

    private async Task WriteAsync(IAsyncStreamWriter<Proposals> stream)
    {
        // Hold commands back until the leader has replied to an empty message. If it is unreachable, they are then known not to
        // be in any log.
        await stream.WriteAsync(new Proposals(), _closed.Token);
        await _established.Task.WaitAsync(_closed.Token);
        while (await _queued.Reader.WaitToReadAsync(_closed.Token))
        {
            for (int yields = 0; yields < MaxYields && ThreadPool.PendingWorkItemCount > 0; yields++)
            {
                await Task.Yield();
            }

            var message = new Proposals();
            int weight = 0;
            while (weight < MaxCommandsPerMessage && _queued.Reader.TryRead(out Waiter? waiter))
            {
                weight += Command.WeightOf(waiter.Commands);
                message.Commands.AddRange(waiter.Commands);
                _inFlight.Writer.TryWrite(waiter);
            }

            // The call itself is bound to the token.
            await stream.WriteAsync(message, CancellationToken.None);
        }
    }

    private async Task ReadAsync(IAsyncStreamReader<Outcomes> stream)
    {
        await foreach (Outcomes message in stream.ReadAllAsync(CancellationToken.None))
        {
            _established.TrySetResult();

            // A reply answers exactly one message, so it holds all the outcomes of each of its waiters.
            Outcome[] outcomes = [.. message.Outcomes_];
            for (int next = 0; next < outcomes.Length;)
            {
                Waiter waiter = await _inFlight.Reader.ReadAsync(_closed.Token);
                waiter.TrySetResult(new ArraySegment<Outcome>(outcomes, next, waiter.Commands.Length));
                next += waiter.Commands.Length;
            }
        }
    }

    private static async Task FailAsync(ChannelReader<Waiter> waiters, bool mayBeLogged)
    {
        await foreach (Waiter waiter in waiters.ReadAllAsync())
        {
            waiter.TrySetException(new LeaderLostException(mayBeLogged));
        }
    }

    private sealed class Waiter(Command[] commands)
        : TaskCompletionSource<IReadOnlyList<Outcome>>(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        public Command[] Commands => commands;
    }
}
