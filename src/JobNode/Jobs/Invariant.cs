using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;

namespace JobNode.Jobs;

/// <summary>Assertions that stay enabled in release builds: a node must stop rather than run on with corrupt state.</summary>
internal static class Invariant
{
    /// <exception cref="InvariantException">The condition is false.</exception>
    [StackTraceHidden]
    public static void That(
        [DoesNotReturnIf(false)] bool condition,
        string message,
        [CallerFilePath] string file = "",
        [CallerLineNumber] int line = 0)
    {
        if (!condition)
        {
            Fail(message, file, line);
        }
    }

    [DoesNotReturn]
    private static void Fail(string message, string file, int line) =>
        throw new InvariantException($"{message} ({Path.GetFileName(file)}:{line})");
}

/// <summary>An invariant was violated, which indicates a bug or a hardware fault.</summary>
internal sealed class InvariantException(string message) : Exception(message);
