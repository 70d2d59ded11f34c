using System.Text.Json;
using Google.Protobuf;
using JobNode.Api.Legacy;
using JobNode.Api.Limiting;
using JobNode.Api.LongPolling;
using JobNode.Api.Parsing;
using JobNode.Client.Api;
using JobNode.Client.Protocol;
using JobNode.Client.Runtime;
using JobNode.Forwarding;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Delivery;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Settings;
using Microsoft.AspNetCore.Mvc;

namespace JobNode.Api.Endpoints;

internal static class ResultEndpoints
{
    /// <summary>
    /// A half-open connection looks alive, so a request that took longer than this to reach the leader gets a 503 instead of
    /// counting as a new poll. This applies only to reusable keys.
    /// </summary>
    private static readonly TimeSpan HalfOpenTimeout = TimeSpan.FromSeconds(3);

    public static void MapResults(this IEndpointRouteBuilder routes)
    {
        routes.MapPost("/pullCompleted", PullAsync).RequireScope("pull")
            .WithName("PullCompleted")
            .WithSummary("Pull results")
            .WithDescription("With a lease, each result returns to the queue unless it is acknowledged in time. To retry safely, "
                + $"send a new Idempotency-Key that begins with \"{PullKeys.OncePrefix}\".")
            .Produces<List<PulledJob>>();
        routes.MapPost("/ack", AcknowledgeAsync).RequireScope("pull")
            .WithName("Acknowledge")
            .WithSummary("Acknowledge results that were pulled with a lease")
            .WithDescription("Returns the IDs that this request acknowledged.")
            .Accepts<List<string>>("application/json", ApiDescription.AnyMediaType)
            .Produces<List<string>>();
        routes.MapPost("/nack", NackAsync).RequireScope("pull")
            .WithName("Nack")
            .WithSummary("Hand back leased results that have failed or were not started")
            .WithDescription("Send the Idempotency-Key of the pull that leased them. Returns the IDs that it has handed back. "
                + $"With \"Prefer: {ApiHeaders.FirstRetryAhead}\", a result's first retry does not wait behind the backlog.")
            .Accepts<List<string>>("application/json", ApiDescription.AnyMediaType)
            .Produces<List<string>>();
    }

    private static async ValueTask<IResult> PullAsync(
        HttpContext http,
        string? top,
        string? order,
        string? batch,
        [FromHeader(Name = ApiHeaders.IdempotencyKey)] string? key,
        string? lease,
        string? wait,
        string? client,
        CommandRouter router,
        ProtocolGate gate,
        LegacyFields legacy,
        ResultWaiters waiters,
        LeaderClient leader,
        IHostApplicationLifetime lifetime,
        TimeProvider time)
    {
        long startedAt = time.GetTimestamp();
        uint count = (uint)Query.ParseTop(top);
        bool isNewest = Query.IsNewestFirst(order);
        uint leaseMs = (uint)Query.ParseLease(lease).TotalMilliseconds;
        TimeSpan timeout = Query.ParseWait(wait);
        UInt128 batchKey = StoredKeys.OfBatch(Query.ParseBatch(batch));
        if (client is not null && string.IsNullOrWhiteSpace(client))
        {
            throw new ProblemException(Problems.ParameterInvalid("\"client\" is empty: specify a name, or omit it."));
        }

        Owner? owner = Ownership.OfPull(http, client);
        Caller caller = Caller.Of(http);
        UInt128 clientKey = Query.ParseKey(key, KeyScope("pull", caller));
        var pull = new Pull
        {
            Key = clientKey.ToBytes(),
            Top = count,
            Newest = isNewest,
            BatchKey = batchKey.ToBytes(),
            Client = new ClientName { Name = caller.Name },
            Owner = owner,
        };
        UInt128[] batches = legacy.AddTo(pull, caller, key, batch);
        PullKeyKind keyKind = KindOfKey(key, clientKey);
        var memory = RequestMemory.Of(http, isAnswer: true);
        long bytes = count * RequestMemory.BytesPerItem;
        var call = new PullOperation(pull, leaseMs, keyKind);
        while (true)
        {
            // Without a client key, generate one per attempt, so that a delayed duplicate replays that attempt's outcome.
            if (clientKey == 0)
            {
                pull.Key = NewKey().ToBytes();
            }

            // Reserve first, since a pull that has removed its results can no longer be refused. Memory for all of "top" saves a
            // call to the leader, but is taken only if it is spare, and not for the length of an election.
            bool hasWaited = false;
            if (bytes > RequestMemory.FreeBytes && (leader.Address is null || !memory.TryReserve(bytes)))
            {
                // A renewal must not wait, or its results would be delivered again. Only the state can tell it from a new pull.
                if (call.ToRenewal() is { } renewal && await router.SendAsync(renewal, http) is { Jobs.Count: > 0 } renewed)
                {
                    return Respond(renewed);
                }

                // More results may become ready during a wait.
                while (await ReserveReadyAsync(leaderTimeout: hasWaited ? RequestMemory.MinWait : RequestMemory.MaxWait))
                {
                    hasWaited = true;
                }
            }

            TimeSpan remaining = timeout - time.GetElapsedTime(startedAt);
            Command command = call.Next(isLast: remaining <= TimeSpan.Zero);

            // The gate may wait, so pass it before checking that the client is still there to receive the results.
            await gate.RequireAsync([command], http.RequestAborted);
            http.ThrowIfDisconnected();
            Outcome outcome = await router.SendAsync(command, http);
            switch (call.Handle(outcome))
            {
                case PullStep.Respond:
                    return Respond(outcome);
                case PullStep.ContinueIfConnected when time.GetElapsedTime(startedAt) > HalfOpenTimeout:
                    return hasWaited ? Problems.Overloaded() : ProblemException.NoQuorum(http);
                case PullStep.Wait:
                    memory.Settle(0);
                    await WaitAsync(remaining);
                    if (lifetime.ApplicationStopping.IsCancellationRequested)
                    {
                        return Problems.Stopping();
                    }

                    break;
            }
        }

        JsonResponse Respond(Outcome outcome) =>
            new(outcome.Jobs.Select(job => ToView(job, isLeased: leaseMs != 0, canNack: keyKind == PullKeyKind.Once)).ToList())
            {
                IsUnrepeatable = leaseMs == 0 && clientKey == 0,
            };

        async Task<bool> ReserveReadyAsync(TimeSpan leaderTimeout)
        {
            using var cts = new TimeoutTokenSource(leaderTimeout, time, http.RequestAborted, lifetime.ApplicationStopping);
            long ready = await waiters.CountReadyAsync(pull, cts.Token);
            return await memory.ReserveAsync(ready * RequestMemory.BytesPerItem, time.GetElapsedTime(startedAt));
        }

        async Task WaitAsync(TimeSpan remaining)
        {
            using var cts = CancellationTokenSource.CreateLinkedTokenSource(http.RequestAborted, lifetime.ApplicationStopping);
            await waiters.WaitAsync(batches, owner, remaining, cts.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private static PullKeyKind KindOfKey(string? text, UInt128 key)
    {
        if (key == 0)
        {
            return PullKeyKind.None;
        }

        bool isOnce = Query.Unquote(text)!.StartsWith(PullKeys.OncePrefix, StringComparison.Ordinal);
        return isOnce ? PullKeyKind.Once : PullKeyKind.Reusable;
    }

    private static PulledJob ToView(Job job, bool isLeased, bool canNack)
    {
        string? name = job.Name.Length == 0 ? null : job.Name;
        uint? deliveries = isLeased && job.Deliveries != 0 ? job.Deliveries : null;
        return new PulledJob(
            JobId.From(job.Id).ToString(),
            Convert.ToHexStringLower(job.Digest.Span),
            job.Iterations,
            IsoTime.Format(job.FinishedMs),
            name,
            deliveries,
            HashFunction.NameOf(job.Hash),
            job.Batch.Length == 0 ? null : LegacySpellings.DisplayName(job.Batch),
            job.HasProof,
            canNack && deliveries is not null,
            job.LeaseExpired);
    }

    private static async Task<IResult> AcknowledgeAsync(
        HttpContext http,
        [FromHeader(Name = ApiHeaders.IdempotencyKey)] string? key,
        CommandRouter router,
        NodeOptions options)
    {
        List<ByteString> ids = await ReadIdsAsync(http.Request, options, Problems.AckInvalid);
        if (ids.Count == 0)
        {
            return new JsonResponse(new List<string>());
        }

        Caller caller = Caller.Of(http);
        UInt128 clientKey = Query.ParseKey(key, KeyScope("ack", caller));
        var ack = new Acknowledgement
        {
            Key = (clientKey == 0 ? NewKey() : clientKey).ToBytes(),
            Jobs = { ids },
            Client = new ClientName { Name = caller.Name },
        };
        return await SettleAsync(caller.Sign(new Command { Acknowledgement = ack }), router, http);
    }

    private static async Task<IResult> NackAsync(
        HttpContext http,
        string? delay,
        string? unstarted,
        [FromHeader(Name = ApiHeaders.IdempotencyKey)] string? key,
        CommandRouter router,
        NodeOptions options)
    {
        bool hasFailed = !string.IsNullOrEmpty(delay);
        if (hasFailed == Query.ParseBool(unstarted, "unstarted", Problems.NackInvalid))
        {
            return Problems.NackInvalid(
                "Specify either a delay for results that have failed, such as delay=5s, or unstarted=true for untried ones.");
        }

        // Require the lease to have a single-use key, which identifies one delivery. A reusable key can lease the same result
        // again, and a delayed duplicate of this nack would then end that later delivery.
        UInt128 leaseKey = Query.ParseKey(key, KeyScope("pull", Caller.Of(http)));
        if (KindOfKey(key, leaseKey) != PullKeyKind.Once)
        {
            return Problems.NackInvalid("Only the holder of a lease can hand its results back: pull with an Idempotency-Key "
                + $"that begins with \"{PullKeys.OncePrefix}\", and send the same key here.");
        }

        var nack = new Nack { Key = leaseKey.ToBytes() };
        if (hasFailed)
        {
            nack.DelayMs = (uint)Query.ParseDelay(delay!).TotalMilliseconds;
        }

        nack.Jobs.Add(await ReadIdsAsync(http.Request, options, Problems.NackInvalid));
        if (nack.Jobs.Count == 0)
        {
            return new JsonResponse(new List<string>());
        }

        // A first retry skips the backlog if the client asks for that.
        if (hasFailed && Ownership.Prefers(http.Request, ApiHeaders.FirstRetryAhead))
        {
            http.Response.Headers[ApiHeaders.PreferenceApplied] = ApiHeaders.FirstRetryAhead;
            return await SettleAsync(new Command { NackAhead = nack }, router, http);
        }

        return await SettleAsync(new Command { Nack = nack }, router, http);
    }

    private static async Task<IResult> SettleAsync(Command command, CommandRouter router, HttpContext http)
    {
        Outcome outcome = await router.SendAsync(command, http);
        return new JsonResponse(outcome.Jobs.Select(job => JobId.From(job.Id).ToString()).ToList());
    }

    private static async Task<List<ByteString>> ReadIdsAsync(
        HttpRequest request, NodeOptions options, Func<string, Problem> reject)
    {
        const int MaxIds = Limits.MaxJobsPerCommand;
        const int MaxBytes = 256 * MaxIds;
        const string Example = "for example: curl -d '[\"0198c0de-0000-7000-8000-000000000000\"]' http://HOST:5000";

        // A late acknowledgement has its results delivered again, so its decoder must not wait behind uploads.
        _ = RequestMemory.Of(request.HttpContext, isAnswer: true);
        await request.DecodeBodyAsync(options);
        byte[] body = await request.ReadBodyAsync(MaxBytes, options)
            ?? throw Invalid($"The body is longer than {MaxBytes} bytes: send at most {MaxIds} IDs per request.");
        List<string?> ids;
        try
        {
            // The stream overload skips a byte order mark.
            ids = JsonSerializer.Deserialize(new MemoryStream(body), ApiJson.Default.ListString) ?? [];
        }
        catch (JsonException)
        {
            throw Invalid($"The body must be a JSON array of job IDs, {Example}{request.Path}.");
        }

        if (ids.Count > MaxIds)
        {
            throw Invalid($"The body has {ids.Count} IDs: send at most {MaxIds} per request.");
        }

        return ids.ConvertAll(id => JobId.TryParse(id ?? "", out JobId job)
            ? job.ToBytes()
            : throw Invalid($"'{Query.Excerpt(id ?? "")}' is not a job ID, {Example}{request.Path}."));

        ProblemException Invalid(string detail) => new(reject(detail));
    }

    /// <summary>
    /// Returns the namespace of a caller's idempotency keys. A confined caller (scope "own") gets a private one, or it could
    /// replay another client's pull and read the results.
    /// </summary>
    private static string KeyScope(string operation, Caller caller) =>
        caller.IsConfined ? $"{operation} {caller.Name}" : operation;

    private static UInt128 NewKey() => JobId.Create(DateTimeOffset.UnixEpoch).Value;
}
