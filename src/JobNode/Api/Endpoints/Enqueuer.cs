using System.Runtime.CompilerServices;
using Google.Protobuf;
using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Forwarding;
using JobNode.Hashing;
using JobNode.Hashing.Messages;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;

namespace JobNode.Api.Endpoints;

/// <summary>Submits jobs to the leader once their bodies are hashed.</summary>
internal sealed class Enqueuer(
    CommandRouter router,
    ProtocolGate gate,
    VoterSet voters,
    CheapChains cheapChains,
    CheapChainChecks checks,
    MessageLanes lanes,
    LegacyFields legacy,
    NodeOptions options,
    TimeProvider time)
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
    public async ValueTask<Enqueued> EnqueueAsync(NewJob job, HttpContext http)
    {
        await RequireSupportAsync(job.Settings, http);
        Command[] commands = await ToCommandsAsync([job], http);
        Enqueued enqueued = ToResult(commands[0], (await router.SendAsync(commands, http.RequestAborted))[0], index: 0);
        return enqueued.Problem is { } problem ? throw new ProblemException(problem) : enqueued;
    }

    /// <summary>Enqueues jobs in order, in one log entry.</summary>
    /// <exception cref="NoQuorumException">They were not all committed in time.</exception>
    public async Task<Enqueued[]> EnqueueAsync(Command[] commands, HttpContext http)
    {
        IReadOnlyList<Outcome> outcomes = commands.Length == 0 ? [] : await router.SendAsync(commands, http.RequestAborted);
        var results = new Enqueued[Command.WeightOf(commands)];
        for (int i = 0, next = 0; i < commands.Length; i++)
        {
            for (int index = 0; index < (commands[i].EnqueueFiles?.Count ?? 1); index++)
            {
                results[next++] = ToResult(commands[i], outcomes[i], index);
            }
        }

        return results;
    }

    /// <summary>Files that share their settings also share a command. The caller has checked that the voters support the jobs.
    /// </summary>
    public ValueTask<Command[]> ToCommandsAsync(ReadOnlySpan<NewJob> jobs, HttpContext http)
    {
        Caller caller = Caller.Of(http);
        uint bucket = legacy.BucketOf(caller);
        Span<JobRow> rows = stackalloc JobRow[jobs.Length];
        Job? previous = null;
        for (int i = 0; i < jobs.Length; previous = jobs[i++].Settings)
        {
            Job job = jobs[i].Settings;
            rows[i] = new() { Id = JobId.Create(time.GetUtcNow()).Value, Key = job.Key.ToUInt128(), Digest = jobs[i].Digest };
            if (!ReferenceEquals(job, previous))
            {
                job.BatchKey = job.Batch == previous?.Batch ? previous.BatchKey : StoredKeys.OfBatch(job.Batch).ToBytes();
                job.Client = bucket;
                job.ClientName = job.Run.IsEmpty ? caller.Name : job.ClientName;
                job.IsGlobalPriority = caller.HasGlobalPriority && job.Priority > 0;
                job.ClientJobsMax = (uint)options.ClientQuota;
            }
        }

        cheapChains.TryFinish(jobs, rows);
        FileKey.Assign(jobs, rows, lanes.PlanOf(HashFunction.Sha512));
        var commands = new List<Command>(1);
        for (int first = 0, end = 0; first < jobs.Length; first = end)
        {
            while (end < jobs.Length && ReferenceEquals(jobs[end].Settings, jobs[first].Settings))
            {
                end++;
            }

            if (jobs[first].IsFile)
            {
                commands.AddRange(LogProtocol.ToEnqueues(ToFileJobs(jobs[first..end], rows[first..end]), voters.Protocol));
            }
            else
            {
                commands.Add(ToCommand(jobs[first], rows[first], caller));
            }
        }

        Command[] all = [.. commands];
        return cheapChains.Sample(jobs, rows) is { } sample ? SpotCheckAsync(all, sample) : ValueTask.FromResult(all);
    }

    /// <summary>One wrong result discredits those that were computed with it, so all are left to the scheduler.</summary>
    private async ValueTask<Command[]> SpotCheckAsync(Command[] commands, List<Job> sample)
    {
        if (!await checks.CheckAsync(sample))
        {
            Array.ForEach(commands, RemoveResults);
        }

        return commands;
    }

    private static void RemoveResults(Command command)
    {
        if (command.EnqueueFiles is { } files)
        {
            JobRow[] rows = JobRow.FromBytes(files.Rows.Span).ToArray();
            files.Rows = JobRow.ToBytes(Array.ConvertAll(rows, row => row with { Result = default }));
        }
        else
        {
            command.NewJob!.Result = ByteString.Empty;
        }
    }

    private static Command ToCommand(in NewJob plain, in JobRow row, Caller caller)
    {
        Job job = plain.Settings;
        (job.Name, job.SourceKey, job.Path, job.LegacyKey) = (plain.Name, 0, "", "");
        row.CopyTo(job);
        Command command = LogProtocol.ToEnqueue(job);
        command.IsConfined = caller.IsConfined;
        return command;
    }

    private static FileJobs ToFileJobs(ReadOnlySpan<NewJob> jobs, ReadOnlySpan<JobRow> rows)
    {
        var files = new FileJobs
        {
            Settings = new Job(jobs[0].Settings) { Name = "", Path = "", LegacyKey = "" },
            Rows = JobRow.ToBytes(rows),
        };
        files.Names.Capacity = files.Paths.Capacity = files.LegacyKeys.Capacity = jobs.Length;
        foreach (ref readonly NewJob job in jobs)
        {
            files.Names.Add(job.Name);
            files.Paths.Add(job.Path);
            files.LegacyKeys.Add(job.LegacyKey);
        }

        return files;
    }

    private static Enqueued ToResult(Command command, Outcome outcome, int index) => command.EnqueueFiles is { } files
        ? ToResult(files.Settings, files.RowAt(index), outcome.Files[index])
        : ToResult(command.NewJob!, JobRow.Of(command.NewJob!), outcome);

    private static Enqueued ToResult(Job job, in JobRow row, Outcome outcome) => outcome.Code switch
    {
        Code.KeyReused => new(Problems.IdempotencyKeyReused()),
        Code.TooManyBatches => new(Problems.TooManyBatches()),
        Code.QueueFull when outcome.TooManyClients => new(Problems.TooManyClients()),
        Code.QueueFull => new(Problems.QueueFull()),
        Code.ClientFull => new(Problems.TooManyJobs((int)job.ClientJobsMax, isPerClient: true)),
        Code.RunEnded => new(Problems.RunEnded()),
        var code => new(
            Problem: null,
            new JobId(code == Code.Duplicate ? outcome.Id.ToUInt128() : row.Id),
            IsReplay: code == Code.Duplicate && outcome.Id.ToUInt128() != row.Id,
            job.Hash,
            job.Iterations == 1 ? row.Digest
                : outcome.HasRowResult ? row.Result
                : outcome.Result.IsEmpty ? null
                : Digest512.From(outcome.Result.Span)),
    };
}

/// <summary>The outcome of an enqueue.</summary>
/// <param name="Problem">Why it was refused, or null.</param>
/// <param name="Id">Its job.</param>
/// <param name="IsReplay">Whether the cluster already had that job.</param>
/// <param name="Hash">The job's function.</param>
/// <param name="Result">Null unless it is known.</param>
internal readonly record struct Enqueued(
    Problem? Problem, JobId Id = default, bool IsReplay = false, HashKind Hash = default, Digest512? Result = null);
