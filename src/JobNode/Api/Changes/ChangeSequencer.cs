using Google.Protobuf;
using JobNode.Api.Endpoints;
using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Api.Proxying;
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Raft.DotNext;
using JobNode.Raft.Proposing;

namespace JobNode.Api.Changes;

/// <summary>
/// Orders, on the leader, the requests whose delayed duplicate could undo a later request or affect newer jobs: pause, resume,
/// reprioritize, cancel by selection, release from quarantine, and config changes. They append only to this leader's log.
/// <list type="bullet">
/// <item>A forwarded request needs one of the <see cref="ChangeTickets"/>, which it gets with a rejected first attempt.</item>
/// <item>Each client's requests run one after another. Those of different clients run side by side.</item>
/// <item>A completed request's Idempotency-Key is recorded in the log as an empty pull, which makes duplicates no-ops.</item>
/// </list>
/// </summary>
/// <remarks>
/// Pulls already have a bounded, replicated table of keys. Recording a change as a pull that finds nothing reuses it, and needs
/// no command of its own.
/// </remarks>
internal sealed class ChangeSequencer(RaftNode raft, Proposer proposer, ReplicatedJobs jobs, ChangeTickets tickets)
{
    /// <summary>Carries the ticket. Its name must stay, for the other nodes during an upgrade.</summary>
    public const string TicketHeader = "Jobnode-Fence";

    private readonly ClientMutex _clients = new();

    /// <param name="http">A request that has passed <see cref="LeaderProxy.RunOnLeaderAsync"/>.</param>
    /// <param name="change">Performs the change with the propose function passed to it, unless told of a replay.</param>
    /// <param name="isOneCommand">Whether to record the key in that command's entry, so that no failure separates them.</param>
    /// <exception cref="LeaderLostException">The request must be retried on the next leader.</exception>
    public async Task<IResult> RunAsync(
        HttpContext http, Func<Func<Command, Task<Outcome>>, bool, Task<IResult>> change, bool isOneCommand = false)
    {
        CancellationToken leaderToken = raft.LeadershipToken;
        Caller caller = Caller.Of(http);

        // The key is scoped to the caller, path and query, so that the same one may stand for different requests.
        string request = $"{http.Request.Path}{http.Request.QueryString}";
        string? keyText = http.Request.Headers[ApiHeaders.IdempotencyKey];
        UInt128 key = Query.ParseKey(keyText, $"change by {caller.Name}\0{request}");
        http.ThrowIfDisconnected();
        string? ticket = caller.IsForwarded ? http.Request.Headers[TicketHeader] : default;
        if (!tickets.TryStart(
            ticket, raft.Term, () => _clients.EnterAsync(caller.Name, http.RequestAborted), out Task<IDisposable> entering))
        {
            http.Response.Headers[TicketHeader] = tickets.Issue(raft.Term);
            return Results.StatusCode(StatusCodes.Status412PreconditionFailed);
        }

        using IDisposable turn = await entering;
        try
        {
            // Commit an empty proposal as a barrier. An earlier request that failed may have left a command in the log, which
            // must be applied before this request reads the state.
            await ProposeAsync([]);
        }
        catch (LeaderLostException lost)
        {
            throw new LeaderLostException(mayBeLogged: false, lost);
        }

        if (key != 0 && jobs.Read(
            tables => tables.Deliveries.Pulls.Records.Find(key) >= 0 || SharedChangeKey.IsRecorded(tables, keyText, request)))
        {
            http.Response.Headers[JobEndpoints.ReplayedHeader] = "true";
            return await change(_ => Task.FromResult(new Outcome()), true);
        }

        IResult result = await change(ProposeStepAsync, false);
        if (key != 0 && !isOneCommand && result is not Problem)
        {
            await ProposeAsync([ToRecord(key)]);
        }

        return result;

        async Task<Outcome> ProposeStepAsync(Command command)
        {
            http.RequestAborted.ThrowIfCancellationRequested();
            Outcome outcome = (await ProposeAsync(key != 0 && isOneCommand ? [command, ToRecord(key)] : [command]))[0];
            WriteProgress.Of(http).MayHaveEffect |= outcome.Code == Code.Ok;
            return outcome;
        }

        // This cannot be canceled, so that no command of this request is applied after it has released its turn.
        Task<IReadOnlyList<Outcome>> ProposeAsync(Command[] commands)
        {
            if (leaderToken.IsCancellationRequested)
            {
                throw new LeaderLostException(mayBeLogged: false);
            }

            return proposer.ProposeAsync(commands, CancellationToken.None);
        }
    }

    /// <summary>A pull from a batch that cannot exist. It takes nothing, but its key is kept until it expires.</summary>
    private static Command ToRecord(UInt128 key)
    {
        ByteString bytes = key.ToBytes();
        return new Command { Pull = new Pull { Key = bytes, BatchKey = bytes, Top = 1 } };
    }
}
