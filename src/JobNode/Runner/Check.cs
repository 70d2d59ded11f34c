using JobNode.Hashing.Chains;
using JobNode.Jobs;

namespace JobNode.Runner;

/// <summary>The second computation of a piece of a rechecked chain. It takes a lane as any chain does.</summary>
/// <param name="owner">The chain.</param>
/// <param name="piece">The iterations to repeat.</param>
/// <param name="expected">The digest at which the first computation ended.</param>
/// <param name="time">How long that took.</param>
internal sealed class Check(Chain owner, ChainPiece piece, Digest512 expected, TimeSpan time) : Chain(owner.Id, piece)
{
    public Chain Owner => owner;

    public Digest512 Expected => expected;

    public TimeSpan Time => time;

    /// <summary>Whether its thread has handed it back. Until then, only that thread may read its digest and its count.</summary>
    public bool HasEnded { get; set; }
}
