using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Hashing.Chains;

/// <summary>
/// Consecutive iterations of a chain: from <paramref name="Digest"/> at position <paramref name="Done"/> to position
/// <paramref name="Iterations"/>.
/// </summary>
internal readonly record struct ChainPiece(Digest512 Digest, ulong Done, ulong Iterations, HashKind Hash)
{
    public ulong Left => Iterations - Done;

    /// <summary>Converts the piece to the message that the leader and the runners exchange.</summary>
    public ChainState ToMessage(JobId id) =>
        new() { Id = id.ToBytes(), Digest = Digest.ToBytes(), Done = Done, Iterations = Iterations, Hash = Hash };
}
