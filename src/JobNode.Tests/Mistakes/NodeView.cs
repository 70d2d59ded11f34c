using System.Text.Json.Nodes;

namespace JobNode.Tests.Mistakes;

internal enum NodeState
{
    Ready,
    NotReady,
    Exited,

    /// <summary>It runs, but does not answer.</summary>
    Silent,
}

/// <summary>What a node says at one moment. The reason is that of /readyz, or the output of a node that has exited.</summary>
internal sealed record NodeView(Node Node, NodeState State, string Reason)
{
    public int ExitCode { get; init; }

    public JsonNode? Status { get; init; }

    public string Id => $"{Status?["node"]?["id"]}";

    public string AppliedIndex => $"{Status?["appliedIndex"]}";

    public string Headline => $"{Status?["verdict"]?["headline"]}";

    public string Condition => $"{Status?["node"]?["condition"]}";

    public bool IsDown => $"{Status?["verdict"]?["health"]}" == "down";

    /// <summary>Whether it tells the operator to make a new cluster of its own data.</summary>
    public bool OffersRecovery => Reason.Contains($"--yes' on {Node.Address}") || Reason.Contains($"recover' on {Node.Address}");

    /// <summary>All that it tells the operator.</summary>
    public string Advice => $"{Reason} {string.Join(' ', Status?["verdict"]?["findings"]?.AsArray() ?? [])}";

    public bool IsVoter => HasVote(Status?["node"]);

    public IEnumerable<string> VoterIds => (Status?["nodes"]?.AsArray() ?? []).Where(HasVote).Select(node => $"{node!["id"]}");

    public override string ToString() => State == NodeState.Exited
        ? $"{Node}: exit code {ExitCode}: {Reason.Split('\n')[^1]}"
        : $"{Node}: {State} ({Condition}), {Status?["node"]?["role"]} {Id}, voters [{string.Join(' ', VoterIds)}], "
            + $"\"{Headline}\" {Reason}";

    private static bool HasVote(JsonNode? node) => $"{node?["role"]}" is "leader" or "voter";
}
