using JobNode.Client.Http;

namespace JobNode.Cli.Http;

internal static class Routes
{
    /// <summary>Escapes an ID or a name for the path of a request.</summary>
    /// <exception cref="CliException">No segment can hold the text.</exception>
    public static string Segment(string text) =>
        PathSegment.CanHold(text) ? PathSegment.Of(text) : throw new CliException(PathSegment.DescribeRefusal(text));
}
