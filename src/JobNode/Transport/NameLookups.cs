using System.Net;
using System.Net.Sockets;
using JobNode.Client.Settings;

namespace JobNode.Transport;

/// <summary>
/// Tells a node that is down from a host name that does not resolve. A failed call does not show that reliably, because it times
/// out sooner than a lookup does. So the lookups run in the background, and each question gets the result of the last one.
/// </summary>
internal sealed class NameLookups(Func<string, Task<IPAddress[]>> resolve, TimeProvider time)
{
    public const int MaxNames = 1024;

    public static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(5);

    /// <summary>RFC 1035.</summary>
    private const int MaxNameLength = 253;

    /// <summary>Guards <see cref="_lookups"/>.</summary>
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Lookup> _lookups = [];

    /// <summary>Says that an address's name does not resolve, as a clause with the remedy; null unless that is known.</summary>
    public string? FindProblem(string address)
    {
        string host = OwnAddresses.HostOf(address);
        return Find(host)?.Error is { } error
            ? $"the name {host} does not resolve ({error}). Check its spelling, and its entry in DNS or /etc/hosts."
            : null;
    }

    /// <summary>Returns an address, and the same with each IP address that its name is known to have.</summary>
    public IEnumerable<string> Expand(string address)
    {
        if (!HostPort.TryParse(address, HostPort.DefaultClusterPort, out HostPort parsed, out _))
        {
            return [address];
        }

        return (Find(parsed.Host)?.Addresses ?? []).Select(ip => $"{parsed with { Host = $"{ip}" }}").Prepend(address);
    }

    private Resolution? Find(string host)
    {
        if (host.Length is 0 or > MaxNameLength || IPAddress.IsValid(host))
        {
            return null;
        }

        using Lock.Scope scope = _lock.EnterScope();
        Lookup? lookup = _lookups.GetValueOrDefault(host);
        if (lookup is null && _lookups.Count == MaxNames)
        {
            _lookups.Remove(_lookups.MinBy(oldest => oldest.Value.StartedAt).Key);
        }

        if (lookup is null || (lookup.Running.IsCompleted && time.GetElapsedTime(lookup.StartedAt) >= MaxAge))
        {
            lookup = new Lookup(ResolveAsync(host), time.GetTimestamp(), lookup?.Latest);
            _lookups[host] = lookup;
        }

        return lookup.Latest;
    }

    private async Task<Resolution> ResolveAsync(string host)
    {
        try
        {
            return new Resolution(await resolve(host), Error: null);
        }
        catch (Exception error) when (error is SocketException or ArgumentException)
        {
            // On Unix, .NET gives EAI_AGAIN the text of EAGAIN, "Resource temporarily unavailable".
            bool isSilent = error is SocketException { SocketErrorCode: SocketError.TryAgain };
            return new Resolution([], isSilent ? "no answer from DNS" : error.Message.TrimEnd('.'));
        }
    }

    private sealed record Resolution(IPAddress[] Addresses, string? Error);

    private sealed record Lookup(Task<Resolution> Running, long StartedAt, Resolution? Previous)
    {
        public Resolution? Latest => Running.IsCompleted ? Running.GetAwaiter().GetResult() : Previous;
    }
}
