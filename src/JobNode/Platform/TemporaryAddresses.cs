using System.Net;
using JobNode.Client.Platform;

namespace JobNode.Platform;

/// <summary>The IPv6 addresses that a machine makes up for its outgoing connections, and replaces daily (RFC 8981).</summary>
internal static class TemporaryAddresses
{
    /// <summary>Each line has an address, its interface, prefix length, scope and flags, all in hex.</summary>
    private const string Table = "/proc/net/if_inet6";

    /// <summary>IFA_F_TEMPORARY.</summary>
    private const int TemporaryFlag = 1;

    /// <summary>Only Linux tells them from the others.</summary>
    public static IPAddress[] List() => OperatingSystem.IsLinux() ? Parse(UserFiles.ReadPublic(Table).Split('\n')) : [];

    internal static IPAddress[] Parse(IEnumerable<string> lines) =>
    [
        .. lines.Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries))
            .Where(fields => fields.Length > 4 && (Convert.ToInt32(fields[4], 16) & TemporaryFlag) != 0)
            .Select(fields => new IPAddress(Convert.FromHexString(fields[0]))),
    ];
}
