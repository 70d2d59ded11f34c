using System.Runtime.CompilerServices;
using Google.Protobuf;
using JobNode.Api.Parsing;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;

namespace JobNode.Api.Endpoints;

/// <summary>Submits jobs to the leader once their bodies are hashed.</summary>
internal sealed class Enqueuer(CommandRouter router, ProtocolGate gate, NodeOptions options, TimeProvider time)
{
    /// <summary>Throws unless all voters support the job. Just after a start, it may take seconds until that is known.</summary>
    public Task RequireSupportAsync(Job job, HttpContext http) =>
        LogProtocol.RequiredBy(job) is > 0 and uint protocol
            ? gate.RequireAsync(protocol, http.RequestAborted)
            : Task.CompletedTask;

    /// <summary>Validates a request's "source", and returns its key; zero if its jobs are not files.</summary>
    public async ValueTask<ulong> ParseSourceAsync(string? source, HttpContext http)
    {
        if (source is null)
        {
            return 0;
        }

        ulong key = Query.SourceKey(Query.ParseSource(source));
        await gate.RequireAsync(LogProtocol.Files, http.RequestAborted);
        return key;
    }

    /// <summary>Returns the new job's ID, or that of an earlier job with the same idempotency key.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<EnqueuedJob> EnqueueAsync(Job job, ulong source, HttpContext http)
    {
        await RequireSupportAsync(job, http);
        Command command = ToCommand(job, Query.BatchKey(job.Batch).ToBytes(), source, Caller.Of(http));
        (EnqueuedJob? enqueued, Problem? problem) = ToResult(job, (await router.SendAsync([command], http.RequestAborted))[0]);
        return enqueued ?? throw new ProblemException(problem!);
    }

    /// <summary>Enqueues jobs in order, in one log entry. The caller has checked that the voters support them.</summary>
    /// <exception cref="NoQuorumException">They were not all committed in time.</exception>
    public async Task<(EnqueuedJob? Job, Problem? Problem)[]> EnqueueAsync(Job[] jobs, ulong source, HttpContext http)
    {
        Caller caller = Caller.Of(http);
        var commands = new Command[jobs.Length];
        for (int i = 0; i < jobs.Length; i++)
        {
            ByteString batchKey = i > 0 && jobs[i].Batch == jobs[i - 1].Batch ? jobs[i - 1].BatchKey
                : Query.BatchKey(jobs[i].Batch).ToBytes();
            commands[i] = ToCommand(jobs[i], batchKey, source, caller);
        }

        return jobs.Length == 0 ? [] : [.. jobs.Zip(await router.SendAsync(commands, http.RequestAborted), ToResult)];
    }

    private static (EnqueuedJob?, Problem?) ToResult(Job job, Outcome outcome) => outcome.Code switch
    {
        Code.KeyReused => (null, Problems.IdempotencyKeyReused()),
        Code.TooManyBatches => (null, Problems.TooManyBatches()),
        Code.QueueFull when outcome.TooManyClients => (null, Problems.TooManyClients()),
        Code.QueueFull => (null, Problems.QueueFull()),
        Code.ClientFull => (null, Problems.TooManyJobs((int)job.ClientJobsMax, isPerClient: true)),
        Code.Duplicate when outcome.Id != job.Id => (new EnqueuedJob(JobId.From(outcome.Id).ToString(), Replayed: true), null),
        _ => (new EnqueuedJob(JobId.From(job.Id).ToString()), null),
    };

    private Command ToCommand(Job job, ByteString batchKey, ulong source, Caller caller)
    {
        job.Id = JobId.Create(time.GetUtcNow()).ToBytes();
        job.BatchKey = batchKey;
        job.Client = (uint)caller.Bucket;
        job.ClientName = caller.Name;
        job.IsGlobalPriority = caller.HasGlobalPriority && job.Priority > 0;
        job.ClientJobsMax = (uint)options.ClientQuota;

        // A key of the client's own choice identifies the job instead of its path.
        if (source != 0 && job.Key.IsEmpty)
        {
            job.SourceKey = source;
            job.Path = job.Path.Length > 0 ? job.Path : job.Name;
            job.Key = Query.ParseKey(FileKey.Of(job), "enqueue").ToBytes();
            return new Command { EnqueueFile = job };
        }

        (job.Path, job.LegacyKey) = ("", "");
        Command command = LogProtocol.RequiredBy(job) >= LogProtocol.HashFunctions ? new() { EnqueueWithHash = job }
            : job.HasProof ? new() { EnqueueWithProof = job }
            : new() { Enqueue = job };
        command.IsConfined = caller.IsConfined;
        return command;
    }
}
