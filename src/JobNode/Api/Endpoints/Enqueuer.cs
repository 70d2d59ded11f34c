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
    CommandRouter router, ProtocolGate gate, CheapChains cheapChains, LegacyFields legacy, NodeOptions options, TimeProvider time)
{
    /// <summary>Reads the fields of a request's query and headers.</summary>
    public async ValueTask<JobFields> ReadFieldsAsync(HttpContext http, Places query)
    {
        var fields = JobFields.Of(http.Request, query, legacy.MayHaveOldKeys);

        // Fails the whole request rather than each job, which is what clients expect.
        await gate.RequireAsync(
            fields.HasRun ? LogProtocol.Runs : fields.SourceKey == 0 ? 0 : LogProtocol.Files, http.RequestAborted);
        return fields;
    }

    /// <summary>Throws unless all voters support the job. Just after a start, it may take seconds until that is known.</summary>
    public Task RequireSupportAsync(Job job, HttpContext http) =>
        gate.RequireAsync(LogProtocol.RequiredBy(job), http.RequestAborted);

    /// <summary>Returns the new job's ID, or that of an earlier job with the same idempotency key.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Enqueued> EnqueueAsync(Job job, HttpContext http)
    {
        await RequireSupportAsync(job, http);
        Caller caller = Caller.Of(http);
        Command command = ToCommand(job, Query.BatchKey(job.Batch).ToBytes(), caller, legacy.BucketOf(caller));
        Enqueued enqueued = ToResult(job, (await router.SendAsync([command], http.RequestAborted))[0]);
        return enqueued.Problem is { } problem ? throw new ProblemException(problem) : enqueued;
    }

    /// <summary>Enqueues jobs in order, in one log entry.</summary>
    /// <exception cref="NoQuorumException">They were not all committed in time.</exception>
    public async Task<Enqueued[]> EnqueueAsync(Command[] commands, HttpContext http) => commands.Length == 0 ? []
        : [.. commands.Zip(await router.SendAsync(commands, http.RequestAborted), ToResult)];

    /// <summary>The caller has checked that the voters support the jobs.</summary>
    public Command[] ToCommands(Job[] jobs, HttpContext http)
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

        return commands;
    }

    private static Enqueued ToResult(Command command, Outcome outcome) =>
        ToResult(command.EnqueueFile ?? command.EnqueueWithHash ?? command.EnqueueWithProof ?? command.Enqueue, outcome);

    private static Enqueued ToResult(Job job, Outcome outcome) => outcome.Code switch
    {
        Code.KeyReused => new(Problems.IdempotencyKeyReused()),
        Code.TooManyBatches => new(Problems.TooManyBatches()),
        Code.QueueFull when outcome.TooManyClients => new(Problems.TooManyClients()),
        Code.QueueFull => new(Problems.QueueFull()),
        Code.ClientFull => new(Problems.TooManyJobs((int)job.ClientJobsMax, isPerClient: true)),
        Code.RunEnded => new(Problems.RunEnded()),
        var code => new(
            Problem: null,
            JobId.From(code == Code.Duplicate ? outcome.Id : job.Id),
            IsReplay: code == Code.Duplicate && outcome.Id != job.Id,
            (job.Iterations == 1 ? job.Digest : outcome.Result) is { IsEmpty: false } result
                ? result.Memory[..Digest512.LengthOf(job.Hash)]
                : default),
    };

    private Command ToCommand(Job job, ByteString batchKey, Caller caller, uint bucket)
    {
        job.Id = JobId.Create(time.GetUtcNow()).ToBytes();
        job.BatchKey = batchKey;
        job.Client = bucket;
        job.ClientName = job.Run.IsEmpty ? caller.Name : job.ClientName;
        job.IsGlobalPriority = caller.HasGlobalPriority && job.Priority > 0;
        job.ClientJobsMax = (uint)options.ClientQuota;
        cheapChains.TryFinish(job);

        // A key of the client's own choice identifies the job instead of its path.
        if (job.SourceKey != 0 && job.Key.IsEmpty)
        {
            job.Path = job.Path.Length > 0 ? job.Path : job.Name;
            job.Key = FileKey.Of(job).ToBytes();
            return LogProtocol.ToEnqueue(job);
        }

        (job.SourceKey, job.Path, job.LegacyKey) = (0, "", "");
        Command command = LogProtocol.ToEnqueue(job);
        command.IsConfined = caller.IsConfined;
        return command;
    }
}

/// <summary>The outcome of an enqueue.</summary>
/// <param name="Problem">Why it was refused, or null.</param>
/// <param name="Id">Its job.</param>
/// <param name="IsReplay">Whether the cluster already had that job.</param>
/// <param name="Result">Empty unless it is known.</param>
internal readonly record struct Enqueued(
    Problem? Problem, JobId Id = default, bool IsReplay = false, ReadOnlyMemory<byte> Result = default);
