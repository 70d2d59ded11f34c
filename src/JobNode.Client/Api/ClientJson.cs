using System.Text.Json.Serialization;

namespace JobNode.Client.Api;

/// <summary>The parts of <c>GET /status</c> that a client reads.</summary>
/// <param name="Node">The responding node.</param>
/// <param name="Leader">API address of the leader, or null while there is none.</param>
/// <param name="Queue">Jobs by state.</param>
/// <param name="Nodes">All nodes known to the leader.</param>
/// <param name="EtaSeconds">Estimated seconds until the queue is empty; null if unknown.</param>
/// <param name="Verdict">The node's summary of the cluster's health.</param>
/// <param name="ClusterId">Null until the node has joined a cluster.</param>
internal sealed record StatusResponse(
    NodeStatus Node,
    string? Leader,
    QueueStatus Queue,
    IReadOnlyList<MemberStatus> Nodes,
    double? EtaSeconds,
    VerdictResponse? Verdict,
    string? ClusterId = null);

/// <summary>The parts of a status's verdict that a client reads.</summary>
internal sealed record VerdictResponse(string Health, string Headline, string Detail, IReadOnlyList<string> Findings)
{
    public override string ToString() => string.Join(' ', Findings.Prepend($"{Headline}. {Detail}"));
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(BatchView))]
[JsonSerializable(typeof(CallerView))]
[JsonSerializable(typeof(EnqueuedJob))]
[JsonSerializable(typeof(JobView))]
[JsonSerializable(typeof(List<ClientView>))]
[JsonSerializable(typeof(List<PulledJob>))]
[JsonSerializable(typeof(List<string>))]
[JsonSerializable(typeof(ProblemView))]
[JsonSerializable(typeof(ResultPage))]
[JsonSerializable(typeof(StatusResponse))]
internal sealed partial class ClientJson : JsonSerializerContext;
