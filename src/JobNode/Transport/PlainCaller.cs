using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using JobNode.Forwarding;
using JobNode.Hosting;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Security;

namespace JobNode.Transport;

/// <summary>Connects a voter with the <see cref="PlainPort"/> of another one.</summary>
internal sealed class PlainCaller(
    Certificates certificates, PeerAuthenticator peers, ClusterNetwork network, AddressBook book, VoterLog log, Wires wires)
{
    /// <inheritdoc cref="EntryConnector"/>
    public MessageLine ConnectForEntries(string voter, CancellationToken token) =>
        Connect(book.Find(voter) ?? throw new IOException($"The address of voter {voter} is unknown."), voter, token);

    /// <inheritdoc cref="CommandConnector"/>
    public async Task<MessageLine?> ConnectForCommandsAsync(string leader, CancellationToken token)
    {
        try
        {
            // It may block for a second, which no thread of the pool should do.
            return await OwnThread.RunAsync(() => Connect(leader, PlainPort.Leader, token));
        }
        catch (IOException)
        {
            return null;
        }
    }

    private MessageLine Connect(string address, string receiver, CancellationToken token)
    {
        Uri place = network.UriOf(address);
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        try
        {
            using TimeLimit limit = network.LimitCall(token);
            using CancellationTokenRegistration end = limit.Token.Register(socket.Dispose);
            string joinToken = peers.AuthenticateAsync(place, limit.Token).AsTask().GetAwaiter().GetResult();
            socket.Connect(place.DnsSafeHost, place.Port);
            PlainPort.NoticeLoss(socket);
            Stream connection = new NetworkStream(socket, ownsSocket: true);
            connection.WriteByte(PlainPort.Mark);
            if (certificates.ForCallsToNodes is { } options)
            {
                options.TargetHost = place.DnsSafeHost;
                var secure = new SslStream(connection);
                secure.AuthenticateAsClient(options);
                connection = secure;
            }

            var line = new MessageLine(wires.Plain(place.Port, peers.Watch(place, connection)));
            line.Send(new PlainGreeting { Receiver = receiver, History = log.History, JoinToken = joinToken });
            if (receiver == PlainPort.Leader)
            {
                using CancellationTokenRegistration silence = limit.Token.Register(line.Dispose);
                line.Receive(Outcomes.Parser, bytesMax: 0);
            }

            return line;
        }
        catch (Exception error) when (
            error is SocketException or AuthenticationException or OperationCanceledException || ClusterNetwork.EndsCall(error))
        {
            socket.Dispose();
            throw new IOException($"{place} cannot be reached: {error.Message}", error);
        }
    }
}
