namespace JobNode.Protocol;

internal sealed partial class GreetReply
{
    /// <summary>
    /// The leader that a compute-only node has named; otherwise null. The receiver moves it here from <see cref="Leader"/>, so
    /// that no code believes it by mistake. It is never sent.
    /// </summary>
    public string? LeaderHint { get; init; }

    /// <summary>Where to look for the leader; empty if unknown. Greet that address before believing it.</summary>
    public string LeaderOrHint => LeaderHint ?? Leader;
}
