using JobNode.Client.Api;
using JobNode.Client.Http;

namespace JobNode.Client;

/// <summary>Where a job is in its life.</summary>
public enum JobStatus
{
    /// <summary>The job waits for a lane, or is paused.</summary>
    Pending,

    /// <summary>A node is computing the job.</summary>
    Running,

    /// <summary>The job has its result, which no consumer has taken yet.</summary>
    Completed,

    /// <summary>A consumer has taken the result, which stays readable until the cluster's retention ends.</summary>
    Pulled,

    /// <summary>The job was cancelled, and has no result.</summary>
    Cancelled,
}

/// <summary>A job, as it was when it was read.</summary>
public sealed record Job
{
    /// <summary>The job's UUID.</summary>
    public required string Id { get; init; }

    /// <summary>Where the job is in its life.</summary>
    public required JobStatus State { get; init; }

    /// <summary>The last digest in lowercase hex; null until the job is completed, and if it was cancelled.</summary>
    public string? Result { get; init; }

    /// <summary>How many times the function is applied.</summary>
    public ulong Iterations { get; init; }

    /// <summary>The function.</summary>
    public HashAlgorithmKind Hash { get; init; }

    /// <summary>The job's name, if it has one.</summary>
    public string? Name { get; init; }

    /// <summary>The job's batch, if it has one.</summary>
    public string? Batch { get; init; }

    /// <summary>From 0 to 1.</summary>
    public double Progress { get; init; }

    /// <summary>
    /// The estimated time until the job finishes; null if that is unknown, or if the job is paused or finished.
    /// </summary>
    public TimeSpan? TimeLeft { get; init; }

    /// <summary>Whether the job is paused.</summary>
    public bool IsPaused { get; init; }

    internal static Job Parse(string json) => Of(Responses.Parse(json, ClientJson.Default.JobView));

    private static Job Of(JobView view) => new()
    {
        Id = view.Id,
        State = Fields.ToEnum<JobStatus>(view.State),
        Result = view.Result,
        Iterations = view.Iterations,
        Hash = Fields.ToEnum<HashAlgorithmKind>(view.Hash),
        Name = view.Name,
        Batch = view.Batch,
        Progress = view.Progress,
        TimeLeft = Fields.ToDuration(view.EtaSeconds),
        IsPaused = view.Paused,
    };
}
