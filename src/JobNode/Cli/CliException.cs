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

    /// <summary>Whether the remedy is certain, so that no advice to change a variable may be added.</summary>
    public bool IsComplete { get; init; }
}
