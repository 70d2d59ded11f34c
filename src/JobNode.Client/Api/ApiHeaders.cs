namespace JobNode.Client.Api;

/// <summary>The headers that clients and nodes both name, and their values.</summary>
internal static class ApiHeaders
{
    public const string IdempotencyKey = "Idempotency-Key";

    /// <summary>On every API response: the API address of the node that sent it.</summary>
    public const string Node = "Jobnode-Node";

    /// <summary>On the response of <c>/livez</c>: the ID of the node's cluster, once it has one.</summary>
    public const string Cluster = "Jobnode-Cluster";

    /// <summary>This and its answer are those of RFC 7240.</summary>
    public const string Prefer = "Prefer";
    public const string PreferenceApplied = "Preference-Applied";

    /// <summary>The preference that restricts a request to the caller's jobs, if it has any.</summary>
    public const string OwnJobs = "own-jobs";

    /// <summary>The preference of a nack that lets a result's first retry go ahead of the backlog.</summary>
    public const string FirstRetryAhead = "first-retry-ahead";

    /// <summary>The preference that keeps a run of one file from counting as DIR/*, which matches other entries too.</summary>
    /// <remarks>It is not a header of its own, because an older node would not forward that to the leader.</remarks>
    public const string OthersInDirectory = "others-in-directory";

    /// <summary>The same for DIR/*.EXTENSION. It implies <see cref="OthersInDirectory"/>.</summary>
    public const string OthersWithExtension = "others-with-extension";

    /// <summary>The preference whose value is the key of secret jobs. Nodes of every version forward it to the leader.</summary>
    public const string SecretKey = "secret-key";
}
