using System.Globalization;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Settings;
using Microsoft.AspNetCore.Http.Features;

namespace JobNode.Api.Parsing;

/// <summary>Parses and validates request parameters. Errors state the allowed values.</summary>
internal static class Query
{
    private const int MaxKeyLength = 255;

    /// <summary>Upper bound on the length of a valid number or duration.</summary>
    private const int MaxValueLength = 100;

    public static ulong ParseIterations(string? text, ulong max)
    {
        if (text is null)
        {
            throw new ProblemException(Problems.IterationsMissing());
        }

        return ParseCount(
            text,
            "iterations",
            1,
            max,
            static max => $"must be a whole number from 1 to {max}, such as 1000, 5M or 1e9, {Problems.EnqueueExample}",
            Problems.IterationsInvalid);
    }

    public static int ParsePriority(string? text)
    {
        if (string.IsNullOrEmpty(text))
        {
            return 0;
        }

        return (int)ParseCount(
            text,
            "priority",
            0,
            Limits.MaxPriority,
            static max => $"must be a whole number from 0 to {max}; higher runs first",
            Problems.PriorityInvalid);
    }

    /// <summary>Parses the number of results to pull, clamped to the per-request maximum.</summary>
    public static int ParseTop(string? text)
    {
        if (text is null)
        {
            throw new ProblemException(Problems.TopMissing());
        }

        return ParseClamped(Limits.MaxJobsPerCommand, text, "top", "; pull again for more", Problems.TopInvalid);
    }

    /// <summary>Parses the page size, clamped to the maximum.</summary>
    public static int ParseLimit(string? text, int defaultLimit = 100, int max = 1000) =>
        text is null ? defaultLimit : ParseClamped(max, text, "limit", "", Problems.PageInvalid);

    /// <summary>Returns null for the first page.</summary>
    public static PageCursor? ParseCursor(string? text)
    {
        if (text is null)
        {
            return null;
        }

        if (!PageCursor.TryParse(text, out PageCursor cursor))
        {
            throw InvalidCursor();
        }

        return cursor;
    }

    public static ProblemException InvalidCursor() =>
        new(Problems.PageInvalid("\"cursor\" must be the nextCursor of the previous page; omit it for the first page."));

    /// <summary>Parses how many jobs a sender announces; zero if it does not know.</summary>
    public static ulong ParseFiles(string? text) => string.IsNullOrEmpty(text) ? 0 : ParseCount(
        text, "files", 0, int.MaxValue, static max => $"must be a whole number up to {max}", Problems.PageInvalid);

    public static string ParseSource(string text)
    {
        if (string.IsNullOrWhiteSpace(text))
        {
            throw new ProblemException(Problems.NameInvalid(
                "\"source\" is missing or blank: name what you are sending, such as a folder's path."));
        }

        return Names.Validate(text);
    }

    public static bool IsNewestFirst(string? order) => order?.ToLowerInvariant() switch
    {
        null or "oldest" => false,
        "newest" => true,
        _ => throw new ProblemException(Problems.OrderInvalid("\"order\" must be oldest (the default) or newest.")),
    };

    /// <summary>Returns the sort direction, and whether all states are merged into one list instead of grouped.</summary>
    public static (bool IsNewestFirst, bool IsOneList) ParseListOrder(string? order) => order?.ToLowerInvariant() switch
    {
        null or "oldest" => (false, false),
        "newest" => (true, false),
        "first-sent" => (false, true),
        "last-sent" => (true, true),
        _ => throw new ProblemException(Problems.OrderInvalid(
            "\"order\" must be oldest (the default) or newest, which apply to each state, or first-sent or last-sent.")),
    };

    /// <summary>Hashes an idempotency key to 128 bits; zero means none.</summary>
    /// <param name="text">The key, optionally quoted as the IETF Idempotency-Key draft specifies.</param>
    /// <param name="scope">A namespace that separates the keys of different operations.</param>
    /// <param name="part">The job's 1-based position if the jobs of a request share one key; otherwise 0.</param>
    public static UInt128 ParseKey(string? text, string scope, int part = 0)
    {
        text = Unquote(text);
        if (string.IsNullOrEmpty(text))
        {
            return UInt128.Zero;
        }

        if (text.Length > MaxKeyLength)
        {
            throw new ProblemException(Problems.IdempotencyKeyInvalid(
                $"The Idempotency-Key must have at most {MaxKeyLength} characters; a random UUID is enough."));
        }

        return StoredKeys.OfRequest(text, scope, part);
    }

    public static string? Unquote(string? text) => text is ['"', .. var quoted, '"'] ? quoted : text;

    /// <summary>Shortens client input for quoting in an error message.</summary>
    public static string Excerpt(string text) => text.Length <= MaxValueLength ? text : $"{text[..MaxValueLength]}…";

    /// <summary>Parses a batch name; empty for none. A blank name is rejected, because it would match every batch.</summary>
    public static string ParseBatch(string? text)
    {
        string name = Names.Normalize(text);
        if (name.Length == 0 && !string.IsNullOrEmpty(text))
        {
            throw new ProblemException(Problems.NameInvalid("The batch name is blank: specify a name, or omit it."));
        }

        return name;
    }

    public static string RequireBatch(string? text)
    {
        if (string.IsNullOrEmpty(text))
        {
            throw new ProblemException(Problems.NameInvalid("\"batch\" is missing or empty: specify the name of a batch."));
        }

        return ParseBatch(text);
    }

    /// <summary>
    /// Returns the last path segment, decoded exactly once. ASP.NET Core leaves slashes encoded, so its decoded path cannot
    /// distinguish %2F from %252F.
    /// </summary>
    public static string LastPathSegment(HttpContext http)
    {
        string routed = http.Request.Path.Value!.TrimEnd('/').Split('/')[^1];
        string target = http.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget;

        // The raw target may end in something that routing has dropped, such as a dot segment.
        return target.Split('?')[0].Split('/').Select(Uri.UnescapeDataString).LastOrDefault(IsRouted, routed);

        bool IsRouted(string segment) => WithSlashes(segment) == WithSlashes(routed);

        static string WithSlashes(string segment) => segment.Replace("%2F", "/", StringComparison.OrdinalIgnoreCase);
    }

    public static JobId ParseJobId(string text)
    {
        if (!JobId.TryParse(text, out JobId id))
        {
            throw new ProblemException(Problems.JobIdInvalid("The ID in the path must be a UUID, as returned by an enqueue."));
        }

        return id;
    }

    /// <summary>Parses a duration of up to five minutes. A bare number means seconds.</summary>
    public static TimeSpan ParseWait(string? text) => ParseDuration(
        text, "wait", TimeSpan.Zero, TimeSpan.FromMinutes(5), "a duration up to 300 seconds, such as 500ms, 30s or 2m",
        Problems.WaitInvalid);

    /// <summary>Parses a lease duration; zero means no lease.</summary>
    public static TimeSpan ParseLease(string? text) => ParseDuration(
        text, "lease", TimeSpan.FromSeconds(1), TimeSpan.FromMilliseconds(Limits.MaxLeaseMs),
        "a duration from 1 second to 12 hours, such as 60s or 10m", Problems.LeaseInvalid);

    public static TimeSpan ParseDelay(string text) => ParseDuration(
        text, "delay", TimeSpan.Zero, TimeSpan.FromMilliseconds(Limits.MaxLeaseMs),
        "a duration of up to 12 hours, such as 5s or 10m", Problems.NackInvalid);

    public static HashFunction ParseHash(string? text)
    {
        if (string.IsNullOrEmpty(text))
        {
            return HashSetting.Default;
        }

        return HashFunction.Find(text) ?? throw new ProblemException(Problems.HashInvalid(
            $"\"hash\" is '{Excerpt(text)}', but it must be {HashSetting.Choices}."));
    }

    public static bool ParseProof(string? text) => ParseBool(text, "proof", Problems.ProofInvalid);

    public static bool ParseBool(string? text, string name, Func<string, Problem> reject)
    {
        if (string.IsNullOrEmpty(text))
        {
            return false;
        }

        if (!InputParser.TryParseBool(text, out bool value))
        {
            throw new ProblemException(reject($"\"{name}\" is '{Excerpt(text)}', but it must be true or false."));
        }

        return value;
    }

    /// <summary>
    /// Whether the client prefers plain text to JSON. Many libraries list text/plain next to a wildcard and still expect JSON.
    /// </summary>
    public static bool WantsText(HttpRequest request)
    {
        string accepted = request.Headers.Accept.ToString();
        if (accepted is "" or "*/*")
        {
            return false;
        }

        double text = 0;
        double json = 0;
        foreach (string type in accepted.Split(','))
        {
            string[] parts = type.Split(';', StringSplitOptions.TrimEntries);
            string? qValue = parts.FirstOrDefault(part => part.StartsWith("q=", StringComparison.OrdinalIgnoreCase))?[2..];
            double quality = double.TryParse(
                qValue, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out double number) ? number : 1;
            switch (parts[0].ToLowerInvariant())
            {
                case "text/plain" or "text/*":
                    text = Math.Max(text, quality);
                    break;
                case "application/json" or "application/*":
                    json = Math.Max(json, quality);
                    break;
                case "*/*" when quality > 0:
                    json = 1;
                    break;
            }
        }

        return text > json;
    }

    private static TimeSpan ParseDuration(
        string? text, string name, TimeSpan min, TimeSpan max, string rule, Func<string, Problem> reject)
    {
        if (string.IsNullOrEmpty(text))
        {
            return TimeSpan.Zero;
        }

        string? hint = null;
        if (text.Length <= MaxValueLength
            && InputParser.TryParseDuration(RestorePlus(text), needsUnit: false, out TimeSpan time, out hint)
            && time >= min && time <= max)
        {
            return time;
        }

        throw new ProblemException(reject(DescribeInvalid(name, text, hint, $"must be {rule}")));
    }

    private static int ParseClamped(int max, string text, string name, string advice, Func<string, Problem> reject)
    {
        ulong count = ParseCount(text, name, 1, ulong.MaxValue, _ => $"must be a whole number from 1 to {max}{advice}", reject);
        return (int)Math.Min((ulong)max, count);
    }

    /// <summary>Restores the plus in a number such as 1e+06, which URL decoding turns into a space.</summary>
    private static string RestorePlus(string text)
    {
        int e = text.IndexOf("e ", StringComparison.OrdinalIgnoreCase);
        bool isExponent = e > 0 && e + 2 < text.Length && char.IsAsciiDigit(text[e - 1]) && char.IsAsciiDigit(text[e + 2]);
        return isExponent ? $"{text[..(e + 1)]}+{text[(e + 2)..]}" : text;
    }

    /// <summary>
    /// <paramref name="rule"/> describes the allowed values. It is a delegate so that the message is built only on failure.
    /// </summary>
    private static ulong ParseCount(
        string text, string name, ulong min, ulong max, Func<ulong, string> rule, Func<string, Problem> reject)
    {
        string? hint = null;
        if (text.Length <= MaxValueLength
            && InputParser.TryParseCount(RestorePlus(text), out ulong count, out hint)
            && count >= min && count <= max)
        {
            return count;
        }

        throw new ProblemException(reject(DescribeInvalid(name, text, hint, rule(max))));
    }

    private static string DescribeInvalid(string name, string text, string? hint, string rule)
    {
        string reason = hint is null ? $"it {rule}" : $"{hint}; it {rule}";
        return $"\"{name}\" is '{Excerpt(text)}', but {reason}.";
    }
}
