using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>
/// A result that no second node has confirmed. One rule settles it, for long and short chains: the reference implementation
/// decides. The result is kept if it matches, and a node whose digest differs is quarantined.
/// </summary>
/// <param name="Subject">Names the job in a sentence.</param>
/// <param name="Piece">The iterations in question.</param>
/// <param name="Result">The digest of the node that computed the job.</param>
/// <param name="Witness">The digest of the node that checked it, or null if none answered.</param>
internal sealed record Dispute(string Subject, ChainPiece Piece, Answer Result, Answer? Witness)
{
    /// <summary>Computes the piece with the scalar reference implementation. A long piece takes seconds.</summary>
    public Digest512 Recompute()
    {
        var function = HashFunction.Of(Piece.Hash);
        Digest512 digest = Piece.Digest;
        Span<ulong> words = stackalloc ulong[HashFunction.StateWords];
        function.ReadWords(digest.Bytes, words);
        function.Advance(words, (long)Piece.Left);
        function.WriteDigest(words, digest.Bytes);
        return digest;
    }

    /// <param name="reference">The digest from <see cref="Recompute"/>.</param>
    public Ruling Settle(Digest512 reference)
    {
        Answer[] answers = Witness is null ? [Result] : [Result, Witness];
        Answer[] wrong = Array.FindAll(answers, answer => answer.Digest != reference);
        if (Array.Find(wrong, answer => answer.IsLocal) is { } own)
        {
            // This machine contradicts itself, so its reference cannot be trusted to convict another.
            wrong = [own];
        }

        string evidence = Array.Find(answers, answer => answer.Digest == reference) is { } right
            ? $"{right.By.Name} and the reference implementation agree on"
            : "the reference implementation computes";
        return new Ruling(
            IsConfirmed: Result.Digest == reference,
            Faulty: Array.ConvertAll(wrong, answer => answer.By),
            Reason: $"Its result for {Subject} was wrong: {evidence} another.");
    }
}

/// <summary>The digest that one node has computed for a piece of a chain.</summary>
/// <param name="By">The node.</param>
/// <param name="Digest">The end of the piece.</param>
/// <param name="IsLocal">Whether that node is the one that runs the reference implementation.</param>
internal sealed record Answer(Member By, Digest512 Digest, bool IsLocal);

/// <summary>The outcome of a <see cref="Dispute"/>.</summary>
/// <param name="IsConfirmed">Whether the result is kept. Otherwise, the job is computed again.</param>
/// <param name="Faulty">The nodes to quarantine.</param>
/// <param name="Reason">The sentence that the status shows for them.</param>
internal sealed record Ruling(bool IsConfirmed, IReadOnlyList<Member> Faulty, string Reason);
