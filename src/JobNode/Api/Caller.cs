using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Text;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Settings;

namespace JobNode.Api;

/// <summary>
/// The client that makes a call. All clients get equal shares of the cluster. Each connection has one by its address, as a
/// feature; a call replaces it if it has a token, or another node has passed it on.
/// </summary>
/// <param name="Client">A number derived from the token's name, or from the address if there are no tokens.</param>
/// <param name="Name">The name of its token, or its address, for people.</param>
internal sealed record Caller(int Client, string Name)
{
    /// <summary>Whether its priorities also apply against the jobs of other clients.</summary>
    public bool HasGlobalPriority { get; init; }

    /// <summary>Whether calls for many jobs only change its own.</summary>
    public bool OwnJobsOnly { get; init; }

    /// <summary>Whether another node has received, checked and forwarded the call.</summary>
    public bool IsForwarded { get; init; }

    public static Caller Of(HttpContext http) => http.Features.Get<Caller>() ?? Of(http.Connection.RemoteIpAddress);

    public static Caller Of(IPAddress? address)
    {
        address ??= IPAddress.None;

        // A machine can choose any IPv6 address within its /64 network.
        byte[] bytes = address.MapToIPv6().GetAddressBytes();
        bool isNetwork = address is { IsIPv4MappedToIPv6: false, AddressFamily: AddressFamily.InterNetworkV6 };
        return new(ClientIdOf(Convert.ToHexString(isNetwork ? bytes[..8] : bytes)), PeerAuthFailures.NameOf(address));
    }

    public Caller WithToken(TokenFile.Token token) => this with
    {
        Client = ClientIdOf(token.Name),
        Name = token.LogName,
        HasGlobalPriority = token.HasScope("priority"),
        OwnJobsOnly = !token.HasScope("admin"),
    };

    public ClientName ToClientName() => new() { Client = (uint)Client, Name = Name };

    private static int ClientIdOf(string name) =>
        BinaryPrimitives.ReadUInt16BigEndian(BodyHasher.Hash(Encoding.UTF8.GetBytes(name)).Bytes) % Limits.MaxClients;
}

/// <summary>A scope. It may have to be that of a token, even if callers without one have it.</summary>
internal sealed record RequiredScope(string Name, bool NeedsToken = false);

internal static class ScopeExtensions
{
    /// <summary>Requires a token with this scope (enqueue, pull or admin), or with admin.</summary>
    public static T RequireScope<T>(this T endpoint, string scope, bool needsToken = false)
        where T : IEndpointConventionBuilder => endpoint.WithMetadata(new RequiredScope(scope, needsToken));
}
