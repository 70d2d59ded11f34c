using System.Text.Json;

namespace JobNode.Chaos.Hosts;

/// <summary>The fields of a GET /status response that the harness uses.</summary>
/// <param name="Role">leader, voter or worker.</param>
/// <param name="State">ready, starting, noQuorum, draining, diskLow, halted or conflict.</param>
/// <param name="Leader">The leader's address, or null.</param>
/// <param name="AppliedIndex">Index of the last log entry applied.</param>
/// <param name="Digest">Hash of the state; null on a worker.</param>
/// <param name="Unfinished">Number of pending and running jobs.</param>
/// <param name="Completed">Number of results waiting to be pulled.</param>
/// <param name="Voters">The voters' cluster addresses.</param>
/// <param name="Storing">Those of the voters that are reachable and keep up with the log.</param>
/// <param name="Alive">Number of nodes that the leader can reach.</param>
/// <param name="Warnings">The node's warnings.</param>
/// <param name="Version">The node's version.</param>
/// <param name="Term">The node's raft term.</param>
/// <param name="IsHealthy">Whether <c>verdict.health</c> is "well".</param>
internal sealed record NodeStatus(
    string Role,
    string State,
    string? Leader,
    long AppliedIndex,
    string? Digest,
    long Unfinished,
    long Completed,
    IReadOnlyList<string> Voters,
    IReadOnlyList<string> Storing,
    int Alive,
    string Warnings,
    string Version,
    long Term,
    bool IsHealthy)
{
    public static NodeStatus Parse(string json)
    {
        using JsonDocument document = JsonDocument.Parse(json);
        JsonElement root = document.RootElement;
        JsonElement node = root.GetProperty("node");
        JsonElement queue = root.GetProperty("queue");
        JsonElement[] nodes = [.. root.GetProperty("nodes").EnumerateArray()];
        return new NodeStatus(
            node.GetProperty("role").GetString()!,
            node.GetProperty("state").GetString()!,
            root.GetProperty("leader").GetString(),
            root.GetProperty("appliedIndex").GetInt64(),
            root.GetProperty("stateDigest").GetString(),
            queue.GetProperty("pending").GetInt64() + queue.GetProperty("running").GetInt64(),
            queue.GetProperty("completed").GetInt64(),
            [.. nodes.Where(member => member.GetProperty("role").GetString() != "worker")
                .Select(member => member.GetProperty("address").GetString()!)],
            [.. nodes.Where(IsStoring).Select(member => member.GetProperty("address").GetString()!)],
            nodes.Count(member => member.GetProperty("alive").GetBoolean()),
            string.Join(' ', node.GetProperty("warnings").EnumerateArray().Select(warning => warning.GetString())),
            node.GetProperty("version").GetString()!,
            root.GetProperty("term").GetInt64(),
            root.GetProperty("verdict").GetProperty("health").GetString() == "well");
    }

    private static bool IsStoring(JsonElement member) => member.GetProperty("alive").GetBoolean()
        && member.TryGetProperty("entriesBehind", out JsonElement behind) && behind.GetRawText() == "0";
}
