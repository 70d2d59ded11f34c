namespace JobNode.Hosting.Telemetry;

/// <summary>Checks a list of headers for the OTLP exporter, which does not name the variable that it fails on.</summary>
internal static class OtlpHeaders
{
    /// <summary>Returns why the exporter could not even be created, or null.</summary>
    public static string? FindSyntaxError(string list)
    {
        // The exporter adds this header itself.
        HashSet<string> names = ["User-Agent"];
        foreach (string[] pair in Split(list))
        {
            if (pair.Length < 2)
            {
                return "use comma-separated NAME=VALUE pairs";
            }

            if (!names.Add(pair[0]))
            {
                return $"the header {pair[0]} is already set";
            }
        }

        return null;
    }

    /// <summary>Returns why the exporter would send nothing, or null.</summary>
    public static string? FindProblem(string list) => FindSyntaxError(list) ?? FindRejectedHeader(list);

    private static string? FindRejectedHeader(string list)
    {
        using var request = new HttpRequestMessage();
        foreach (string[] pair in Split(list))
        {
            try
            {
                request.Headers.Add(pair[0], Uri.UnescapeDataString(pair[1]));
            }
            catch (Exception error) when (error is ArgumentException or FormatException or InvalidOperationException)
            {
                // The exception's message may quote the value, which is often a secret.
                return $"a request cannot have the header '{pair[0]}', or not with that value";
            }
        }

        return null;
    }

    private static IEnumerable<string[]> Split(string list) =>
        (list.EndsWith(',') ? list[..^1] : list).Split(',').Select(pair => pair.Split('=', 2, StringSplitOptions.TrimEntries));
}
