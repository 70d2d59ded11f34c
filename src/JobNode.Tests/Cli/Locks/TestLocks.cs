using JobNode.Hashing.Chains;
using JobNode.Hashing.Diagnostics;
using JobNode.Tests.Hashing;

namespace JobNode.Tests.Cli.Locks;

/// <summary>Time locks that take almost no work to finish or to open.</summary>
internal static class TestLocks
{
    /// <summary>The progress of a lock for so many seconds, with one iteration left, as version 0.34 saved it.</summary>
    public static string NearlyFinishedProgress(ulong seconds = 1)
    {
        var builder = new LockBuilder([BurnIn.SeedOf(1, TimeLock.ChainFunction)], seconds * 20_000_000, copies: 1);
        builder.Pieces[0] = builder.Pieces[0] with { Done = builder.Iterations - 1 };
        return $"{builder}";
    }

    /// <summary>Reads the state of a local lock, which follows the two lines of its tie.</summary>
    public static LockBuilder ReadProgress(string path) => LockBuilder.Parse(File.ReadAllText(path).Split('\n', 3)[2])!;

    /// <summary>Creates a lock with one chain of three iterations.</summary>
    public static TimeLock CreateShortLock(ReadOnlySpan<byte> secret) =>
        TimeLock.Create(secret, [default], [Vectors.Compute(TimeLock.CreatePiece(default, 0, 3))], iterations: 3);
}
