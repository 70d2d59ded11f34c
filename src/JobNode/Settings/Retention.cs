using JobNode.Protocol;
using JobNode.Settings.Text;

namespace JobNode.Settings;

/// <summary>One of the two settings that say when finished jobs are deleted.</summary>
/// <param name="Jobs">Names those jobs, at the start of a sentence.</param>
/// <param name="States">Their states.</param>
/// <param name="Never">The value that stands for "never". The word itself is neither stored nor reported: versions up to 0.27
/// would skip it, and delete jobs by their own flag.</param>
/// <param name="Read">Returns a node's value.</param>
internal sealed record Retention(string Jobs, JobState[] States, TimeSpan Never, Func<NodeOptions, TimeSpan> Read)
{
    public static Retention History { get; } = new(
        "Pulled and cancelled jobs",
        [JobState.Pulled, JobState.Cancelled],
        InputParser.MaxDuration,
        options => options.Retention);

    public static Retention Unpulled { get; } =
        new("Unpulled results", [JobState.Completed], TimeSpan.Zero, options => options.RetentionUnpulled);

    /// <summary>Returns null if the text is invalid.</summary>
    public TimeSpan? Parse(string text, out string? hint)
    {
        if (text.Trim().Equals("never", StringComparison.OrdinalIgnoreCase))
        {
            hint = null;
            return Never;
        }

        return InputParser.TryParseDuration(text, needsUnit: true, out TimeSpan time, out hint) ? time : null;
    }

    /// <summary>Returns how long a node keeps the jobs, or null if they never expire.</summary>
    public long? ToMs(NodeOptions options) => Read(options) == Never ? null : (long)Read(options).TotalMilliseconds;

    public bool IsShorter(NodeOptions options, NodeOptions than) => ToMs(options) < (ToMs(than) ?? long.MaxValue);

    /// <summary>Spells a value out, since 6m may be meant as months, and 0 as never.</summary>
    public string Describe(TimeSpan value)
    {
        if (value == Never)
        {
            return this == History
                ? $"{Jobs} never expire, but a full queue may evict them. On a disk shared with other programs, pulled jobs may "
                    + $"stay, and new jobs are then refused: see {Manual.Link("docs/sizing.md#disk")}."
                : $"{Jobs} never expire.";
        }

        return value == TimeSpan.Zero
            ? $"{Jobs} are deleted at once, with their proofs; the value that keeps them is 'never'."
            : $"{Jobs} are deleted after {HumanFormat.InWords(value)}, with their proofs.";
    }
}
