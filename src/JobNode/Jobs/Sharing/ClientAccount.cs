using System.Net;
using System.Net.Sockets;
using JobNode.Jobs.Delivery;
using JobNode.Protocol;

namespace JobNode.Jobs.Sharing;

/// <summary>The owner of jobs, and the unit of fair shares, quotas and pauses.</summary>
/// <param name="number">Stands for the name in <see cref="JobRecord.ClientNumber"/>.</param>
internal sealed class ClientAccount(int number)
{
    public int Number => number;

    /// <summary>A token name or an address. Empty for jobs from versions that stored none.</summary>
    public string Name { get; set; } = "";

    /// <summary>The number of its jobs in any state.</summary>
    public int Jobs { get; set; }

    /// <summary>The total <see cref="JobRecord.Weight"/> of its pending jobs and unpulled results.</summary>
    public int Outstanding { get; private set; }

    /// <summary>The total <see cref="JobRecord.Weight"/> of its jobs in any state.</summary>
    public int Weight { get; private set; }

    public int Pending { get; private set; }

    public int Paused { get; private set; }

    public ClientResults Results { get; } = new();

    /// <summary>Names an address. A host can pick any IPv6 address in its /64, so the prefix is the client.</summary>
    public static string NameOf(IPAddress address)
    {
        if (address.IsIPv4MappedToIPv6)
        {
            return address.MapToIPv4().ToString();
        }

        if (address.AddressFamily != AddressFamily.InterNetworkV6 || IPAddress.IsLoopback(address))
        {
            return address.ToString();
        }

        var prefix = new IPAddress([.. address.GetAddressBytes()[..8], .. new byte[8]]);
        return $"{prefix}/64";
    }

    /// <summary>Whether a name is one that <see cref="NameOf"/> gives, rather than a token's.</summary>
    public static bool IsAddress(string name) =>
        IPAddress.TryParse(name.Split('/')[0], out IPAddress? address) && NameOf(address) == name;

    /// <summary>Replaces an IPv6 address with the name of its client, and leaves other names unchanged.</summary>
    public static string Normalize(string name) =>
        name.Contains(':', StringComparison.Ordinal) && IPAddress.TryParse(name, out IPAddress? address) ? NameOf(address) : name;

    /// <summary>Adds a job to the counts (delta = 1) or subtracts it (delta = -1).</summary>
    public void UpdateCounts(in JobRecord job, int delta)
    {
        Weight += delta * job.Weight;
        if (job.State is JobState.Pending or JobState.Completed)
        {
            Outstanding += delta * job.Weight;
        }

        if (job.State == JobState.Pending)
        {
            Pending += delta;
        }

        if (job.IsPaused)
        {
            Paused += delta;
        }
    }
}
