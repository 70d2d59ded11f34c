using JobNode.Protocol;

namespace JobNode.Settings;

/// <summary>
/// Decides which value of each <see cref="ClusterSetting"/> is in effect on this node. A value that the cluster has stored comes
/// first. Otherwise it is the node's own flag, except that a leader uses the longest retentions of all voters, because a deletion
/// cannot be undone. Read those settings here, and not from the injected <see cref="NodeOptions"/>.
/// </summary>
internal sealed class EffectiveSettings(NodeOptions flags)
{
    /// <summary>Serializes the changes of <see cref="_state"/>.</summary>
    private readonly Lock _lock = new();
    private volatile State? _state;

    /// <summary>The node's options, with the values that are in effect.</summary>
    public NodeOptions Current => _state?.Options ?? flags;

    /// <summary>The same, but null unless this node leads and knows the voters' settings. Nothing may expire until then.
    /// </summary>
    public NodeOptions? Resolved => _state is { Extended: not null } state ? state.Options : null;

    /// <summary>The values that the cluster has stored.</summary>
    public IReadOnlyList<SettingValue> Stored => _state?.Stored ?? [];

    /// <summary>The settings whose flag was given to this node, with another value than the stored one.</summary>
    public IEnumerable<ClusterSetting> Overruled => flags.GivenSettings.Select(ClusterSetting.Find).OfType<ClusterSetting>()
        .Where(setting => Stored.Any(value => value.Flag == setting.Flag) && setting.Format(flags) != setting.Format(Current));

    /// <summary>Returns the options that would be in effect with this value stored, or with none if it is null.</summary>
    public NodeOptions Preview(ClusterSetting setting, string? text)
    {
        NodeOptions unset = Combine(_state?.Extended, [.. Stored.Where(value => value.Flag != setting.Flag)]).Options;
        return text is null ? unset : setting.Apply(unset, text) ?? unset;
    }

    public void Store(IReadOnlyList<SettingValue> stored)
    {
        using Lock.Scope scope = _lock.EnterScope();
        _state = Combine(_state?.Extended, stored);
    }

    /// <summary>On the leader: takes the settings of the other voters into account.</summary>
    /// <param name="voters">What they last reported.</param>
    public void Resolve(IReadOnlyList<NodeSettings> voters)
    {
        NodeOptions options = flags;
        foreach (SettingValue reported in voters.SelectMany(voter => voter.Values))
        {
            if (ClusterSetting.Find(reported.Flag) is { Retention: { } retention } setting
                && setting.Apply(options, reported.Text) is { } other
                && retention.IsShorter(options, than: other))
            {
                options = other;
            }
        }

        bool keepsLongJobs = flags.KeepsLongJobs || voters.Any(voter => !voter.ExpiresLongJobs);
        using Lock.Scope scope = _lock.EnterScope();
        _state = Combine(options with { KeepsLongJobs = keepsLongJobs }, Stored);
    }

    /// <summary>Call this when the settings of a voter are unknown, or this node no longer leads.</summary>
    public void Reset()
    {
        using Lock.Scope scope = _lock.EnterScope();
        _state = Combine(extended: null, Stored);
    }

    /// <summary>A value that a later version has stored may be unknown here, and is then left out.</summary>
    private State Combine(NodeOptions? extended, IReadOnlyList<SettingValue> stored) => new(
        stored.Aggregate(
            extended ?? flags, (options, value) => ClusterSetting.Find(value.Flag)?.Apply(options, value.Text) ?? options),
        extended,
        stored);

    private sealed record State(NodeOptions Options, NodeOptions? Extended, IReadOnlyList<SettingValue> Stored);
}
