using System.Net.Security;
using System.Net.Sockets;
using JobNode.Client.Runtime;
using JobNode.Platform;
using JobNode.Protocol;
using JobNode.Security;

namespace JobNode.Transport;

/// <summary>Opens framed connections to the <see cref="PeerListener"/> of other voters.</summary>
internal sealed class PeerDialer(
    Certificates certificates,
    PeerAuthenticator peers,
    ClusterNetwork network,
    AddressBook addresses,
    ClusterIdentity identity,
    NetworkHooks hooks)
{
    /// <summary>Blocks for up to a second.</summary>
    /// <exception cref="IOException">The voter is unreachable.</exception>
    public FramedConnection Connect(string voter, CancellationToken token)
    {
        Uri uri = network.UriOf(addresses.Find(voter) ?? throw new IOException($"The address of voter {voter} is unknown."));
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        try
        {
            using TimeoutTokenSource timeout = network.CreateCallTimeout(token);
            using CancellationTokenRegistration abort = timeout.Token.Register(socket.Dispose);
            string joinToken = peers.AuthenticateAsync(uri, timeout.Token).AsTask().GetAwaiter().GetResult();
            socket.Connect(uri.DnsSafeHost, uri.Port);
            Tcp.EnableKeepAlive(socket);
            Stream connection = new NetworkStream(socket, ownsSocket: true);
            connection.WriteByte(PeerListener.Preface);
            if (certificates.ClientOptions is { } options)
            {
                options.TargetHost = uri.DnsSafeHost;
                var tls = new SslStream(connection);
                tls.AuthenticateAsClient(options);
                connection = tls;
            }

            var framed = new FramedConnection(hooks.Framed(uri.Port, peers.Watch(uri, connection)));
            framed.Send(new PeerHello { Receiver = voter, ClusterId = identity.Id, JoinToken = joinToken });
            return framed;
        }
        catch (Exception error) when (error is OperationCanceledException || ClusterNetwork.IsTransportError(error))
        {
            socket.Dispose();
            throw new IOException($"{uri} is unreachable: {error.Message}", error);
        }
    }
}
