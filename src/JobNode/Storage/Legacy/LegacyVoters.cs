// Needed for data directories of version 0.3 and earlier.
using System.Text;
using System.Text.RegularExpressions;

namespace JobNode.Storage.Legacy;

/// <summary>Recovers a voter's name from data written when a voter was named by its address.</summary>
internal static partial class LegacyVoters
{
    /// <param name="list">The path of DotNext's voter list.</param>
    /// <param name="address">The node's current address. A sole voter may have had a different one.</param>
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
