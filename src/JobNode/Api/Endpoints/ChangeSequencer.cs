using Google.Protobuf;
using JobNode.Api.Parsing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;

namespace JobNode.Api.Endpoints;

/// <summary>
/// Serializes, on the leader, the requests whose delayed duplicate could undo a later request or affect newer jobs: pause,
/// resume, reprioritize, cancel by selection, and release from quarantine. They append only to this leader's log.
/// <list type="bullet">
/// <item>A forwarded request must carry the current fencing token, which every request advances. The forwarding node learns it
/// from a rejected first attempt, and retries only if its client is still connected.</item>
/// <item>A completed request's Idempotency-Key is recorded in the log as an empty pull, which makes duplicates no-ops.</item>
/// </list>
/// </summary>
internal sealed class ChangeSequencer(RaftNode raft, Proposer proposer, ReplicatedJobs jobs)
    : IDisposable
{
    /// <summary>Carries the fencing token. Nodes up to version 0.9 omit it and are not fenced.</summary>
    public const string FenceHeader = "Jobnode-Fence";

    private readonly SemaphoreSlim _mutex = new(1);
    private long _sequence;

    /// <param name="http">A request that has passed <see cref="LeaderProxy.RunOnLeaderAsync"/>.</param>
    /// <param name="change">Performs the change with the propose function passed to it, unless told of a replay.</param>
    /// <exception cref="LeaderLostException">The request must be retried on the next leader.</exception>
    public async Task<IResult> RunAsync(HttpContext http, Func<Func<Command, Task<Outcome>>, bool, Task<IResult>> change)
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
            // Barrier: an abandoned request may have left a command in the proposer's queue.
            await ProposeAsync([]);
            if (key != 0 && jobs.Read(tables => tables.Pulls.Records.Find(key) >= 0))
            {
                http.Response.Headers[JobEndpoints.ReplayedHeader] = "true";
                return await change(_ => Task.FromResult(new Outcome()), true);
            }

            IResult result = await change(async command => (await ProposeAsync([command]))[0], false);
            if (key != 0 && result is not Problem)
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

    /// <summary>Scopes a key to the path and query, so that clients may reuse it for different requests.</summary>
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
