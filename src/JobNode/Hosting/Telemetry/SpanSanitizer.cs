using System.Diagnostics;
using JobNode.Settings.Text;
using OpenTelemetry;

namespace JobNode.Hosting.Telemetry;

/// <summary>
/// Removes the tags that would tell a collector about users, and cuts those that a caller chooses, such as the user agent. The
/// exporter queues up to 2,048 spans while its collector is slow, and applies its own limits only when it sends them.
/// </summary>
internal sealed class SpanSanitizer : BaseProcessor<Activity>
{
    public const int MaxTagLength = 1_024;

    /// <summary>A query has the names of jobs, and the path of the folder that they came from.</summary>
    private static readonly string[] _privateTags = ["url.query", "client.address", "network.peer.address", "network.peer.port"];

    public override void OnEnd(Activity data)
    {
        // A path has names of batches, idempotency keys, and whatever was pasted by mistake. Without a route, the tag is removed.
        data.SetTag("url.path", data.GetTagItem("http.route"));
        foreach (string name in _privateTags)
        {
            data.SetTag(name, value: null);
        }

        foreach ((string name, string? value) in data.Tags.Where(tag => tag.Value?.Length > MaxTagLength).ToArray())
        {
            data.SetTag(name, Printable.Truncate(value!, MaxTagLength));
        }
    }
}
