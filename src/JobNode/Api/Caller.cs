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
/// The client behind a request, and the unit of fair sharing. It is a connection feature derived from the remote address; a
/// request overrides it if it carries a token or was forwarded.
/// </summary>
/// <param name="Client">Hash bucket of the token name, or of the address if there is no token. Clients may collide.</param>
/// <param name="Name">The token name or address, for display.</param>
internal sealed record Caller(int Client, string Name)
{
    /// <summary>Whether the caller's priorities also rank against other clients' jobs.</summary>
    public bool HasGlobalPriority { get; init; }

    /// <summary>Whether bulk changes are restricted to the caller's own jobs.</summary>
    public bool OwnJobsOnly { get; init; }

    /// <summary>Whether another node authorized and forwarded the request.</summary>
    public bool IsForwarded { get; init; }

    public static Caller Of(HttpContext http) => http.Features.Get<Caller>() ?? Of(http.Connection.RemoteIpAddress);

    public static Caller Of(IPAddress? address)
    {
        address ??= IPAddress.None;

        // A host can pick any IPv6 address in its /64, so the prefix identifies the client.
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

/// <summary>Endpoint metadata. With <c>NeedsToken</c>, a scope granted to anonymous callers does not suffice.</summary>
internal sealed record RequiredScope(string Name, bool NeedsToken = false);

internal static class ScopeExtensions
{
    /// <summary>Requires this scope (enqueue, pull or admin). The admin scope implies all others.</summary>
    public static T RequireScope<T>(this T endpoint, string scope, bool needsToken = false)
        where T : IEndpointConventionBuilder => endpoint.WithMetadata(new RequiredScope(scope, needsToken));
}
