using System.Runtime.CompilerServices;
using System.Text.Json;
using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;
using Microsoft.AspNetCore.Mvc;

namespace JobNode.Api.Endpoints;

internal static class ResultEndpoints
{
    /// <summary>A connection whose close was lost still looks open. So a call that took longer than this to reach the leader
    /// does not count as a new poll, and is answered with 503. Only reusable keys need this.</summary>
    private static readonly TimeSpan HalfOpenTimeout = TimeSpan.FromSeconds(3);

    public static void MapResults(this IEndpointRouteBuilder routes)
    {
        routes.MapPost("/pullCompleted", PullAsync).RequireScope("pull")
            .WithName("PullCompleted")
            .WithSummary("Take results")
            .WithDescription("With a lease, each result returns to the queue unless it is acknowledged in time. To retry safely, "
                + $"send a new Idempotency-Key that begins with \"{PullCall.OncePrefix}\".")
            .Produces<List<PulledJob>>();
        routes.MapPost("/ack", AcknowledgeAsync).RequireScope("pull")
            .WithName("Acknowledge")
            .WithSummary("Acknowledge results that were pulled with a lease")
            .WithDescription("Answers with the ids that this call has acknowledged.")
            .Accepts<List<string>>("application/json", ApiDescription.AnyType)
            .Produces<List<string>>();
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private static async ValueTask<IResult> PullAsync(
        HttpContext http,
        string? top,
        string? order,
        string? batch,
        [FromHeader(Name = JobEndpoints.KeyHeader)] string? key,
        string? lease,
        string? wait,
        CommandRouter cluster,
        Roster roster,
        ResultWaiters results,
        IHostApplicationLifetime node,
        TimeProvider time)
    {
        long began = time.GetTimestamp();
        uint count = (uint)Query.Top(top);
        bool isNewest = Query.IsNewestFirst(order);
        uint leaseMs = (uint)Query.Lease(lease).TotalMilliseconds;
        TimeSpan timeout = Query.Wait(wait);
        UInt128[] batches = OldSpellings.OfBatch(batch);
        if (leaseMs > 0)
        {
            await roster.RequireAsync(LogProtocol.LeasesAndProofs, http);
        }

        UInt128 givenKey = Query.Key(key, "pull");
        if (givenKey != 0)
        {
            await roster.AwaitReportAsync(http);
            _ = roster.Report ?? throw new UndecidedException(mayHaveHappened: false);
        }

        var pull = new Pull
        {
            Key = givenKey.ToBytes(),
            Top = count,
            Newest = isNewest,
            BatchKey = batches[^1].ToBytes(),
            Client = Caller.Of(http).ToClientName(),
        };
        OldSpellings.AddTo(pull, key, batch, roster);
        var call = new PullCall(pull, leaseMs, givenKey == 0 ? PullKey.None
            : Query.Unquote(key)!.StartsWith(PullCall.OncePrefix, StringComparison.Ordinal) ? PullKey.Once
            : PullKey.Reusable);
        while (true)
        {
            // Without a key, each attempt gets its own, so that a late copy of it finds what it found.
            pull.Key = givenKey == 0 ? NewKey().ToBytes() : pull.Key;
            TimeSpan left = timeout - time.GetElapsedTime(began);
            Command command = call.Next(isLast: left <= TimeSpan.Zero);
            if ((command.Pull ?? command.Lease.Pull).Again != 0 && !roster.Allows(LogProtocol.SecondLooks))
            {
                return Answer(new Outcome());
            }

            http.ThrowIfDisconnected();
            Outcome found = await cluster.SendAsync(command, http.RequestAborted);
            switch (call.Handle(found))
            {
                case PullStep.Answer:
                    return Answer(found);
                case PullStep.ContinueIfConnected when time.GetElapsedTime(began) > HalfOpenTimeout:
                    throw new UndecidedException(mayHaveHappened: false);
                case PullStep.Wait:
                    await WaitAsync(left);
                    if (node.ApplicationStopping.IsCancellationRequested)
                    {
                        return Problems.Stopping();
                    }

                    break;
            }
        }

        async Task WaitAsync(TimeSpan left)
        {
            using var end = CancellationTokenSource.CreateLinkedTokenSource(http.RequestAborted, node.ApplicationStopping);
            await results.WaitAsync(batches, left, end.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        JsonAnswer Answer(Outcome found) => new(found.Jobs.Select(job => new PulledJob(
            JobId.From(job.Id).ToString(),
            Convert.ToHexStringLower(job.Digest.Span),
            job.Iterations,
            Query.Iso(job.FinishedMs),
            job.Name.Length == 0 ? null : job.Name,
            leaseMs == 0 || job.Deliveries == 0 ? null : job.Deliveries)).ToList());
    }

    private static async Task<IResult> AcknowledgeAsync(
        HttpContext http,
        [FromHeader(Name = JobEndpoints.KeyHeader)] string? key,
        CommandRouter cluster,
        Roster roster,
        NodeOptions options)
    {
        const int BytesMax = 256 * Limits.PullTopMax;
        const string Example = "for example: curl -d '[\"0198c0de-0000-7000-8000-000000000000\"]' http://HOST:5000/ack";
        List<string?> ids;
        http.Request.Decode();
        if (await http.Request.ReadAsync(BytesMax, options) is not { } body)
        {
            return Problems.AckInvalid(
                $"The body is longer than {BytesMax} bytes: send at most {Limits.PullTopMax} ids in one call.");
        }

        try
        {
            // As a stream, it may begin with a byte order mark.
            ids = JsonSerializer.Deserialize(new MemoryStream(body), ApiJson.Default.ListString) ?? [];
        }
        catch (JsonException)
        {
            return Problems.AckInvalid($"The body must be a list of ids in JSON, {Example}.");
        }

        if (ids.Count > Limits.PullTopMax)
        {
            return Problems.AckInvalid($"The body has {ids.Count} ids: send at most {Limits.PullTopMax} in one call.");
        }

        if (ids.Count == 0)
        {
            return new JsonAnswer(new List<string>());
        }

        var command = new Acknowledgement
        {
            Key = (Query.Key(key, "ack") is var own && own == 0 ? NewKey() : own).ToBytes(),
            Client = Caller.Of(http).ToClientName(),
        };
        command.Jobs.Add(ids.Select(id => JobId.TryParse(id ?? "", out JobId job) ? job.ToBytes() : throw new ProblemException(
            Problems.AckInvalid($"'{Query.Quote(id ?? "")}' is not the id of a job, {Example}."))));
        await roster.RequireAsync(LogProtocol.LeasesAndProofs, http);
        Outcome outcome = await cluster.SendAsync(new Command { Acknowledgement = command }, http.RequestAborted);
        return new JsonAnswer(outcome.Jobs.Select(job => JobId.From(job.Id).ToString()).ToList());
    }

    private static UInt128 NewKey() => JobId.Create(DateTimeOffset.UnixEpoch).Value;
}
