using System.Diagnostics;
using System.Net.Sockets;
using System.Runtime.CompilerServices;
using System.Text.Json;
using JobNode.Api.Earlier;
using JobNode.Cluster;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Settings;
using JobNode.Work;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Mvc;

namespace JobNode.Api;

internal static class ResultEndpoints
{
    public static void MapResults(this IEndpointRouteBuilder routes)
    {
        routes.MapPost("/pullCompleted", PullAsync).RequireScope("pull")
            .WithName("PullCompleted")
            .WithSummary("Take results")
            .WithDescription("With a lease, each result returns to the queue unless it is acknowledged in time.")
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
        IHostApplicationLifetime node)
    {
        var watch = Stopwatch.StartNew();
        uint count = (uint)Query.Top(top);
        bool isNewest = Query.IsNewestFirst(order);
        uint leaseMs = (uint)Query.Lease(lease).TotalMilliseconds;
        TimeSpan patience = Query.Wait(wait);
        UInt128[] batches = OldSpellings.OfBatch(batch);
        if (leaseMs > 0)
        {
            await roster.RequireAsync(LogProtocol.LeasesAndProofs, http.RequestAborted);
        }

        UInt128 givenKey = Query.Key(key, "pull");
        if (givenKey != 0)
        {
            await roster.AwaitReportAsync(http.RequestAborted);
            _ = roster.Report ?? throw new UndecidedException(mayHaveHappened: false);
        }

        ClientName client = Caller.Of(http).ToClientName();
        long looked = watch.ElapsedMilliseconds;
        ulong known = 0;
        while (true)
        {
            TimeSpan left = patience - watch.Elapsed;
            var pull = new Pull
            {
                // Without a key, each try gets its own, so that a late copy of it finds what it found.
                Key = (givenKey == 0 ? NewKey() : givenKey).ToBytes(),
                Top = count,
                Newest = isNewest,
                BatchKey = batches[^1].ToBytes(),
                Client = client,

                // A client with a key may have sent this call twice. The other one must not take results after this answer.
                MayForget = left > TimeSpan.Zero || leaseMs > 0 || givenKey == 0,
            };
            OldSpellings.AddTo(pull, key, batch, roster);
            if (roster.Allows(LogProtocol.SecondLooks))
            {
                // A leader of an earlier version uses the first one.
                (pull.Again, pull.OpenMs) = (known, (uint)(watch.ElapsedMilliseconds - looked));
            }

            EndIfClientHasGone(http);
            Outcome found = await cluster.SendAsync(
                leaseMs == 0 ? new Command { Pull = pull }
                    : new Command { Lease = new Lease { Pull = pull, DurationMs = leaseMs } },
                http.RequestAborted);
            if (found.Jobs.Count > 0 || found.IsOver)
            {
                return Answer(found);
            }

            (looked, known) = (watch.ElapsedMilliseconds, found.EmptyPull);
            if (left <= TimeSpan.Zero)
            {
                return Answer(new Outcome());
            }

            using var end = CancellationTokenSource.CreateLinkedTokenSource(http.RequestAborted, node.ApplicationStopping);
            await results.WaitAsync(batches, left, end.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            http.RequestAborted.ThrowIfCancellationRequested();
            if (node.ApplicationStopping.IsCancellationRequested)
            {
                return Problems.Stopping();
            }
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
        await roster.RequireAsync(LogProtocol.LeasesAndProofs, http.RequestAborted);
        Outcome outcome = await cluster.SendAsync(new Command { Acknowledgement = command }, http.RequestAborted);
        return new JsonAnswer(outcome.Jobs.Select(job => JobId.From(job.Id).ToString()).ToList());
    }

    /// <summary>
    /// Ends a call whose client has closed the connection, because nobody would see the results. If this process was frozen, such
    /// a call may have waited for minutes, and Kestrel notices the end only after it has let the call begin.
    /// </summary>
    private static void EndIfClientHasGone(HttpContext http)
    {
        if (http.Features.Get<IConnectionSocketFeature>()?.Socket is { } socket
            && socket.Poll(0, SelectMode.SelectRead)
            && socket.Available == 0)
        {
            throw new OperationCanceledException(http.RequestAborted);
        }
    }

    private static UInt128 NewKey() => JobId.Create(DateTimeOffset.UnixEpoch).Value;
}
