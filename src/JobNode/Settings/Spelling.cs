namespace JobNode.Settings;

/// <summary>Fuzzy matching of field, parameter and variable names.</summary>
internal static class Spelling
{
    /// <summary>Normalizes a name by removing hyphens and underscores and lowercasing it.</summary>
    public static string Canonical(string name) =>
        name.Replace("-", "", StringComparison.Ordinal).Replace("_", "", StringComparison.Ordinal).ToLowerInvariant();

    /// <summary>Returns the closest name for a "did you mean" hint, or null if none is close enough.</summary>
    public static string? FindNearest(string input, IEnumerable<string> names)
    {
        string canonical = Canonical(input);
        return names
            .Select(name => (Name: name, Canonical: Canonical(name), MaxDistance: Math.Max(1, name.Length / 3)))

            // The length difference is a lower bound on the distance. Checking it first avoids a huge matrix for long input.
            .Where(name => Math.Abs(canonical.Length - name.Canonical.Length) <= name.MaxDistance)
            .Select(name => (name.Name, name.MaxDistance, Distance: EditDistance(canonical, name.Canonical)))
            .Where(name => name.Distance <= name.MaxDistance)
            .OrderBy(name => name.Distance)
            .Select(name => name.Name)
            .FirstOrDefault();
    }

    /// <summary>Counts insertions, deletions, substitutions and adjacent transpositions (Damerau, 1964).</summary>
    private static int EditDistance(string a, string b)
    {
        int[,] distance = new int[a.Length + 1, b.Length + 1];
        for (int i = 0; i <= a.Length; i++)
        {
            for (int j = 0; j <= b.Length; j++)
            {
                distance[i, j] = i == 0 || j == 0 ? i + j : Math.Min(
                    distance[i - 1, j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1),
                    1 + Math.Min(distance[i - 1, j], distance[i, j - 1]));
                if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                {
                    distance[i, j] = Math.Min(distance[i, j], distance[i - 2, j - 2] + 1);
                }
            }
        }

        return distance[a.Length, b.Length];
    }
}
