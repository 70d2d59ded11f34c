namespace JobNode.Settings.Text;

/// <summary>Fuzzy matching of the names of fields, parameters, variables, batches and clients.</summary>
internal static class Spelling
{
    /// <summary>More edits than this are not a typo.</summary>
    private const int MaxDistance = 8;

    /// <summary>Normalizes a name by removing hyphens and underscores and lowercasing it.</summary>
    public static string Canonical(string name) =>
        name.Replace("-", "", StringComparison.Ordinal).Replace("_", "", StringComparison.Ordinal).ToLowerInvariant();

    /// <summary>Returns the closest name for a "did you mean" hint, or null if none is close enough.</summary>
    public static string? FindNearest(string input, IEnumerable<string> names)
    {
        string canonical = Canonical(input);
        string? nearest = null;
        int best = MaxDistance + 1;
        foreach (string name in names)
        {
            int limit = Math.Min(best - 1, Math.Max(1, name.Length / 3));
            int distance = EditDistance(canonical, Canonical(name), limit);
            if (distance <= limit)
            {
                nearest = name;
                best = distance;
            }
        }

        return nearest;
    }

    /// <summary>
    /// Counts insertions, deletions, substitutions and adjacent transpositions (Damerau, 1964), and returns limit + 1 if there
    /// are more. Follows each diagonal as far as the edits so far allow (Ukkonen, 1985), so it takes about limit^2 steps however
    /// long the names are.
    /// </summary>
    internal static int EditDistance(ReadOnlySpan<char> a, ReadOnlySpan<char> b, int limit)
    {
        const int Middle = MaxDistance + 1;
        const int Unreached = int.MinValue / 2;
        int goal = b.Length - a.Length;

        // reach[Middle + k] is the largest i such that the edits so far turn a[..i] into b[..(i + k)].
        Span<int> reach = stackalloc int[(2 * Middle) + 1];
        reach.Fill(Unreached);
        reach[Middle] = -1;
        for (int edits = 0; edits <= limit && Math.Abs(goal) <= limit; edits++)
        {
            int left = Unreached;
            for (int k = Math.Max(-edits, -a.Length); k <= Math.Min(edits, b.Length); k++)
            {
                int same = reach[Middle + k];
                int end = Math.Min(a.Length, b.Length - k);
                bool isSwap = same >= 0 && same + 2 <= end && a[same] == b[same + k + 1] && a[same + 1] == b[same + k];
                int afterSwapOrSubstitution = same + (isSwap ? 2 : 1);
                int afterInsertionOrDeletion = Math.Max(left, reach[Middle + k + 1] + 1);
                int i = Math.Min(end, Math.Max(afterSwapOrSubstitution, afterInsertionOrDeletion));
                reach[Middle + k] = i + a[i..].CommonPrefixLength(b[(i + k)..]);
                left = same;
            }

            if (reach[Middle + goal] == a.Length)
            {
                return edits;
            }
        }

        return limit + 1;
    }
}
