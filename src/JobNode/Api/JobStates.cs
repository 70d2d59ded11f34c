using JobNode.Protocol;

namespace JobNode.Api;

/// <summary>
/// The states of a job in the API. They are strings rather than an enum, so that a client can read a state that is newer than
/// itself.
/// </summary>
internal static class JobStates
{
    /// <summary>As a filter, it means all unfinished jobs.</summary>
    public const string Pending = "pending";

    /// <summary>Such a job is pending in the replicated state: only the leader knows what runs.</summary>
    public const string Running = "running";

    /// <summary>This is only a filter and a label. A paused job is reported as pending, with a flag.</summary>
    public const string Paused = "paused";
    public const string Completed = "completed";
    public const string Pulled = "pulled";
    public const string Cancelled = "cancelled";

    /// <summary>This is only a filter and a label: such a job has left its batch's list, but keeps its state.</summary>
    public const string Superseded = "superseded";

    public static string[] Unfinished => [Pending, Running, Paused];

    public static string[] All => [.. Unfinished, Completed, Pulled, Cancelled, Superseded];

    public static string Of(JobState state) => state switch
    {
        JobState.Pending => Pending,
        JobState.Completed => Completed,
        JobState.Pulled => Pulled,
        JobState.Cancelled => Cancelled,
        _ => throw new ArgumentOutOfRangeException(nameof(state)),
    };
}
