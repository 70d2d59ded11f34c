using JobNode.Protocol;

namespace JobNode.Raft.Admission;

/// <summary>The limit that the queue has grown to.</summary>
internal enum EvictionReason
{
    Memory,
    Disk,
    Jobs,
}

/// <summary>A command that evicts history before its retention ends. Whoever commits it tells <see cref="EvictionNotices"/>.
/// </summary>
internal sealed record Eviction(Command Command, EvictionReason Reason)
{
    public static Eviction? Of(Command? command, EvictionReason reason) => command is null ? null : new(command, reason);
}
