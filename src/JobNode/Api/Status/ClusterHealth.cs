using System.Text.Json.Serialization;

namespace JobNode.Api.Status;

[JsonConverter(typeof(JsonStringEnumConverter<ClusterHealth>))]
internal enum ClusterHealth
{
    [JsonStringEnumMemberName("well")]
    Well,

    /// <summary>The cluster needs attention, or is not ready yet.</summary>
    [JsonStringEnumMemberName("concern")]
    Concern,

    /// <summary>No job can be accepted or completed.</summary>
    [JsonStringEnumMemberName("down")]
    Down,
}
