using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using JobNode.Api.Limiting;
using JobNode.Client.Api;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Api;

/// <summary>An error response (RFC 9457). Endpoints return it like any other result.</summary>
/// <param name="name">The last segment of its <c>type</c>. Clients depend on it, so it never changes.</param>
/// <param name="status">The HTTP status code.</param>
/// <param name="title">A short summary, constant per name.</param>
/// <param name="detail">What is wrong with this request, and what to do.</param>
/// <param name="retryAfterSeconds">The Retry-After value; null to omit the header.</param>
internal sealed class Problem(string name, int status, string title, string detail, int? retryAfterSeconds = null)
    : IResult
{
    // This encoder leaves quotation marks readable, which is safe because the JSON is never embedded in a web page.
    private static readonly ApiJson Json = new(new JsonSerializerOptions
    {
        PropertyNamingPolicy = JsonNamingPolicy.CamelCase,
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    });

    public string Name => name;

    public int Status => status;

    public string Detail => detail;

    /// <summary>Returns a copy whose detail names the offending line of the request body.</summary>
    public Problem AtLine(int line) => new(name, status, title, $"Line {line}: {detail}", retryAfterSeconds);

    public Problem WithSentence(string sentence) => new(name, status, title, $"{detail} {sentence}", retryAfterSeconds);

    /// <summary>Serializes the problem as a single line.</summary>
    public string ToJson(HttpResponse response)
    {
        string node = response.Headers[ClusterHeaders.Node].ToString();
        var view = new ProblemView($"/problems/{name}", title, status, Printable.WithoutInvitations(Printable.Of(detail)), node);
        return JsonSerializer.Serialize(view, Json.ProblemView);
    }

    public async Task ExecuteAsync(HttpContext httpContext)
    {
        RequestMetrics.Rejected.AddOrUpdate(name, 1, (_, count) => count + 1);
        HttpResponse response = httpContext.Response;
        byte[] body = Encoding.UTF8.GetBytes(ToJson(response) + "\n");
        response.StatusCode = status;
        response.ContentType = "application/problem+json";
        response.ContentLength = body.Length;
        response.Headers.RetryAfter = retryAfterSeconds?.ToString();
        await response.Body.WriteAsync(body, httpContext.RequestAborted);
    }
}

/// <summary>All problem types, as listed in docs/http.md. Every detail includes a remedy.</summary>
internal static class Problems
{
    /// <summary>The example that ends a detail about an upload.</summary>
    public const string EnqueueExample =
        "for example: curl -X PUT \"http://HOST:5000/enqueue?iterations=3\" -F \"data=@file\"";

    /// <summary>The example that ends a detail about a pull.</summary>
    public const string PullExample = "for example: curl -X POST \"http://HOST:5000/pullCompleted?top=10\"";

    // Client errors: retrying the same request does not help.

    public static Problem IterationsMissing() => new("iterations-missing", 400, "Iterations missing",
        $"The request has no \"iterations\": specify how many times to hash, {EnqueueExample}.");

    public static Problem IterationsInvalid(string detail) =>
        new("iterations-invalid", 400, "Iterations invalid", detail);

    public static Problem PriorityInvalid(string detail) => new("priority-invalid", 400, "Priority invalid", detail);

    public static Problem NameInvalid(string detail) => new("name-invalid", 400, "Name invalid", detail);

    public static Problem ParameterInvalid(string detail) => new("parameter-invalid", 400, "Parameter invalid", detail);

    public static Problem BodyFieldMissing(string detail) =>
        new("body-field-missing", 400, "Body field missing", detail);

    public static Problem MultipartMalformed(string detail) =>
        new("multipart-malformed", 400, "Multipart body malformed", detail);

    public static Problem BodyTruncated(string detail) => new("body-truncated", 400, "Body truncated", detail);

    public static Problem TopMissing() => new("top-missing", 400, "Top missing",
        $"The query has no \"top\": specify the maximum number of results, {PullExample}.");

    public static Problem TopInvalid(string detail) => new("top-invalid", 400, "Top invalid", detail);

    public static Problem OrderInvalid(string detail) => new("order-invalid", 400, "Order invalid", detail);

    public static Problem JobIdInvalid(string detail) => new("job-id-invalid", 400, "Job ID invalid", detail);

    public static Problem WaitInvalid(string detail) => new("wait-invalid", 400, "Wait invalid", detail);

    public static Problem LeaseInvalid(string detail) => new("lease-invalid", 400, "Lease invalid", detail);

    public static Problem AckInvalid(string detail) => new("ack-invalid", 400, "Acknowledgement invalid", detail);

    public static Problem NackInvalid(string detail) => new("nack-invalid", 400, "Negative acknowledgement invalid", detail);

    public static Problem ProofInvalid(string detail) => new("proof-invalid", 400, "Proof invalid", detail);

    public static Problem HashInvalid(string detail) => new("hash-invalid", 400, "Hash function invalid", detail);

    public static Problem PageInvalid(string detail) => new("page-invalid", 400, "Page parameters invalid", detail);

    public static Problem LeaveInvalid(string detail) => new("leave-invalid", 400, "Leave invalid", detail);

    public static Problem DigestInvalid(string detail) => new("digest-invalid", 400, "Digest invalid", detail);

    public static Problem LineInvalid(string detail) => new("line-invalid", 400, "Line invalid", detail);

    public static Problem IdempotencyKeyInvalid(string detail) =>
        new("idempotency-key-invalid", 400, "Idempotency key invalid", detail);

    public static Problem RequestMalformed(string detail) =>
        new("request-malformed", 400, "Request malformed", detail);

    public static Problem HttpsRequired(string detail) => new("https-required", 400, "HTTPS required", detail);

    public static Problem TokenNeeded(string detail) => new("token-needed", 401, "Token needed", detail);

    public static Problem Forbidden(string detail) => new("forbidden", 403, "Not allowed", detail);

    public static Problem JobUnknown(string id) => new("job-unknown", 404, "Job unknown",
        $"No job has the ID {id}: it never existed in this cluster, or it was pulled or cancelled and has since expired. "
        + "Check the ID.");

    public static Problem ProofUnknown(string id) => new("proof-unknown", 404, "Proof unknown",
        $"Job {id} has no proof: enqueue jobs with proof=true to get one.");

    /// <param name="reason">A sentence that names the batch.</param>
    public static Problem BatchUnknown(string reason) =>
        new("batch-unknown", 404, "Batch unknown", $"{reason} 'jobnode batches' and GET /batches list them all.");

    public static Problem MemberUnknown(string id) => new("member-unknown", 404, "Member unknown",
        $"No node has the ID or address '{Printable.WithoutSecrets(id)}': GET /status lists the nodes.");

    public static Problem PathUnknown() => new("path-unknown", 404, "Path unknown",
        "There is nothing at this path: GET /openapi.json lists the endpoints.");

    public static Problem MethodNotAllowed(string allowed) => new("method-not-allowed", 405, "Method not allowed",
        $"This path does not support that method: use {allowed}.");

    public static Problem AlreadyFinished(string id) => new("already-finished", 409, "Job already finished",
        $"Job {id} is finished, so it can no longer be cancelled: read its result with GET /jobs/{id}, or pull it.");

    public static Problem NotCompleted(string id) => new("not-completed", 409, "Job not completed",
        $"Job {id} has no result to prove: wait for it with GET /jobs/{id}?wait=30s, unless it was cancelled. For the "
        + "iterations so far, add partial=true.");

    public static Problem PartialInvalid(string detail) => new("partial-invalid", 400, "Partial invalid", detail);

    public static Problem RunEnded() => new("run-ended", 409, "Run ended",
        "This run has finished, or the batch has forgotten it, for example because it was closed: begin a new run.");

    public static Problem RunIncomplete(string detail) => new("run-incomplete", 409, "Run incomplete", detail);

    public static Problem JobsOfOthers(string detail) => new("jobs-of-others", 409, "Jobs of other clients", detail);

    public static Problem DryRunExpired() => new("dry-run-expired", 409, "Dry run expired",
        "The leader no longer knows this dry run, because it is over ten minutes old, many newer ones have replaced it, or the "
        + "leader has changed: repeat it.");

    public static Problem BodyTooLarge(long maxBytes) => new("body-too-large", 413, "Body too large",
        $"The body exceeds this node's limit of {maxBytes} bytes: send a smaller one, or raise the limit with --max-body or "
        + "'jobnode config set max-body SIZE'.");

    public static Problem UrlTooLong(int bytes) => new("url-too-long", 414, "URL too long",
        $"The URL has {bytes} bytes, and the limit is {RequestLimits.MaxUrlBytes}: send a job's data in the body, and spread "
        + "many IDs over several requests.");

    public static Problem HeadersTooLarge(int bytes) => new("headers-too-large", 431, "Headers too large",
        $"The headers have {bytes} bytes, and the limit is {RequestLimits.MaxHeaderBytes}: send fewer or shorter ones. In a "
        + "browser, delete this host's cookies.");

    public static Problem EncodingUnknown(string encoding) => new("encoding-unknown", 415, "Encoding unknown",
        $"This node cannot decode the Content-Encoding {encoding}: send the body as gzip, deflate or br, or uncompressed and "
        + "without that header.");

    public static Problem IdempotencyKeyReused() => new("idempotency-key-reused", 422, "Idempotency key reused",
        "This Idempotency-Key was used before with a different body, iterations, priority or proof: send a new key for a new "
        + "job, or repeat the first request exactly to get its ID again.");

    public static Problem MembershipRefused(string detail) =>
        new("membership-refused", 409, "Membership change rejected", detail);

    public static Problem ConfigInvalid(string detail) => new("rule-invalid", 400, "Invalid value", detail);

    public static Problem ConfigUnknown(string detail) => new("rule-unknown", 404, "Not found", detail);

    public static Problem ConfigRefused(string detail) => new("rule-refused", 409, "Change rejected", detail);

    public static Problem InvitationRefused(string detail) => new("invitation-refused", 403, "Not admitted", detail);

    // The cluster cannot serve the request right now. Nothing was changed, unless the outcome is unknown.

    public static Problem TooManyGuesses() => new("too-many-guesses", 429, "Too many attempts",
        "This address has presented too many unknown invitations: wait a minute.",
        retryAfterSeconds: 60);

    public static Problem TooManyJobs(int maxJobs, bool isPerClient)
    {
        string limit = isPerClient
            ? $"You have {maxJobs} unfinished or unpulled jobs, the limit per client (--max-jobs-per-client)"
            : $"The cluster has {maxJobs} unfinished or unpulled jobs, this node's limit (--max-jobs)";
        return new("too-many-jobs", 429, "Too many jobs", $"{limit}: pull results, then send the job again.",
            retryAfterSeconds: 30);
    }

    public static Problem TooManySenders() => new("too-many-senders", 429, "Too many senders",
        $"Too many batches are still being sent or are incomplete: the limit is {Limits.MaxSendersPerClient} per client, and "
        + $"{Limits.MaxSenders} in all. Finish some, or accept them as they are with 'jobnode batches --close NAME'.",
        retryAfterSeconds: 30);

    public static Problem TooManyConnections() => new("too-many-connections", 503, "Too many connections",
        "This node, or your address, has reached its limit of connections or uploads: open fewer at once, or use another node.",
        retryAfterSeconds: 5);

    public static Problem Overloaded() => new("overloaded", 503, "Node overloaded",
        "Other large requests hold the memory that this one needs. Try again, possibly on another node; if that happens often, "
        + "send fewer large requests at a time, or give the node more memory.",
        retryAfterSeconds: 1);

    public static Problem Internal() => new("internal", 500, "Internal error",
        "The node failed to process the request; see its log for the cause. Retry, possibly on another node: with the same "
        + "Idempotency-Key, the request takes effect only once.");

    /// <param name="node">The outdated node and its version.</param>
    public static Problem NodeOutdated(string node) => new("node-outdated", 501, "Node outdated",
        $"A voter may not support this request: {node}. Nothing was changed. Upgrade that voter, or start it if it is down, "
        + "and then try again.");

    public static Problem NotReady(string detail) => new("not-ready", 503, "Node not ready", detail, retryAfterSeconds: 1);

    public static Problem NodeRemoved() => new("node-removed", 503, "Node removed",
        "This node was removed from its cluster, so the request had no effect. Use another node.");

    /// <param name="cause">The reason of the node's condition, if that says more.</param>
    public static Problem NoQuorum(string? cause = null) => new("no-quorum", 503, "No quorum",
        "This node cannot reach a majority of the voters, so nothing was accepted. Try again, possibly on another node"
        + (cause is null ? "; if the problem persists, start the nodes that are down (GET /status lists them)." : $". {cause}"),
        retryAfterSeconds: 2);

    /// <param name="done">What is known to have taken effect, such as "12 jobs were cancelled".</param>
    public static Problem OutcomeUnknown(string? done = null)
    {
        string detail = string.IsNullOrEmpty(done)
            ? "The leader was lost while processing the request, which may or may not take effect: send it again with the same "
                + "Idempotency-Key, so that it takes effect only once."
            : $"The leader was lost after {done}, and more of the request may have taken effect: send it again, with the same "
                + "Idempotency-Key, to finish it.";
        return new("outcome-unknown", 503, "Outcome unknown", detail, retryAfterSeconds: 2);
    }

    public static Problem Stopping() => new("node-stopping", 503, "Node stopping",
        "This node is shutting down and accepts no more requests: use another node.",
        retryAfterSeconds: 1);

    public static Problem QueueFull() => new("queue-full", 507, "Queue full",
        "The queue is at capacity, or its last tenth is reserved for other clients because you hold most of it: pull results, "
        + "then send the job again after ten minutes, when pulled jobs can be evicted.",
        retryAfterSeconds: 30);

    public static Problem TooManyClients() => new("too-many-clients", 507, "Too many clients",
        $"The cluster has reached its limit of {Limits.MaxClients} clients with jobs, and a client counts until its last job has "
        + "expired (--retention): try again later, or share a token name with a client that has jobs.",
        retryAfterSeconds: 30);

    public static Problem TooManyPauses() => new("too-many-pauses", 507, "Too many pauses",
        $"There are too many pauses: the limit is {Limits.MaxPausesPerClient} batches per client, and {Limits.MaxPausesPerKind} "
        + "in all. Resume some with 'jobnode resume --batch NAME', or add state=pending to pause only existing jobs.",
        retryAfterSeconds: 30);

    public static Problem MemoryLow(string node, string explanation) => new("memory-low", 507, "Memory low",
        $"{node} has reached its memory limit (--max-memory), so new jobs are refused. {explanation}",
        retryAfterSeconds: 30);

    /// <param name="failedVoter">The voter that could not write its snapshot, if that is the cause. Clients need no other type
    /// for that, and it usually is a lack of space too.</param>
    public static Problem DiskLow(string? failedVoter)
    {
        string detail = failedVoter is null
            ? "Most voters are short of disk space, so the cluster accepts no new jobs, but results can still be pulled. Free "
                + "some space on the nodes that GET /status warns about, or see "
                + $"{Manual.Link("docs/troubleshooting.md#the-disk-is-full")}."
            : $"{failedVoter} could not write a snapshot, so new jobs are refused until a retry succeeds. Results can still be "
                + "pulled. Repair what GET /status warns about, or stop that voter if it is one of several.";
        return new("disk-low", 507, "Disk space low", detail, retryAfterSeconds: 30);
    }

    /// <summary>Writes a problem for an error status that the framework would send without a body.</summary>
    public static Task WriteForStatusAsync(HttpContext http)
    {
        Problem problem = http.Response.StatusCode switch
        {
            StatusCodes.Status404NotFound => PathUnknown(),
            StatusCodes.Status405MethodNotAllowed => MethodNotAllowed(http.Response.Headers.Allow.ToString()),
            < 500 => RequestMalformed("The request cannot be parsed: GET /openapi.json describes each endpoint."),
            _ => Internal(),
        };
        return problem.ExecuteAsync(http);
    }
}
