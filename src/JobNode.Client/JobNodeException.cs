using JobNode.Client.Api;

namespace JobNode.Client;

/// <summary>A call has failed, and retrying did not or cannot help. The message says what to do.</summary>
public sealed class JobNodeException : Exception
{
    internal const string Unreachable = "unreachable";
    internal const string UnexpectedResponse = "unexpected-response";
    internal const string NodeOutdated = "node-outdated";
    internal const string BatchIncomplete = "batch-incomplete";
    internal const string InputUnreadable = "input-unreadable";

    /// <summary>Creates an exception, for example to test code that handles one.</summary>
    /// <param name="kind">See <see cref="Kind"/>.</param>
    /// <param name="message">What is wrong, and what to do.</param>
    /// <param name="innerException">The cause, if there is one.</param>
    public JobNodeException(string kind, string message, Exception? innerException = null)
        : base(message, innerException)
    {
        Kind = kind;
    }

    /// <summary>
    /// The stable name of the problem. If a node rejected the request, it is the end of the problem's type, such as
    /// <c>job-unknown</c> or <c>iterations-invalid</c>. The library adds <c>unreachable</c>, <c>unexpected-response</c>,
    /// <c>batch-incomplete</c> and <c>input-unreadable</c>.
    /// </summary>
    public string Kind { get; }

    /// <summary>The HTTP status of the response, which may be a proxy's; null if there was none.</summary>
    public int? Status { get; init; }

    /// <summary>
    /// Set if an enqueue has failed. Repeat the call with this <see cref="EnqueueOptions.IdempotencyKey"/> to create only the
    /// jobs that are missing.
    /// </summary>
    public string? IdempotencyKey { get; init; }

    /// <summary>The node's response, if it rejected the request.</summary>
    internal ProblemView? Problem { get; init; }

    /// <summary>The address that the request was sent to, as users write it.</summary>
    internal string? Node { get; init; }

    /// <summary>The delay that the response asked for.</summary>
    internal TimeSpan? RetryAfter { get; init; }

    /// <summary>Why there was no answer at all, such as "Connection refused"; null if something did answer.</summary>
    internal string? Silence { get; init; }

    /// <summary>Whether the same request may succeed later, or on another node. 501 means that a voter is too old.</summary>
    internal bool IsTransient => Kind == Unreachable || Status is 429 or (>= 500 and not 501);

    /// <summary>Whether a proxy or load balancer has answered in place of a node, and may reach one next time.</summary>
    internal bool IsGatewayError => Problem is null && Status is 408 or 429 or (>= 500 and not 501);

    /// <summary>Whether the node does not know the route or one of the parameters.</summary>
    internal bool IsUnsupported => Kind is "parameter-invalid" or "method-not-allowed" or "path-unknown";

    /// <summary>Whether the request cannot have reached a node.</summary>
    internal bool WasNotSent => InnerException is HttpRequestException
    {
        HttpRequestError: HttpRequestError.NameResolutionError or HttpRequestError.ConnectionError
            or HttpRequestError.SecureConnectionError,
    };

    /// <summary>Whether the connection broke before the response was complete.</summary>
    internal bool WasCutOff => InnerException is HttpRequestException && !WasNotSent;

    /// <summary>Whether the next request should go to another node.</summary>
    internal bool NeedsFailover => Kind == Unreachable || Status == 503;

    /// <summary>Returns the same failure for another call, or with another message.</summary>
    internal JobNodeException Copy(string? message = null, string? key = null) => new(Kind, message ?? Message, InnerException)
    {
        Status = Status,
        IdempotencyKey = key,
        Problem = Problem,
        Node = Node,
        RetryAfter = RetryAfter,
        Silence = Silence,
    };
}
