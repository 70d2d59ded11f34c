using System.Net;
using JobNode.Settings;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Options;

namespace JobNode.Api.Limiting;

/// <summary>
/// Limits how much of an upload Kestrel receives before it is read, because a waiting request holds that much. It is the API
/// port's own transport: the cluster port keeps Kestrel's 1 MiB, with which snapshots travel a tenth faster.
/// </summary>
internal sealed class ReadAhead(NodeOptions options, IOptionsFactory<SocketTransportOptions> defaults, ILoggerFactory loggers)
    : IConnectionListenerFactory, IConnectionListenerFactorySelector
{
    public bool CanBind(EndPoint endpoint) => endpoint is IPEndPoint address && address.Port == options.Listen.Port;

    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        SocketTransportOptions sockets = defaults.Create(Options.DefaultName);
        sockets.MaxReadBufferSize = MemoryShares.Of(options).ReadAhead;
        return new SocketTransportFactory(Options.Create(sockets), loggers).BindAsync(endpoint, cancellationToken);
    }
}
