// Needed for data directories of version 0.9 and earlier.
using System.Text;
using System.Text.RegularExpressions;

namespace JobNode.Storage.Legacy;

internal static partial class LegacyVoters
{
    /// <summary>
    /// The first voter list used to be written in place. If a power failure left it empty or zeroed, this node had not become a
    /// voter yet.
    /// </summary>
    public static void DeleteIfTorn(string list)
    {
        if (File.Exists(list) && !File.ReadAllBytes(list).AsSpan().ContainsAnyExcept((byte)0))
        {
            File.Delete(list);
        }
    }

    /// <summary>Recovers a voter's name from data of versions up to 0.3, which named a voter by its address.</summary>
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
