namespace JobNode.Api;

/// <summary>The headers that clients and nodes both name, and their values.</summary>
internal static class ApiHeaders
{
    public const string IdempotencyKey = "Idempotency-Key";
    public const string Prefer = "Prefer";
    public const string PreferenceApplied = "Preference-Applied";

    /// <summary>The preference that restricts a request to the caller's jobs, if it has any.</summary>
    public const string OwnJobs = "own-jobs";

    /// <summary>Begins a pull's key whose first response is final, so that a delayed duplicate consumes nothing.</summary>
    public const string OncePrefix = "once:";
}
