namespace JobNode.Transport;

/// <summary>Lets tests drop and delay the traffic between nodes.</summary>
/// <param name="Http">Wraps each HTTP handler.</param>
/// <param name="Framed">Wraps each framed connection, given its destination port.</param>
internal sealed record NetworkHooks(Func<HttpMessageHandler, HttpMessageHandler> Http, Func<int, Stream, Stream> Framed)
{
    public static NetworkHooks None { get; } = new(handler => handler, (_, stream) => stream);
}
