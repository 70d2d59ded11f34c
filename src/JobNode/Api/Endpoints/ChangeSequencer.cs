using Google.Protobuf;
using JobNode.Api.Parsing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;

namespace JobNode.Api.Endpoints;

/// <summary>
/// On the leader, runs the calls whose late copy could undo a later call or hit later jobs: pausing, resuming, changing
/// priorities, cancelling by selection and ending a quarantine. They run one at a time, and only write to this leader's log.
/// <list type="bullet">
/// <item>A forwarded call needs the current fencing token, which every call changes. The forwarding node gets it by a first
/// attempt, and repeats the call only if its client is still connected.</item>
/// <item>The Idempotency-Key of a finished call is logged, as a pull that found nothing. Its copies change nothing.</item>
/// </list>
/// </summary>
internal sealed class ChangeSequencer(RaftNode raft, Proposer proposer, ReplicatedJobs jobs)
    : IDisposable
{
    /// <summary>The header with the fencing token. Nodes up to version 0.9 send none, and are not fenced.</summary>
    public const string FenceHeader = "Jobnode-Fence";

    private readonly SemaphoreSlim _mutex = new(1);
    private long _sequence;

    /// <param name="http">The call, behind <see cref="LeaderProxy.RunOnLeaderAsync"/>.</param>
    /// <param name="change">Makes the change with the function that it gets.</param>
    /// <exception cref="LeaderLostException">The call must be repeated at the next leader.</exception>
    public async Task<IResult> RunAsync(HttpContext http, Func<Func<Command, Task<Outcome>>, Task<IResult>> change)
    {
        CancellationToken leaderToken = raft.LeadershipToken;
        UInt128 key = Query.ParseKey(http.Request.Headers[JobEndpoints.KeyHeader], $"change {KeyScope(http.Request)}");
        http.ThrowIfDisconnected();
        if (!TryAdmit(http))
        {
            return Results.StatusCode(StatusCodes.Status412PreconditionFailed);
        }

        await _mutex.WaitAsync(http.RequestAborted);
        try
        {
            // An abandoned call may have left a command in the queue.
            await ProposeAsync([]);
            if (key != 0 && jobs.Read(tables => tables.Pulls.Records.Find(key) >= 0))
            {
                http.Response.Headers[JobEndpoints.ReplayedHeader] = "true";
                return await change(_ => Task.FromResult(new Outcome()));
            }

            IResult result = await change(async command => (await ProposeAsync([command]))[0]);
            if (key != 0)
            {
                ByteString keyBytes = key.ToBytes();
                await ProposeAsync([new Command { Pull = new Pull { Key = keyBytes, BatchKey = keyBytes, Top = 1 } }]);
            }

            return result;
        }
        finally
        {
            _mutex.Release();
        }

        Task<IReadOnlyList<Outcome>> ProposeAsync(Command[] commands) => leaderToken.IsCancellationRequested
            ? throw new LeaderLostException(mayBeLogged: false)
            : proposer.ProposeAsync(commands, http.RequestAborted);
    }

    public void Dispose() => _mutex.Dispose();

    /// <summary>The same key may be used for different calls.</summary>
    private static string KeyScope(HttpRequest request) => $"{request.Path}{request.QueryString}";

    private bool TryAdmit(HttpContext http)
    {
        string? fence = Caller.Of(http).IsForwarded ? http.Request.Headers[FenceHeader] : default;
        if (fence is null)
        {
            Interlocked.Increment(ref _sequence);
            return true;
        }

        long sequence = Interlocked.Read(ref _sequence);
        if (fence == $"{raft.Term}.{sequence}" && Interlocked.CompareExchange(ref _sequence, sequence + 1, sequence) == sequence)
        {
            return true;
        }

        http.Response.Headers[FenceHeader] = $"{raft.Term}.{Interlocked.Read(ref _sequence)}";
        return false;
    }
}
