// Needed for data directories of version 0.16 and earlier.
using System.Text;
using System.Text.RegularExpressions;

namespace JobNode.Storage.Legacy;

internal static partial class LegacyVoters
{
    /// <summary>
    /// Deletes DotNext's working copy of the voter list, and a list that is torn. Up to version 0.9, the first list was written
    /// in place; if a power failure left it empty or zeroed, this node had not become a voter yet.
    /// </summary>
    public static void DeleteLeftovers(string list)
    {
        File.Delete(list + ".working");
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
        if (!File.Exists(list))
        {
            return null;
        }

        string text = Encoding.Latin1.GetString(File.ReadAllBytes(list));
        Uri[] names = [.. Uris().Matches(text).Select(match => new Uri(match.Value)).Where(voter => !VoterName.HasId(voter))];
        if (names is [var only])
        {
            return only.ToString();
        }

        return names.FirstOrDefault(voter => voter.Authority == address.Authority)?.ToString();
    }

    [GeneratedRegex("https?://[^/]+/", RegexOptions.None, matchTimeoutMilliseconds: 1_000)]
    private static partial Regex Uris();
}
