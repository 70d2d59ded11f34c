using System.Net;
using System.Net.Sockets;
using JobNode.Client.Http;
using JobNode.Client.Settings;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;

namespace JobNode.Transport;

/// <summary>
/// Shows that the cluster can call a newcomer, before it is enrolled. While <c>jobnode join</c> runs, it answers each connection
/// to its cluster port with its public key, which is new and so identifies it.
/// </summary>
internal static class Callback
{
    private static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(5);

    /// <summary>Answers until it is cancelled.</summary>
    /// <exception cref="SocketException">The port cannot be bound. This is thrown at once.</exception>
    public static Task AnswerAsync(HostPort listen, byte[] publicKey, CancellationToken token)
    {
        IPAddress any = Socket.OSSupportsIPv6 ? IPAddress.IPv6Any : IPAddress.Any;
        IPAddress address = listen.IsWildcard ? any : Dns.GetHostAddresses(listen.Host).MinBy(found => found.AddressFamily)!;
        Socket listener = SocketTransportOptions.CreateDefaultBoundListenSocket(new IPEndPoint(address, listen.Port));
        listener.Listen();
        return AcceptAsync();

        async Task AcceptAsync()
        {
            using (listener)
            {
                while (true)
                {
                    using Socket caller = await listener.AcceptAsync(token);
                    Task sending = caller.SendAsync(publicKey, token).AsTask();
                    await sending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                }
            }
        }
    }

    /// <returns>Why the newcomer was not reached, as a clause; null if it was.</returns>
    public static async Task<string?> FindProblemAsync(HostPort address, byte[] publicKey, TimeProvider time)
    {
        const string OtherProgram = "another program or machine answers there";
        using var timeout = new CancellationTokenSource(CallTimeout, time);
        try
        {
            await using Stream stream =
                await Dialer.ConnectAsync(new DnsEndPoint(address.Host, address.Port), time, timeout.Token);
            byte[] answer = new byte[publicKey.Length];
            await stream.ReadExactlyAsync(answer, timeout.Token);
            return answer.AsSpan().SequenceEqual(publicKey) ? null : OtherProgram;
        }
        catch (SocketException error)
        {
            return error.Message.ToLowerInvariant();
        }
        catch (IOException)
        {
            return OtherProgram;
        }
        catch (OperationCanceledException)
        {
            return "the newcomer does not answer there";
        }
    }
}
