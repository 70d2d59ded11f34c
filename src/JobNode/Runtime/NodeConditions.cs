namespace JobNode.Runtime;

/// <summary>The conditions that apply to this run of the node. Each kind has one owner, which either sets or measures it.
/// </summary>
internal sealed class NodeConditions
{
    private static readonly Condition Ready = new(ConditionKind.Ready, "");
    private static readonly ConditionKind[] Halting = KindsWith(traits => traits.IsHalted);
    private static readonly ConditionKind[] Refusing = KindsWith(traits => traits.Refuses != Refused.Nothing);
    private static readonly ConditionKind[] Warning = KindsWith(traits => traits.IsWarning);

    private readonly Func<string?>?[] _reasons = new Func<string?>?[ConditionTable.Kinds.Length];

    /// <summary>The node's condition: of those that apply, the first in rank.</summary>
    public Condition Current => FindFirst(ConditionTable.Kinds) ?? Ready;

    /// <summary>Why a load balancer should send no requests here, or null.</summary>
    public string? NotReadyReason => Current is { Traits.IsReady: false } current ? current.Reason : null;

    /// <summary>Why this node has halted, or null.</summary>
    public Condition? Halt => FindFirst(Halting);

    /// <summary>Why this node refuses new jobs, even if the cluster has room for them; otherwise null.</summary>
    public Condition? Refusal => FindFirst(Refusing);

    /// <summary>See <see cref="ConditionTraits.IsWarning"/>. Of the conditions that are down, only the first is listed: the
    /// others are its symptoms, and their remedies would mislead.</summary>
    public IEnumerable<string> Warnings
    {
        get
        {
            bool hasCause = false;
            foreach (ConditionKind kind in Warning)
            {
                bool isDown = ConditionTable.TraitsOf(kind).IsDown;
                if (!(hasCause && isDown) && FindReason(kind) is { } reason)
                {
                    hasCause |= isDown;
                    yield return reason;
                }
            }
        }
    }

    public bool Has(ConditionKind kind) => FindReason(kind) is not null;

    /// <param name="kind">A kind that the caller owns.</param>
    /// <param name="reason">The problem and its remedy; null once it is over.</param>
    public void Set(ConditionKind kind, string? reason) => Measure(kind, () => reason);

    /// <summary>Derives a condition from other state whenever it is read, so that it is never stale.</summary>
    /// <param name="kind">A kind that the caller owns.</param>
    /// <param name="findReason">Returns null unless the kind applies. Any thread calls it, so it must not block.</param>
    public void Measure(ConditionKind kind, Func<string?> findReason) => Volatile.Write(ref _reasons[(int)kind], findReason);

    private static ConditionKind[] KindsWith(Func<ConditionTraits, bool> isMatch) =>
        Array.FindAll(ConditionTable.Kinds, kind => isMatch(ConditionTable.TraitsOf(kind)));

    private string? FindReason(ConditionKind kind) => Volatile.Read(ref _reasons[(int)kind])?.Invoke();

    private Condition? FindFirst(ConditionKind[] kinds)
    {
        foreach (ConditionKind kind in kinds)
        {
            if (FindReason(kind) is { } reason)
            {
                return new Condition(kind, reason);
            }
        }

        return null;
    }
}

/// <param name="Kind">What impairs the node.</param>
/// <param name="Reason">The problem and its remedy, in sentences.</param>
internal sealed record Condition(ConditionKind Kind, string Reason)
{
    public ConditionTraits Traits => ConditionTable.TraitsOf(Kind);

    public string Name => ConditionTable.NameOf(Kind);
}
