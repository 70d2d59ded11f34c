using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text.RegularExpressions;

namespace JobNode.Client.Settings;

/// <summary>
/// An endpoint: <c>host:port</c>, <c>1.2.3.4:port</c> or <c>[v6]:port</c>. <see cref="ToString"/> is canonical, so that nodes can
/// compare addresses. Host names are not resolved.
/// </summary>
/// <param name="Host">A lowercase name or canonical IP address, without brackets; <c>*</c> means all interfaces.</param>
/// <param name="Port">0 to 65535. When listening, 0 requests an ephemeral port.</param>
internal readonly partial record struct HostPort(string Host, int Port)
{
    public const int DefaultApiPort = 5000;

    public const int DefaultClusterPort = 5001;

    /// <summary>Whether the host is a wildcard (0.0.0.0, [::] or *), which can be bound but not connected to.</summary>
    public bool IsWildcard => Host is "*" or "0.0.0.0" or "::";

    public bool IsLoopback =>
        Host is "localhost" || (IPAddress.TryParse(Host, out IPAddress? address) && IPAddress.IsLoopback(address));

    /// <summary>
    /// Parses an endpoint or a URL without a path. The port is required if there is no default, as for listen addresses.
    /// </summary>
    public static bool TryParse(string text, int? defaultPort, out HostPort endpoint, out string? hint)
    {
        endpoint = default;
        Match url = UrlRegex().Match(text);
        string authority = url.Groups["authority"].Value;
        if (!url.Success || !TrySplit(authority, out string host, out string port, out hint))
        {
            hint = authority.StartsWith(':') && defaultPort is null
                ? $"it has no host, so write *{authority} for every interface, or 127.0.0.1{authority}"
                : null;
            return false;
        }

        if (hint is not null)
        {
            return false;
        }

        int portNumber = defaultPort ?? 0;
        if (port.Length > 0 && !TryParsePort(port, out portNumber))
        {
            return false;
        }

        endpoint = new HostPort(host, portNumber);
        bool isListenAddress = defaultPort is null;
        if (isListenAddress && port.Length == 0)
        {
            hint = $"it has no port, so write {endpoint with { Port = DefaultApiPort }}";
        }
        else if (url.Groups["path"].Length > 0)
        {
            hint = $"it has a path, so write {endpoint}";
        }
        else if (isListenAddress && url.Groups["scheme"].Length == "https".Length)
        {
            hint = $"HTTPS depends on the certificates, so write {endpoint}";
        }

        return hint is null;
    }

    /// <summary>The canonical form: always with a port, and with brackets around an IPv6 address.</summary>
    public override string ToString() => Host.Contains(':') ? $"[{Host}]:{Port}" : $"{Host}:{Port}";

    private static bool TryParsePort(string text, out int port) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out port) && port <= IPEndPoint.MaxPort;

    /// <summary>Splits the text into host and port. If it is ambiguous, returns true and sets the hint.</summary>
    private static bool TrySplit(string text, out string host, out string port, out string? hint)
    {
        hint = null;
        int colon = text.LastIndexOf(':');
        bool hasPort = colon >= 0 && !text.EndsWith(']');
        string hostPart = hasPort ? text[..colon] : text;
        port = hasPort ? text[(colon + 1)..] : "";
        bool hasBrackets = hostPart.StartsWith('[') && hostPart.EndsWith(']');
        bool isSplit = TryParseV6(hasBrackets ? hostPart[1..^1] : hostPart, out host) && port.All(char.IsAsciiDigit);
        if (!hasBrackets && TryParseV6(text, out string v6Host))
        {
            hint = isSplit ? $"it could mean [{text}]:{DefaultClusterPort} or [{hostPart}]:{port}, so write one of these" : null;
            host = v6Host;
            port = "";
            return true;
        }

        if (isSplit)
        {
            return !text.EndsWith(':');
        }

        // Brackets may enclose an IPv4 address too, so that one template such as [$(POD_IP)] serves both families.
        host = hasBrackets && IPAddress.TryParse(hostPart.AsSpan(1..^1), out _) ? hostPart[1..^1] : hostPart.ToLowerInvariant();
        if (IPAddress.TryParse(host, out IPAddress? v4))
        {
            if (AmbiguousV4Regex().IsMatch(host))
            {
                return false;
            }

            // Normalize shorthand such as "0" and "127.1", so that IsWildcard and IsLoopback recognize it.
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
        @"^\s*(?:(?<scheme>https?|tcp)://)?(?<authority>[^/\s]+)(?:/(?<path>\S+)?)?\s*$",
        RegexOptions.ExplicitCapture | RegexOptions.IgnoreCase,
        Timeout.Infinite)]
    private static partial Regex UrlRegex();

    // A host is "*" for listening, or a DNS name (RFC 1123). Underscores are allowed because container networks use them. A word
    // that begins with a dash is a misplaced flag.
    [GeneratedRegex(@"^(?:\*|[a-z0-9._][a-z0-9._-]{0,252})$", RegexOptions.None, Timeout.Infinite)]
    private static partial Regex HostNameRegex();

    // IPAddress parses "5000" as 0.0.19.136 and "010" as octal 8.
    [GeneratedRegex(@"^[1-9]\d*$|\b0\d", RegexOptions.None, Timeout.Infinite)]
    private static partial Regex AmbiguousV4Regex();
}
