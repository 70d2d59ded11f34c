namespace JobNode.Settings;

/// <summary>Compares names of fields, parameters and variables as people remember them.</summary>
internal static class Spelling
{
    /// <summary>Case, hyphens and underscores do not matter.</summary>
    public static string Canonical(string name) =>
        name.Replace("-", "", StringComparison.Ordinal).Replace("_", "", StringComparison.Ordinal).ToLowerInvariant();

    /// <summary>Returns the name that was probably meant, or null.</summary>
    public static string? FindNearest(string input, IEnumerable<string> names)
    {
        string canonical = Canonical(input);
        return names
            .Select(name => (Name: name, Canonical: Canonical(name), MaxDistance: Math.Max(1, name.Length / 3)))

            // Each letter more or less is a slip, and a table for a very long text would fill the memory.
            .Where(name => Math.Abs(canonical.Length - name.Canonical.Length) <= name.MaxDistance)
            .Select(name => (name.Name, name.MaxDistance, Distance: EditDistance(canonical, name.Canonical)))
            .Where(name => name.Distance <= name.MaxDistance)
            .OrderBy(name => name.Distance)
            .Select(name => name.Name)
            .FirstOrDefault();
    }

    /// <summary>How many letters were added, left out, replaced or swapped (Damerau, 1964).</summary>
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
