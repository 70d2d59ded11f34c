using System.Collections.Concurrent;
using Google.Protobuf;
using Grpc.Core;
using JobNode.Harness;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Runner;
using JobNode.Scheduler.Runners;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Scheduler;

/// <summary>
/// A real <see cref="RunnerSession"/> in simulated time, and both ends of its stream. Nothing is hashed, so a right result equals
/// the job's first digest. The session runs only within the methods of this class, on the caller's thread.
/// </summary>
internal sealed class PacedWorker(string id, TimedJobs jobs)
    : SynchronizationContext, IClientStreamWriter<FromRunner>, IAsyncStreamReader<FromLeader>
{
    private readonly FakeTimeProvider _time = new();
    private readonly ConcurrentQueue<(SendOrPostCallback Callback, object? State)> _posted = new();
    private Action? _disconnect;
    private TaskCompletionSource<bool>? _read;
    private Task _session = Task.CompletedTask;
    private ulong _faults;

    public string Id => id;

    public TimedJobs Jobs => jobs;

    /// <summary>Whether every digest that it computes is wrong.</summary>
    public bool IsFaulty { get; set; }

    public bool AvoidsRechecks { get; set; }

    /// <summary>What the worker claims. It still takes jobs at any time.</summary>
    public double TurnSeconds { get; set; }

    /// <summary>The leader's view of the worker; null until the leader has had its hello.</summary>
    public RunnerState? State { get; set; }

    public Queue<FromRunner> ToLeader { get; } = new();

    public WriteOptions? WriteOptions { get; set; }

    FromLeader IAsyncStreamReader<FromLeader>.Current => Received;

    private FromLeader Received { get; set; } = new();

    public void Connect()
    {
        var ended = new CancellationTokenSource();
        var session = new RunnerSession(jobs, Describe, _ => { }, _time);
        Post(_ => _session = session.RunAsync(Open, new TaskCompletionSource().Task, ended.Token), null);
        _disconnect = () =>
        {
            using (ended)
            using (session)
            {
                // Only the end of a session passes through the thread pool.
                Run(ended.Cancel);
                Assert.True(SpinWait.SpinUntil(HasEnded, TimeSpan.FromMinutes(1)), "the session does not end");
            }
        };
        Run(() => { });

        AsyncDuplexStreamingCall<FromRunner, FromLeader> Open(CancellationToken _) =>
            new(this, this, Task.FromResult(Metadata.Empty), () => Status.DefaultSuccess, () => [], () => { });
    }

    /// <summary>Loses the messages in flight. The jobs keep running.</summary>
    public void Disconnect()
    {
        _disconnect?.Invoke();
        _disconnect = null;
        ToLeader.Clear();
        State = null;
    }

    public void Advance(TimeSpan step)
    {
        jobs.Advance();
        Run(() => _time.Advance(step));
        Assert.True(_disconnect is null || !_session.IsCompleted, _session.Exception?.ToString());
    }

    public void Receive(FromLeader message)
    {
        Received = message;
        Run(() => _read!.SetResult(true));
    }

    /// <summary>Returns the digest that the worker would report instead of a right one.</summary>
    public ByteString Compute(ByteString right)
    {
        if (!IsFaulty)
        {
            return right;
        }

        Digest512 wrong = default;
        BitConverter.TryWriteBytes(wrong.Bytes, ++_faults);
        return wrong.ToBytes();
    }

    public override void Post(SendOrPostCallback d, object? state) => _posted.Enqueue((d, state));

    public Task<bool> MoveNext(CancellationToken cancellationToken)
    {
        _read = new TaskCompletionSource<bool>();
        return _read.Task.WaitAsync(cancellationToken);
    }

    public Task WriteAsync(FromRunner message) => WriteAsync(message, CancellationToken.None);

    public Task WriteAsync(FromRunner message, CancellationToken cancellationToken)
    {
        if (IsFaulty)
        {
            message = message.Clone();
            foreach (ChainState chain in message.Progress.Concat(message.Finished))
            {
                chain.Digest = Compute(chain.Digest);
            }
        }

        ToLeader.Enqueue(message);
        return Task.CompletedTask;
    }

    public Task CompleteAsync() => Task.CompletedTask;

    private bool HasEnded()
    {
        Run(() => { });
        return _session.IsCompleted;
    }

    private Member Describe()
    {
        Member member = jobs.Describe();
        member.Id = id;
        member.TurnSeconds = TurnSeconds;
        member.AvoidsRechecks = AvoidsRechecks;
        return member;
    }

    /// <summary>
    /// Runs an action, and then the continuations that it causes. The action has no context, because one would send the
    /// continuations that do not capture it to the thread pool.
    /// </summary>
    private void Run(Action action)
    {
        SynchronizationContext? outer = Current;
        SetSynchronizationContext(null);
        action();
        SetSynchronizationContext(this);
        while (_posted.TryDequeue(out (SendOrPostCallback Callback, object? State) next))
        {
            next.Callback(next.State);
        }

        SetSynchronizationContext(outer);
    }
}
