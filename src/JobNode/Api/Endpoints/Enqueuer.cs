using System.Runtime.CompilerServices;
using Google.Protobuf;
using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;

namespace JobNode.Api.Endpoints;

/// <summary>Submits jobs to the leader once their bodies are hashed.</summary>
internal sealed class Enqueuer(
    CommandRouter router, ProtocolGate gate, LegacyFields legacy, NodeOptions options, TimeProvider time)
{
    /// <summary>Reads the fields of a request's query and headers.</summary>
    public async ValueTask<JobFields> ReadFieldsAsync(HttpContext http, Places query)
    {
        var fields = JobFields.Of(http.Request, query, legacy.MayHaveOldKeys);

        // Fails the whole request rather than each job, which is what clients expect.
        await gate.RequireAsync(fields.SourceKey == 0 ? 0 : LogProtocol.Files, http.RequestAborted);
        return fields;
    }

    /// <summary>Throws unless all voters support the job. Just after a start, it may take seconds until that is known.</summary>
    public Task RequireSupportAsync(Job job, HttpContext http) =>
        gate.RequireAsync(LogProtocol.RequiredBy(job), http.RequestAborted);

    /// <summary>Returns the new job's ID, or that of an earlier job with the same idempotency key.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<EnqueuedJob> EnqueueAsync(Job job, HttpContext http)
    {
        await RequireSupportAsync(job, http);
        Caller caller = Caller.Of(http);
        Command command = ToCommand(job, Query.BatchKey(job.Batch).ToBytes(), caller, legacy.BucketOf(caller));
        (EnqueuedJob? enqueued, Problem? problem) = ToResult(job, (await router.SendAsync([command], http.RequestAborted))[0]);
        return enqueued ?? throw new ProblemException(problem!);
    }

    /// <summary>Enqueues jobs in order, in one log entry. The caller has checked that the voters support them.</summary>
    /// <exception cref="NoQuorumException">They were not all committed in time.</exception>
    public async Task<(EnqueuedJob? Job, Problem? Problem)[]> EnqueueAsync(Job[] jobs, HttpContext http)
    {
        Caller caller = Caller.Of(http);
        uint bucket = legacy.BucketOf(caller);
        var commands = new Command[jobs.Length];
        for (int i = 0; i < jobs.Length; i++)
        {
            ByteString batchKey = i > 0 && jobs[i].Batch == jobs[i - 1].Batch ? jobs[i - 1].BatchKey
                : Query.BatchKey(jobs[i].Batch).ToBytes();
            commands[i] = ToCommand(jobs[i], batchKey, caller, bucket);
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

    private Command ToCommand(Job job, ByteString batchKey, Caller caller, uint bucket)
    {
        job.Id = JobId.Create(time.GetUtcNow()).ToBytes();
        job.BatchKey = batchKey;
        job.Client = bucket;
        job.ClientName = caller.Name;
        job.IsGlobalPriority = caller.HasGlobalPriority && job.Priority > 0;
        job.ClientJobsMax = (uint)options.ClientQuota;

        // A key of the client's own choice identifies the job instead of its path.
        if (job.SourceKey != 0 && job.Key.IsEmpty)
        {
            job.Path = job.Path.Length > 0 ? job.Path : job.Name;
            job.Key = Query.ParseKey(FileKey.Of(job), "enqueue").ToBytes();
            return LogProtocol.ToEnqueue(job);
        }

        (job.SourceKey, job.Path, job.LegacyKey) = (0, "", "");
        Command command = LogProtocol.ToEnqueue(job);
        command.IsConfined = caller.IsConfined;
        return command;
    }
}
