using System.Globalization;
using JobNode.Jobs.Sharing;
using JobNode.Settings.Text;

namespace JobNode.Settings;

/// <summary>A flag of <c>jobnode serve</c> that concerns the whole cluster, so that all nodes should have one value.</summary>
/// <param name="Flag">Its name, without the dashes.</param>
/// <param name="Format">Returns a node's value in the flag's syntax. Nodes of different versions compare these texts, so the
/// spelling of a value must never change.</param>
/// <param name="Apply">Returns the options with a value in the flag's syntax, or null if the value is invalid.</param>
/// <param name="Expected">Describes the valid values.</param>
internal sealed record ClusterSetting(
    string Flag, Func<NodeOptions, string> Format, Func<NodeOptions, string, NodeOptions?> Apply, string Expected)
{
    private const string Time = "a time with a unit, such as 90s, 12h or 30d";
    private const string DefaultQuota = "the default";

    private static readonly (long Size, string Name)[] TimeUnits =
        [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s"), (1, "ms")];

    private static readonly (long Size, string Name)[] SizeUnits =
        [(1L << 40, "TiB"), (1L << 30, "GiB"), (1L << 20, "MiB"), (1L << 10, "KiB"), (1, "B")];

    /// <summary>All of them. The other flags describe one machine, such as its disk, its memory or its host names.</summary>
    public static IReadOnlyList<ClusterSetting> All { get; } =
    [
        new(
            "retention",
            options => FormatDuration(options.Retention),
            (options, text) => Retention.History.Parse(text, out _) is { } time
                ? options with { Retention = time, KeepsLongJobs = false }
                : null,
            $"{Time}, or never")
        {
            IsForLeader = true,
            Retention = Retention.History,
        },
        new(
            "retention-unpulled",
            options => FormatDuration(options.RetentionUnpulled),
            (options, text) =>
                Retention.Unpulled.Parse(text, out _) is { } time ? options with { RetentionUnpulled = time } : null,
            $"{Time}, or never")
        {
            IsForLeader = true,
            Retention = Retention.Unpulled,
        },
        new(
            "replace-after",
            options => FormatDuration(options.ReplaceAfter),
            (options, text) => ParseDuration(text) is { } time && time >= NodeOptions.MinReplaceAfter
                ? options with { ReplaceAfter = time }
                : null,
            "a time of at least 5s, such as 30s or 2m")
        {
            IsForLeader = true,
        },
        new(
            "drain-target",
            options => FormatDuration(options.DrainTarget),
            (options, text) => ParseDuration(text) is { } time ? options with { DrainTarget = time } : null,
            Time),
        new(
            "verify",
            options => string.Create(CultureInfo.InvariantCulture, $"{options.VerifyShare * 100:0.##########}%"),
            (options, text) =>
                InputParser.TryParsePercent(text, out double share, out _) ? options with { VerifyShare = share } : null,
            "a percentage from 0% to 100%, such as 0.1%"),
        new(
            "recheck",
            options => RecheckThreshold.Format(options.RecheckFrom),
            (options, text) => RecheckThreshold.Parse(text, out _) is { } count ? options with { RecheckFrom = count } : null,
            RecheckThreshold.Expected)
        {
            IsForLeader = true,
        },
        new(
            "max-jobs",
            options => $"{options.MaxJobs}",
            (options, text) => ParseCount(text, Limits.MaxJobs) is { } jobs ? options with { MaxJobs = (int)jobs } : null,
            $"a whole number from 1 to {Limits.MaxJobs}"),
        new(
            "max-jobs-per-client",
            FormatClientQuota,
            (options, text) => ParseCount(text, Limits.MaxJobs) is { } jobs ? options with { MaxClientJobs = (int)jobs } : null,
            $"a whole number from 1 to {Limits.MaxJobs}"),
        new(
            "max-body",
            options => FormatLimit(options.MaxBodyBytes),
            (options, text) => InputParser.TryParseSize(text, out long bytes, out _)
                ? options with { MaxBodyBytes = bytes == 0 ? long.MaxValue : bytes }
                : null,
            "a size such as 64KiB or 2GiB, or 0 for no limit"),
        new(
            "max-iterations",
            options => $"{options.MaxIterations}",
            (options, text) =>
                ParseCount(text, Limits.MaxIterations) is { } count ? options with { MaxIterations = count } : null,
            $"a whole number from 1 to {Limits.MaxIterations}, such as 5M or 1e9"),
    ];

    /// <summary>Whether only the leader uses it, so that it has no effect on a node with <c>--compute-only</c>.</summary>
    public bool IsForLeader { get; private init; }

    /// <summary>Null unless it is a retention.</summary>
    public Retention? Retention { get; private init; }

    /// <returns>Null for a flag that is not in this version's table.</returns>
    public static ClusterSetting? Find(string flag) => All.FirstOrDefault(setting => setting.Flag == flag);

    public static string DescribeUnknown(string flag) =>
        $"'{Printable.Of(flag)}' is not a setting of the cluster. Those are {string.Join(", ", All.Select(each => each.Flag))}.";

    /// <summary>Returns a value as it is stored, or null if it is invalid.</summary>
    public string? Normalize(string text)
    {
        // With so low a job limit, no quota but 1 is the default one.
        NodeOptions? parsed = Apply(new NodeOptions { DataDirectory = "", MaxJobs = 1 }, text);
        return parsed is null ? null : Format(parsed).Replace(DefaultQuota, "1", StringComparison.Ordinal);
    }

    private static TimeSpan? ParseDuration(string text) =>
        InputParser.TryParseDuration(text, needsUnit: true, out TimeSpan time, out _) ? time : null;

    private static ulong? ParseCount(string text, ulong max) =>
        InputParser.TryParseCount(text, out ulong count, out _) && count >= 1 && count <= max ? count : null;

    /// <summary>The default follows <c>--max-jobs</c>, and must not repeat a difference in that.</summary>
    private static string FormatClientQuota(NodeOptions options) =>
        options.ClientQuota == options.DefaultClientQuota ? DefaultQuota : $"{options.ClientQuota}";

    private static string FormatDuration(TimeSpan time) => WithUnit((long)Math.Ceiling(time.TotalMilliseconds), TimeUnits);

    private static string FormatLimit(long bytes) => WithUnit(bytes == long.MaxValue ? 0 : bytes, SizeUnits);

    /// <summary>Uses the largest unit that needs no fraction.</summary>
    private static string WithUnit(long amount, (long Size, string Name)[] units)
    {
        (long size, string name) = units.First(unit => amount % unit.Size == 0);
        return amount == 0 ? "0" : $"{amount / size}{name}";
    }
}
