using System.Runtime.CompilerServices;
using JobNode.Api.Parsing;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;

namespace JobNode.Api.Endpoints;

/// <summary>Submits jobs to the leader once their bodies are hashed.</summary>
internal sealed class Enqueuer(CommandRouter router, ProtocolGate gate, NodeOptions options, TimeProvider time)
{
    /// <summary>Throws unless all voters support the job. Just after a start, it may take seconds until that is known.</summary>
    public Task RequireSupportAsync(Job job, HttpContext http) =>
        job.Hash != HashKind.Sha512 ? gate.RequireAsync(LogProtocol.HashFunctions, http.RequestAborted)
        : job.HasProof ? gate.RequireAsync(LogProtocol.LeasesAndProofs, http.RequestAborted)
        : Task.CompletedTask;

    /// <summary>Returns the new job's ID, or that of an earlier job with the same idempotency key.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<(string Id, bool IsDuplicate)> EnqueueAsync(Job job, HttpContext http)
    {
        var id = JobId.Create(time.GetUtcNow());
        job.Id = id.ToBytes();
        job.BatchKey = Query.BatchKey(job.Batch).ToBytes();
        await RequireSupportAsync(job, http);
        Caller caller = Caller.Of(http);
        job.Client = (uint)caller.Bucket;
        job.ClientName = caller.Name;
        job.Overtakes = caller.HasGlobalPriority && job.Priority > 0;
        job.ClientJobsMax = (uint)(options.MaxClientJobs ?? Math.Max(1, options.MaxJobs / 2));
        Command command = job.Hash != HashKind.Sha512 ? new() { EnqueueWithHash = job }
            : job.HasProof ? new() { EnqueueWithProof = job }
            : new() { Enqueue = job };
        Outcome outcome = await router.SendAsync(command, http.RequestAborted);
        return outcome.Code switch
        {
            Code.KeyReused => throw new ProblemException(Problems.IdempotencyKeyReused()),
            Code.TooManyBatches => throw new ProblemException(Problems.TooManyBatches()),
            Code.QueueFull when outcome.TooManyClients => throw new ProblemException(Problems.TooManyClients()),
            Code.QueueFull => throw new ProblemException(Problems.QueueFull()),
            Code.ClientFull => throw new ProblemException(Problems.TooManyJobs((int)job.ClientJobsMax, isPerClient: true)),
            Code.Duplicate when outcome.Id != job.Id => (JobId.From(outcome.Id).ToString(), true),
            _ => (id.ToString(), false),
        };
    }
}
