using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;

namespace JobNode.Jobs;

/// <summary>An assertion that is also checked in release builds, because wrong replicated state must stop the process.</summary>
internal static class Invariant
{
    /// <exception cref="InvariantException">The belief does not hold.</exception>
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

/// <summary>An invariant does not hold, because of a bug or a broken machine.</summary>
internal sealed class InvariantException(string message) : Exception(message);
