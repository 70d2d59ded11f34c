using DotNext.Net.Cluster.Consensus.Raft;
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
internal sealed class ChangeSequencer(IRaftCluster raft, Leadership leadership, Proposer proposer, ReplicatedJobs jobs)
    : IDisposable
{
    /// <summary>The header with the fencing token. Nodes up to version 0.9 send none, and are not fenced.</summary>
    public const string FenceHeader = "Jobnode-Fence";

    private readonly SemaphoreSlim _running = new(1);
    private long _calls;

    /// <param name="http">The call, behind <see cref="LeaderCalls.AnswerAtLeaderAsync"/>.</param>
    /// <param name="change">Makes the change with the function that it gets.</param>
    /// <exception cref="LeaderLostException">The call must be repeated at the next leader.</exception>
    public async Task<IResult> RunAsync(HttpContext http, Func<Func<Command, Task<Outcome>>, Task<IResult>> change)
    {
        CancellationToken leading = leadership.Token;
        UInt128 key = Query.Key(http.Request.Headers[JobEndpoints.KeyHeader], $"change {Describe(http.Request)}");
        http.ThrowIfDisconnected();
        if (!TryAdmit(http))
        {
            return Results.StatusCode(StatusCodes.Status412PreconditionFailed);
        }

        await _running.WaitAsync(http.RequestAborted);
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
                ByteString unique = key.ToBytes();
                await ProposeAsync([new Command { Pull = new Pull { Key = unique, BatchKey = unique, Top = 1 } }]);
            }

            return result;
        }
        finally
        {
            _running.Release();
        }

        Task<IReadOnlyList<Outcome>> ProposeAsync(Command[] commands) => leading.IsCancellationRequested
            ? throw new LeaderLostException(mayBeLogged: false)
            : proposer.ProposeAsync(commands, http.RequestAborted);
    }

    public void Dispose() => _running.Dispose();

    /// <summary>The same key may be used for different calls.</summary>
    private static string Describe(HttpRequest request) => $"{request.Path}{request.QueryString}";

    private bool TryAdmit(HttpContext http)
    {
        string? fence = Caller.Of(http).IsPassedOn ? http.Request.Headers[FenceHeader] : default;
        if (fence is null)
        {
            Interlocked.Increment(ref _calls);
            return true;
        }

        long calls = Interlocked.Read(ref _calls);
        if (fence == $"{raft.Term}.{calls}" && Interlocked.CompareExchange(ref _calls, calls + 1, calls) == calls)
        {
            return true;
        }

        http.Response.Headers[FenceHeader] = $"{raft.Term}.{Interlocked.Read(ref _calls)}";
        return false;
    }
}
