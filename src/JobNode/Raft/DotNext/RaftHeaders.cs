namespace JobNode.Raft.DotNext;

/// <summary>The headers of DotNext's HTTP messages, and the message types that we treat specially. Neither is public.</summary>
internal static class RaftHeaders
{
    public const string Type = "X-Raft-Message-Type";
    public const string Term = "X-Raft-Term";

    public const string PreVote = "PreVote";
    public const string RequestVote = "RequestVote";
    public const string InstallSnapshot = "InstallSnapshot";

    /// <summary>Asks the leader to resign.</summary>
    public const string Resign = "Resign";
}
