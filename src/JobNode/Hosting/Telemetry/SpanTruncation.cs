using System.Diagnostics;
using JobNode.Settings.Text;
using OpenTelemetry;

namespace JobNode.Hosting.Telemetry;

/// <summary>
/// Cuts the tags that a caller chooses, such as the path and the user agent. The exporter queues up to 2,048 spans while its
/// collector is slow, and applies its own limits only when it sends them.
/// </summary>
internal sealed class SpanTruncation : BaseProcessor<Activity>
{
    public const int MaxTagLength = 1_024;

    public override void OnEnd(Activity data)
    {
        foreach ((string name, string? value) in data.Tags.Where(tag => tag.Value?.Length > MaxTagLength).ToArray())
        {
            data.SetTag(name, Printable.Truncate(value!, MaxTagLength));
        }
    }
}
