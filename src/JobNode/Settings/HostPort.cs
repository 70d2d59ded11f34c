using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text.RegularExpressions;

namespace JobNode.Settings;

/// <summary>
/// A host and port: <c>host:port</c>, <c>1.2.3.4:port</c> or <c>[v6]:port</c>. <see cref="ToString"/> is canonical, so that
/// nodes can compare addresses. Names are not resolved.
/// </summary>
/// <param name="Host">A lower-case name or canonical address, without brackets; <c>*</c> means every interface.</param>
/// <param name="Port">0 to 65535; 0 lets the system choose when listening.</param>
internal readonly partial record struct HostPort(string Host, int Port)
{
    public const int DefaultApiPort = 5000;

    public const int DefaultClusterPort = 5001;

    /// <summary>True for every interface (0.0.0.0, [::] or *), to which nobody can connect.</summary>
    public bool IsWildcard => Host is "*" or "0.0.0.0" or "::";

    /// <summary>True if only this machine can reach it.</summary>
    public bool IsLoopback =>
        Host is "localhost" || (IPAddress.TryParse(Host, out IPAddress? address) && IPAddress.IsLoopback(address));

    /// <summary>Reads an address, also from a URL without a path. Without a default, as when listening, the text must have a
    /// port.</summary>
    public static bool TryParse(string text, int? defaultPort, out HostPort endpoint, out string? hint)
    {
        endpoint = default;
        Match url = UrlRegex().Match(text);
        string authority = url.Groups["place"].Value;
        if (!url.Success || !TrySplit(authority, out string host, out string port, out hint))
        {
            hint = authority.StartsWith(':') && defaultPort is null
                ? $"it has no host, so write *{authority} for every interface, or 127.0.0.1{authority}"
                : null;
            return false;
        }

        int portNumber = defaultPort ?? 0;
        if (hint is not null || (port.Length > 0
            && (!int.TryParse(port, NumberStyles.None, CultureInfo.InvariantCulture, out portNumber) || portNumber > 65535)))
        {
            return false;
        }

        endpoint = new HostPort(host, portNumber);
        hint = port.Length == 0 && defaultPort is null ? $"it has no port, so write {endpoint with { Port = DefaultApiPort }}"
            : url.Groups["path"].Length > 0 ? $"it has a path, so write {endpoint}"
            : url.Groups["scheme"].Length == "https".Length && defaultPort is null
            ? $"HTTPS depends on the certificates, so write {endpoint}"
            : null;
        return hint is null;
    }

    /// <summary>The canonical form: always with a port, and with brackets around an IPv6 address.</summary>
    public override string ToString() => Host.Contains(':') ? $"[{Host}]:{Port}" : $"{Host}:{Port}";

    /// <summary>Returns true with a hint if the text could mean two addresses.</summary>
    private static bool TrySplit(string text, out string host, out string port, out string? hint)
    {
        hint = null;
        int colon = text.LastIndexOf(':');
        (string hostPart, port) = colon < 0 || text.EndsWith(']') ? (text, "") : (text[..colon], text[(colon + 1)..]);
        bool hasBrackets = hostPart.StartsWith('[') && hostPart.EndsWith(']');
        bool isSplit = TryParseV6(hasBrackets ? hostPart[1..^1] : hostPart, out host) && port.All(char.IsAsciiDigit);
        if (!hasBrackets && TryParseV6(text, out string v6Host))
        {
            hint = isSplit ? $"it could mean [{text}]:{DefaultClusterPort} or [{hostPart}]:{port}, so write one of these" : null;
            (host, port) = (v6Host, "");
            return true;
        }

        if (isSplit)
        {
            return !text.EndsWith(':');
        }

        host = hostPart.ToLowerInvariant();
        if (IPAddress.TryParse(host, out IPAddress? v4))
        {
            if (AmbiguousV4Regex().IsMatch(host))
            {
                return false;
            }

            // "0" and "127.1" are addresses, too. IsWildcard and IsLoopback must recognize them.
            host = v4.ToString();
        }

        return HostNameRegex().IsMatch(host) && !text.EndsWith(':');
    }

    private static bool TryParseV6(string text, out string host)
    {
        bool isV6 = IPAddress.TryParse(text, out IPAddress? address) && address.AddressFamily == AddressFamily.InterNetworkV6;
        host = isV6 ? address!.ToString() : "";
        return isV6;
    }

    [GeneratedRegex(
        @"^\s*(?:(?<scheme>https?|tcp)://)?(?<place>[^/\s]+)(?:/(?<path>\S+)?)?\s*$",
        RegexOptions.ExplicitCapture | RegexOptions.IgnoreCase,
        InputParser.RegexTimeoutMs)]
    private static partial Regex UrlRegex();

    // "*" for listening, or a DNS name (RFC 1123). Container networks also use underscores.
    [GeneratedRegex(@"^(?:\*|[a-z0-9._-]{1,253})$", RegexOptions.None, InputParser.RegexTimeoutMs)]
    private static partial Regex HostNameRegex();

    // .NET takes 5000 for 0.0.19.136, and 010 for 8.
    [GeneratedRegex(@"^[1-9]\d*$|\b0\d", RegexOptions.None, InputParser.RegexTimeoutMs)]
    private static partial Regex AmbiguousV4Regex();
}
