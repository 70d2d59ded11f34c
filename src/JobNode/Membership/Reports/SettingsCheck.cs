using JobNode.Protocol;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Membership.Reports;

/// <summary>
/// Compares the settings that the nodes report, for one term of the leader. Every rolling change passes through a difference, so
/// one counts only once it has lasted. Its age travels in the reports, and an election does not restart it.
/// </summary>
/// <param name="interval">The time between reports.</param>
internal sealed class SettingsCheck(TimeSpan interval)
{
    /// <summary>How long a difference must last before the status shows it. It then counts as a problem, unless it is part of a
    /// rolling change.</summary>
    public static readonly TimeSpan Grace = TimeSpan.FromSeconds(10);

    /// <summary>How long a rolling change may take to reach its next node.</summary>
    public static readonly TimeSpan RollingGrace = TimeSpan.FromMinutes(5);

    /// <summary>The workers have reconnected to a new leader after this many reports.</summary>
    private const int ReportsToReconnect = 3;

    private const int MaxValues = 4;
    private const int MaxNames = 3;

    private int _reports;

    /// <summary>Returns the differences for a new report. Call this once per report.</summary>
    /// <param name="members">All nodes. One that does not report a setting has no part in its comparison.</param>
    /// <param name="last">The report before it, which may be from another leader.</param>
    /// <param name="stored">The values that the cluster has stored. For those, the flags do not matter.</param>
    public List<Difference> Compare(
        IReadOnlyCollection<Member> members, Report? last, IEnumerable<SettingValue>? stored = null)
    {
        HashSet<string> overruled = [.. stored?.Select(value => value.Flag) ?? []];
        IEnumerable<Holders> compared = GroupByValue(members).Where(holders => !overruled.Contains(holders.Value.Flag));
        List<Difference> differences = [];
        foreach (IGrouping<string, Holders> setting in compared.GroupBy(holders => holders.Value.Flag))
        {
            Holders[] values = [.. setting.OrderByDescending(holders => holders.Nodes.Length)];
            if (values.Length > 1)
            {
                Difference? known = last?.Differences.FirstOrDefault(difference => difference.Flag == setting.Key);
                differences.Add(Advance(known ?? Begin(setting.Key, last), values));
            }
        }

        // A difference also vanishes if the nodes with the other value are merely disconnected. So just after an election, and
        // while a voter is down, keep vanished differences as hidden entries. One that reappears then keeps its age.
        _reports++;
        if (_reports <= ReportsToReconnect || members.Any(member => member is { IsVoter: true, IsUnreachable: true }))
        {
            Difference[] unseen = [.. last?.Differences.ExceptBy(differences.Select(seen => seen.Flag), old => old.Flag) ?? []];
            differences.AddRange(unseen.Select(old => new Difference(old) { Text = "", IsLasting = false }));
        }

        return differences;
    }

    /// <summary>Most nodes report the same bytes, so those are parsed once.</summary>
    private static IEnumerable<Holders> GroupByValue(IEnumerable<Member> members) => members
        .Where(member => !member.IsUnreachable)
        .GroupBy(member => member.Settings)
        .SelectMany(nodes => NodeSettings.Parser.ParseFrom(nodes.Key).Values, (nodes, value) => (Nodes: nodes, Value: value))
        .GroupBy(same => same.Value, same => same.Nodes)
        .Select(same => new Holders(same.Key, [.. same.SelectMany(nodes => nodes)]));

    /// <summary>Starts tracking a new difference. It records the value that the voters had agreed on, which marks the difference
    /// as a rolling change. A cluster whose voters differ from the start has no such value.</summary>
    private static Difference Begin(string flag, Report? last)
    {
        Member[] voters = [.. last?.Members.Where(member => member.IsVoter) ?? []];
        bool haveAllReported = voters.All(voter => voter.Version.Length > 0);
        SettingValue? agreed = GroupByValue(voters).FirstOrDefault(holders => holders.Value.Flag == flag)?.Value;
        return new Difference { Flag = flag, OldValue = haveAllReported ? agreed : null, OldNodes = uint.MaxValue };
    }

    private Difference Advance(Difference known, Holders[] values)
    {
        var next = new Difference(known) { Seconds = known.Seconds + interval.TotalSeconds };
        int oldNodes = Array.Find(values, holders => holders.Value.Equals(known.OldValue))?.Nodes.Length ?? 0;
        if (oldNodes < known.OldNodes)
        {
            // The rolling change has reached another node, so restart its timer. Only a new minimum of nodes with the old value
            // counts, or workers that come and go could restart the timer for ever.
            next.OldNodes = (uint)oldNodes;
            next.Seconds = 0;
        }

        bool isRolling = known.OldValue is { } old && !values.Any(holders => Revokes(holders.Value, old));
        next.IsLasting = next.Seconds >= (isRolling ? RollingGrace : Grace).TotalSeconds;
        next.Text = next.Seconds >= Grace.TotalSeconds ? Describe(values, next.IsLasting) : "";
        return next;
    }

    /// <summary>Whether some nodes have withdrawn a credential, which the others then still accept.</summary>
    private static bool Revokes(SettingValue value, SettingValue old) =>
        !value.Fingerprint.Equals(old.Fingerprint) && value.Credentials <= old.Credentials;

    private static string Describe(Holders[] values, bool isLasting)
    {
        List<string> parts = [];
        HashSet<string> texts = [];
        foreach ((SettingValue value, Member[] nodes) in values.Take(MaxValues))
        {
            string text = texts.Add(value.Text) ? value.Text : $"another set of {value.Text}";
            parts.Add($"{text} on {ListNames(nodes)}");
        }

        if (values.Length > MaxValues)
        {
            parts.Add($"others on {HumanFormat.Count(values.Skip(MaxValues).Sum(holders => holders.Nodes.Length), "node")}");
        }

        SettingValue first = values[0].Value;
        string list = string.Join("; ", parts);
        return isLasting ? $"--{first.Flag} differs: {list}. {RemedyFor(first)}" : $"--{first.Flag} is being changed: {list}.";
    }

    private static string RemedyFor(SettingValue value)
    {
        if (!value.Fingerprint.IsEmpty)
        {
            return "Each node accepts what its own file lists, even if the others have revoked it. Give all nodes the same file.";
        }

        string effect = ClusterSetting.Find(value.Flag)?.Retention is null
            ? "Which applies depends on the node that leads or is asked."
            : "The voter that keeps jobs longest decides.";
        return $"{effect} Start all nodes with the same value, or store one with 'jobnode config set {value.Flag} VALUE'.";
    }

    private static string ListNames(Member[] nodes) =>
        HumanFormat.List([.. nodes.Select(node => node.Name).Order(StringComparer.Ordinal)], MaxNames);

    private sealed record Holders(SettingValue Value, Member[] Nodes);
}
