using JobNode.Api;

namespace JobNode.Cli;

/// <summary>Exit codes, shared by all commands.</summary>
internal static class ExitCode
{
    public const int Failed = 1;
    public const int Usage = 2;
    public const int Unreachable = 3;
    public const int NoLeader = 4;

    /// <summary>The shell convention for SIGINT: 128 + 2.</summary>
    public const int Interrupted = 130;
}

/// <summary>Terminates a command with an error message and an exit code.</summary>
internal sealed class CliException(int code, string message) : Exception(message)
{
    public CliException(string message)
        : this(ExitCode.Failed, message)
    {
    }

    public int Code => code;

    /// <summary>The node's response, if it rejected a request.</summary>
    public ProblemView? Problem { get; init; }

    /// <summary>The HTTP status of a rejection, which may be a proxy's.</summary>
    public int? Status { get; init; }

    /// <summary>Whether a limit is reached that a consumer can lift by pulling results.</summary>
    public bool NeedsRoom => Problem?.Type == "/problems/too-many-jobs";

    /// <summary>The node that a failed request was sent to, in <c>--node</c> syntax.</summary>
    public string? Node { get; init; }

    /// <summary>The delay that the response asked for.</summary>
    public TimeSpan? RetryAfter { get; init; }

    /// <summary>Whether the same request may succeed later, or on another node.</summary>
    public bool IsTransient => Code is ExitCode.Unreachable or ExitCode.NoLeader || RetryAfter is not null;
}
