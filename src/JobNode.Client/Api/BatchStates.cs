namespace JobNode.Client.Api;

/// <summary>The states of a batch in the API, as strings like those of a job. The first that applies wins.</summary>
internal static class BatchStates
{
    /// <summary>A sender has stopped before it had sent all of its jobs.</summary>
    public const string Incomplete = "incomplete";

    /// <summary>An unfinished job is not paused.</summary>
    public const string Running = "running";

    /// <summary>It has unfinished jobs, and all of them are paused.</summary>
    public const string Paused = "paused";

    /// <summary>No job is unfinished, but more are coming.</summary>
    public const string Sending = "sending";

    /// <summary>The last job to end was cancelled.</summary>
    public const string Cancelled = "cancelled";
    public const string Done = "done";
}
