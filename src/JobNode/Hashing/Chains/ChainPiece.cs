using System.Globalization;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Hashing.Chains;

/// <summary>
/// Consecutive iterations of a chain: from <paramref name="Digest"/> at position <paramref name="Done"/> to position
/// <paramref name="Iterations"/>.
/// </summary>
internal readonly record struct ChainPiece(Digest512 Digest, ulong Done, ulong Iterations, HashKind Hash)
{
    private const string GpuMark = "gpu";

    public ulong Left => Iterations - Done;

    /// <summary>Whether a GPU has computed some of the progress, which must then be repeated if it comes into doubt.</summary>
    public bool UsedGpu { get; init; }

    /// <summary>The words that save the progress in a file.</summary>
    public string FormatProgress() => UsedGpu ? $"{Done} {Digest} {GpuMark}" : $"{Done} {Digest}";

    /// <summary>Returns this piece with the progress from <see cref="FormatProgress"/>.</summary>
    public ChainPiece WithProgress(ReadOnlySpan<string> words) => this with
    {
        Done = ulong.Parse(words[0], CultureInfo.InvariantCulture),
        Digest = Digest512.From(Convert.FromHexString(words[1])),
        UsedGpu = words is [_, _, GpuMark],
    };

    /// <summary>Converts the piece to the message that the leader and the runners exchange.</summary>
    public ChainState ToMessage(JobId id) =>
        new() { Id = id.ToBytes(), Digest = Digest.ToBytes(), Done = Done, Iterations = Iterations, Hash = Hash };
}
