using Google.Protobuf;
using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Forwarding;
using JobNode.Hashing;
using JobNode.Hashing.Messages;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Api.Enqueuing;

/// <summary>Submits jobs to the leader once their bodies are hashed.</summary>
internal sealed class Enqueuer(
    CommandRouter router,
    ProtocolGate gate,
    Backpressure backpressure,
    CheapChains cheapChains,
    CheapChainChecks checks,
    MessageLanes lanes,
    LegacyFields legacy,
    DataDirectory directory,
    EffectiveSettings effective,
    TimeProvider time)
{
    /// <summary>Reads the fields of a request's query and headers.</summary>
    public async ValueTask<JobFields> ReadFieldsAsync(HttpContext http, Places query)
    {
        // A node that knows no cluster yet must refuse the whole request before its body, rather than each job.
        var fields = JobFields.Of(http.Request, query, legacy.MayHaveOldKeys);
        await gate.RequireAsync(LogProtocol.Oldest, http.RequestAborted);
        return fields;
    }

    /// <summary>Returns the new job's ID, or that of an earlier job with the same idempotency key.</summary>
    public async ValueTask<Enqueued> EnqueueAsync(NewJob job, HttpContext http)
    {
        Command[] commands = await ToCommandsAsync([job], http);
        IReadOnlyList<Outcome> outcomes = await router.SendAsync(commands, http);
        Enqueued enqueued = ToResult(commands[0], outcomes[0], index: 0);
        if (enqueued.Problem is { } problem)
        {
            throw new ProblemException(problem);
        }

        return enqueued;
    }

    /// <summary>Enqueues jobs in order, in one log entry.</summary>
    /// <exception cref="NoQuorumException">They were not all committed in time.</exception>
    public async Task<Enqueued[]> EnqueueAsync(Command[] commands, HttpContext http)
    {
        if (commands.Length == 0)
        {
            return [];
        }

        IReadOnlyList<Outcome> outcomes = await router.SendAsync(commands, http);
        var results = new Enqueued[Command.WeightOf(commands)];
        int next = 0;
        for (int i = 0; i < commands.Length; i++)
        {
            int jobCount = commands[i].Weight;
            for (int index = 0; index < jobCount; index++)
            {
                results[next + index] = ToResult(commands[i], outcomes[i], index);
            }

            next += jobCount;
        }

        return results;
    }

    /// <summary>Gives the jobs their IDs and keys, finishes the cheap ones, and returns the commands for them.</summary>
    public ValueTask<Command[]> ToCommandsAsync(ReadOnlySpan<NewJob> jobs, HttpContext http)
    {
        Span<JobRow> rows = stackalloc JobRow[jobs.Length];
        for (int i = 0; i < jobs.Length; i++)
        {
            rows[i] = new JobRow
            {
                Id = JobId.Create(time.GetUtcNow()).Value,
                Key = jobs[i].Key?.Value ?? UInt128.Zero,
                Digest = jobs[i].Digest,
            };
        }

        cheapChains.TryFinish(jobs, rows);
        FileKey.Assign(jobs, rows, lanes.PlanOf(HashFunction.Sha512));
        Command[] commands = ToCommands(jobs, rows, Caller.Of(http));
        if (cheapChains.Sample(jobs, rows) is { } sample)
        {
            return SpotCheckAsync(commands, sample);
        }

        return ValueTask.FromResult(commands);
    }

    /// <summary>Consecutive files with equal settings share a command. Every other job gets its own.</summary>
    private Command[] ToCommands(ReadOnlySpan<NewJob> jobs, ReadOnlySpan<JobRow> rows, Caller caller)
    {
        var commands = new List<Command>(1);
        while (!jobs.IsEmpty)
        {
            Job message = jobs[0].Settings.ToMessage();
            message.IsGlobalPriority = caller.HasGlobalPriority && message.Priority > 0;
            NodeOptions options = effective.Current;
            message.ClientJobsMax = (uint)options.ClientQuota;
            message.JobsMax = options.MaxJobs < Limits.MaxJobs ? (uint)options.MaxJobs : 0;
            message.ComputedBy = rows[0].HasResult ? directory.NodeId : "";

            int count = 1;
            if (jobs[0].IsFile)
            {
                count = CountFilesLikeFirst(jobs);
                commands.Add(LogProtocol.ToEnqueue(ToFileJobs(message, jobs[..count], rows[..count])));
            }
            else
            {
                commands.Add(ToCommand(message, jobs[0], rows[0], caller));
            }

            jobs = jobs[count..];
            rows = rows[count..];
        }

        return [.. commands];
    }

    /// <summary>
    /// Spot-checks a sample of the results that this node has computed. One wrong result discredits the others, so all are then
    /// removed from the commands, and the jobs are scheduled as usual.
    /// </summary>
    private async ValueTask<Command[]> SpotCheckAsync(Command[] commands, List<Job> sample)
    {
        bool mayStoreResults = await checks.CheckAsync(sample);
        if (!mayStoreResults)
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

    private static int CountFilesLikeFirst(ReadOnlySpan<NewJob> jobs)
    {
        int count = 1;
        while (count < jobs.Length && jobs[count].IsFile && jobs[count].Settings == jobs[0].Settings)
        {
            count++;
        }

        return count;
    }

    /// <summary>Completes the message of a job that is not a file.</summary>
    private static Command ToCommand(Job message, in NewJob job, in JobRow row, Caller caller)
    {
        message.Name = job.Name;
        if (job.Key is { OldForms.Length: > 0 } key)
        {
            message.OldKeys.Add(key.OldForms);
        }

        row.CopyTo(message);
        Command command = LogProtocol.ToEnqueue(message);

        // The holder of a key finds its secret jobs again under any name, as after a change of address.
        command.IsConfined = caller.IsConfined && !message.IsSecret;
        return command;
    }

    private static FileJobs ToFileJobs(Job settings, ReadOnlySpan<NewJob> jobs, ReadOnlySpan<JobRow> rows)
    {
        settings.SourceKey = jobs[0].Settings.SourceKey;
        var files = new FileJobs { Settings = settings, Rows = JobRow.ToBytes(rows) };
        files.Names.Capacity = jobs.Length;
        foreach (ref readonly NewJob job in jobs)
        {
            files.Names.Add(job.Name);
        }

        return files;
    }

    private Enqueued ToResult(Command command, Outcome outcome, int index)
    {
        if (command.EnqueueFiles is { } files)
        {
            return ToResult(files.Settings, files.RowAt(index), outcome.Files[index]);
        }

        Job job = command.NewJob!;
        return ToResult(job, JobRow.Of(job), outcome);
    }

    private Enqueued ToResult(Job job, in JobRow row, Outcome outcome)
    {
        if (FindRefusal(job, outcome) is { } problem)
        {
            return new Enqueued(problem);
        }

        // Report a replay only if the existing job has another ID. A duplicate with the row's own ID means that this node sent
        // the command twice, so the job is still new to the client.
        UInt128 id = outcome.Code == Code.Duplicate ? outcome.Id.ToUInt128() : row.Id;
        Digest512? result = FindResult(job, row, outcome);
        string? warning = Explain(outcome.Absence);
        return new Enqueued(Problem: null, new JobId(id), id != row.Id, job.Hash, result, warning, outcome.ContinuedFrom);
    }

    /// <summary>
    /// Returns the warning for a job that its batch does not list, or null. The texts are written verbatim into JSON and an HTTP
    /// header, so they must be ASCII and need no escaping. The default case covers reasons from a newer leader.
    /// </summary>
    private static string? Explain(Absence absence) => absence switch
    {
        // A superseded run gets no warning per job. It may be listed again when it finishes, and if it is not, the response to
        // finishing it says so.
        Absence.None or Absence.RunSuperseded => null,
        Absence.OtherBatch => "the batch does not list this job, because its idempotency key was first used for another batch, "
            + "or for none. To add it, send it with a new key.",
        Absence.OtherClient => "your part of the batch does not list this job, because its idempotency key was first used by "
            + "another client, or from another address. To add it, send it with a new key.",
        Absence.Superseded => "the batch does not list this job, because a later run has superseded it. To add it, send it "
            + "with a new key.",
        Absence.OtherName => "the batch lists this job only under another name, for which its idempotency key was first used. "
            + "To add this one, send it with a new key.",
        Absence.Buried => "the batch does not list this job, because it was cancelled. To add it, send it with a new key.",
        _ => "the batch does not list this job.",
    };

    private Problem? FindRefusal(Job job, Outcome outcome) => outcome.Code switch
    {
        Code.KeyReused when outcome.MixesSecretJobs => Problems.Forbidden(
            $"Batch {job.Batch} cannot hold both secret and other jobs: use another name."),
        Code.KeyReused => Problems.IdempotencyKeyReused(),
        Code.QueueFull when outcome.TooManyClients => Problems.TooManyClients(),
        Code.QueueFull or Code.TooManyBatches => backpressure.Explain(outcome.Shortage) ?? Problems.QueueFull(),
        Code.ClientFull => Problems.TooManyJobs((int)job.ClientJobsMax, isPerClient: true),
        Code.RunEnded => Problems.RunEnded(),
        _ => null,
    };

    private static Digest512? FindResult(Job job, in JobRow row, Outcome outcome)
    {
        if (job.Iterations == 1)
        {
            return row.Digest;
        }

        if (outcome.HasRowResult)
        {
            return row.Result;
        }

        return outcome.Result.IsEmpty ? null : Digest512.From(outcome.Result.Span);
    }
}

/// <summary>The outcome of an enqueue.</summary>
/// <param name="Problem">Why the job was refused, or null.</param>
/// <param name="Id">The job's ID.</param>
/// <param name="IsReplay">Whether the cluster already had that job.</param>
/// <param name="Hash">The job's function.</param>
/// <param name="Result">The job's result, or null if it is not known yet.</param>
/// <param name="Warning">Why the batch does not list the job, or null if it does.</param>
/// <param name="ContinuedFrom">The iterations that the job has taken over from a cancelled one, or 0.</param>
internal readonly record struct Enqueued(
    Problem? Problem,
    JobId Id = default,
    bool IsReplay = false,
    HashKind Hash = default,
    Digest512? Result = null,
    string? Warning = null,
    ulong ContinuedFrom = 0);
