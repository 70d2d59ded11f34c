// Needed for data directories of version 0.3 and earlier.
using System.Text;
using System.Text.RegularExpressions;

namespace JobNode.Storage.Legacy;

/// <summary>Finds the name of a voter whose data has none, because it was the address.</summary>
internal static partial class LegacyVoters
{
    /// <param name="list">DotNext's list of voters.</param>
    /// <param name="address">The node's current address. A lone voter may have had another one.</param>
    public static string? FindName(string list, Uri address)
    {
        Uri[] names = !File.Exists(list) ? []
            : [
                .. Uris().Matches(Encoding.Latin1.GetString(File.ReadAllBytes(list))).Select(match => new Uri(match.Value))
                    .Where(voter => !VoterName.HasId(voter)),
            ];
        return (names.FirstOrDefault(voter => voter.Authority == address.Authority) ?? (names is [var only] ? only : null))
            ?.ToString();
    }

    [GeneratedRegex("https?://[^/]+/", RegexOptions.None, matchTimeoutMilliseconds: 1_000)]
    private static partial Regex Uris();
}
