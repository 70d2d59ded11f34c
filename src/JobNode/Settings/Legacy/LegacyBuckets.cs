// Needed for data of versions up to 0.11 until it is migrated.
using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Text;
using JobNode.Hashing;
using JobNode.Jobs.Legacy;

namespace JobNode.Settings.Legacy;

/// <summary>Hashes a caller into one of the <see cref="ClientBuckets"/>.</summary>
internal static class LegacyBuckets
{
    public static int Of(IPAddress address)
    {
        byte[] bytes = address.MapToIPv6().GetAddressBytes();
        bool isNetwork = address is { IsIPv4MappedToIPv6: false, AddressFamily: AddressFamily.InterNetworkV6 };
        return Of(Convert.ToHexString(isNetwork ? bytes[..8] : bytes));
    }

    public static int Of(TokenFile.Token token) => Of(token.Label.Length > 0 ? token.Label : token.Secret);

    private static int Of(string text) =>
        BinaryPrimitives.ReadUInt16BigEndian(HashFunction.Sha512.Hash(Encoding.UTF8.GetBytes(text)).Bytes) % ClientBuckets.Count;
}
