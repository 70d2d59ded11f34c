using JobNode.Client.Settings;

namespace JobNode.Client.Http;

/// <summary>Converts between an address as users write it and the base URL of a node's API.</summary>
internal static class NodeAddress
{
    public const string Default = "127.0.0.1:5000";

    /// <summary>Splits a list of addresses at commas and white space.</summary>
    public static string[] Split(string list) =>
        list.Split([',', ' ', '\t', '\r', '\n', '\uFEFF'], StringSplitOptions.RemoveEmptyEntries);

    /// <summary>Parses a list of addresses. Returns null if it is empty, or if one of them is invalid.</summary>
    public static Uri[]? ParseList(string list, string scheme) => ParseList(list, _ => scheme);

    /// <summary>
    /// Parses the addresses that a user has given. One without a scheme means HTTPS if there is a CA, or if a token would
    /// otherwise cross the network unencrypted.
    /// </summary>
    public static Uri[]? ParseGiven(string list, bool hasCa, bool hasToken) =>
        ParseList(list, address => hasCa || (hasToken && !IsLoopback(address)) ? "https" : "http");

    /// <summary>Writes a node's address for a suggested command, which must reach it with or without a token.</summary>
    public static string ToArgument(string address, string scheme) =>
        scheme == "http" && IsLoopback(address) ? address : $"{scheme}://{address}";

    /// <summary>Parses the valid ones of these addresses, with HTTPS as the default.</summary>
    public static Uri[] OverHttps(IEnumerable<string> addresses) =>
        [.. addresses.Select(address => Parse(address, "https")).OfType<Uri>().Distinct()];

    /// <summary>Parses HOST[:5000] or a URL; null if invalid. A proxy may serve the API under a path prefix.</summary>
    public static Uri? Parse(string text, string scheme)
    {
        string url = text.Trim();
        if (!url.Contains("://", StringComparison.Ordinal))
        {
            if (!HostPort.TryParse(url, HostPort.DefaultApiPort, out HostPort endpoint, out _))
            {
                return null;
            }

            url = $"{scheme}://{endpoint}";
        }

        if (!Uri.TryCreate(url, UriKind.Absolute, out Uri? node)
            || node is not { Scheme: "http" or "https", Host: not ['-', ..] })
        {
            return null;
        }

        // Request paths are relative, so the base needs a trailing slash. Only IdnHost preserves the zone of an address such as
        // fe80::1%eth0, which URLs encode as %25eth0.
        string root = node.GetComponents(UriComponents.SchemeAndServer | UriComponents.Path, UriFormat.UriEscaped);
        string host = node.HostNameType == UriHostNameType.IPv6 ? $"[{node.IdnHost.Replace("%25", "%")}]" : node.Host;
        return new Uri($"{root.Replace(node.Host, host).TrimEnd('/')}/");
    }

    /// <summary>Removes the user and password from a URL. Any other text is unchanged.</summary>
    public static string WithoutUser(string text) =>
        Uri.TryCreate(text, UriKind.Absolute, out Uri? url) && url.UserInfo.Length > 0
            ? url.GetComponents(UriComponents.SchemeAndServer | UriComponents.Path, UriFormat.UriEscaped)
            : text;

    public static string NameOf(Uri node) =>
        (node.Scheme == Uri.UriSchemeHttp && node.AbsolutePath == "/" ? node.OriginalString["http://".Length..]
            : node.OriginalString).TrimEnd('/');

    private static Uri[]? ParseList(string list, Func<string, string> schemeOf)
    {
        string[] addresses = Split(list);
        Uri[] nodes = [.. addresses.Select(address => Parse(address, schemeOf(address))).OfType<Uri>()];
        return nodes.Length > 0 && nodes.Length == addresses.Length ? [.. nodes.Distinct()] : null;
    }

    private static bool IsLoopback(string address) =>
        HostPort.TryParse(address, HostPort.DefaultApiPort, out HostPort endpoint, out _) && endpoint.IsLoopback;
}
