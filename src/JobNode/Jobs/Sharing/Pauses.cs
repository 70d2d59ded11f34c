using System.Runtime.InteropServices;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs.Sharing;

/// <summary>Pause rules, oldest first. New jobs of a matching client or batch are enqueued in the paused state.</summary>
/// <remarks>Rules are limited per client, and operators have their own limit, so no client can crowd out the others.</remarks>
internal sealed class Pauses
{
    private readonly LinkedList<Pause> _rules = [];
    private readonly Dictionary<Target, (LinkedListNode<Pause> Node, UInt128 Hash)> _byTarget = [];

    /// <summary>For a client or a batch, the rules that name both. A resume visits only those.</summary>
    private readonly Dictionary<Target, HashSet<Target>> _narrower = [];
    private readonly Dictionary<Pool, int> _counts = [];
    private int _fullPools;

    /// <summary>A limit on all rules together, besides those of each <see cref="Pool"/>.</summary>
    public int MaxRules { get; set; } = int.MaxValue;

    public IReadOnlyCollection<Pause> All => _rules;

    /// <summary>The sum of the rules' hashes.</summary>
    public UInt128 Checksum { get; private set; }

    /// <summary>Whether some new rule would be refused.</summary>
    public bool IsFull => _rules.Count >= MaxRules || _fullPools > 0;

    public static StateHash Hash(StateHash hash, Pause rule)
    {
        hash = hash.Add(rule.HasClient ? rule.Client + 1UL : 0).Add(rule.BatchKey.ToUInt128());
        hash = hash.AddText(rule.Name).AddText(rule.ClientName);
        return rule.ByOperator ? hash.Add(ulong.MaxValue) : hash;
    }

    /// <summary>Returns the highest level at which a rule pauses a new job.</summary>
    public PauseLevel LevelFor(string client, UInt128 batch)
    {
        if (_rules.Count == 0)
        {
            return PauseLevel.None;
        }

        PauseLevel level = PauseLevel.None;
        foreach (Target target in (ReadOnlySpan<Target>)[new(client, 0), new(client, batch), new("", batch), new("", 0)])
        {
            if (Find(target) is { } rule && LevelOf(rule.Value) > level)
            {
                level = LevelOf(rule.Value);
            }
        }

        return level;
    }

    /// <summary>Whether a rule for all clients names this batch or, if its key is zero, whether there is any such rule.</summary>
    public bool HasRuleForAllClients(UInt128 batch) => batch != 0
        ? _byTarget.ContainsKey(new Target("", batch))
        : Pool.Kinds.Any(kind => _counts.ContainsKey(kind with { Client = "" }));

    /// <summary>Adds a rule. An operator's rule replaces a client's own for the same target, whatever the limits.</summary>
    public Code Add(Pause rule)
    {
        if (Find(Target.Of(rule)) is { } existing)
        {
            if (LevelOf(existing.Value) >= LevelOf(rule))
            {
                return Code.Duplicate;
            }

            Unlink(existing);
        }
        else if (!HasRoomFor(rule))
        {
            return Code.TooManyPauses;
        }

        Restore(rule);
        return Code.Ok;
    }

    /// <summary>Adds a rule regardless of the limits. Of its fields, keeps only those that matter.</summary>
    public void Restore(Pause rule)
    {
        rule = new() { BatchKey = rule.BatchKey, Name = rule.Name, ClientName = rule.ClientName, ByOperator = rule.ByOperator };
        var target = Target.Of(rule);
        UInt128 hash = Hash(new StateHash(StateHash.ItemKind.Pause), rule).Finish();
        LinkedListNode<Pause> node = _rules.AddLast(rule);
        bool isNewTarget = _byTarget.TryAdd(target, (node, hash));
        Invariant.That(isNewTarget, "a target has one rule");
        Checksum += hash;
        foreach (Target wider in target.Wider)
        {
            ref HashSet<Target>? narrower = ref CollectionsMarshal.GetValueRefOrAddDefault(_narrower, wider, out _);
            narrower ??= [];
            narrower.Add(target);
        }

        Count(rule, 1);
    }

    /// <summary>Removes a rule and all narrower rules that it contains. Only an operator removes an operator's rules.</summary>
    public Code Remove(Pause rule)
    {
        var outer = Target.Of(rule);
        bool isEverything = outer == new Target("", 0);
        int before = _rules.Count;
        if (isEverything && rule.ByOperator)
        {
            Clear();
        }

        Target[] targets = isEverything ? [.. _byTarget.Keys] : [outer, .. _narrower.GetValueOrDefault(outer) ?? []];
        foreach (Target target in targets)
        {
            if (Find(target) is { } existing && LevelOf(existing.Value) <= LevelOf(rule))
            {
                Unlink(existing);
            }
        }

        return _rules.Count < before ? Code.Ok : Code.Duplicate;
    }

    private LinkedListNode<Pause>? Find(Target target) => _byTarget.GetValueOrDefault(target).Node;

    private bool HasRoomFor(Pause rule) =>
        _rules.Count < MaxRules && Pool.Of(rule).All(pool => _counts.GetValueOrDefault(pool) < pool.Size);

    private void Clear()
    {
        _rules.Clear();
        _byTarget.Clear();
        _narrower.Clear();
        _counts.Clear();
        _fullPools = 0;
        Checksum = 0;
    }

    private void Unlink(LinkedListNode<Pause> node)
    {
        var target = Target.Of(node.Value);
        Checksum -= _byTarget[target].Hash;
        _byTarget.Remove(target);
        _rules.Remove(node);
        foreach (Target wider in target.Wider)
        {
            HashSet<Target> narrower = _narrower[wider];
            bool isRemoved = narrower.Remove(target);
            if (isRemoved && narrower.Count == 0)
            {
                _narrower.Remove(wider);
            }
        }

        Count(node.Value, -1);
    }

    private void Count(Pause rule, int delta)
    {
        foreach (Pool pool in Pool.Of(rule))
        {
            int before = _counts.GetValueOrDefault(pool);
            int after = before + delta;
            bool wasFull = before >= pool.Size;
            bool isFull = after >= pool.Size;
            if (isFull != wasFull)
            {
                _fullPools += isFull ? 1 : -1;
            }

            _counts[pool] = after;
            if (after == 0)
            {
                _counts.Remove(pool);
            }
        }
    }

    private static PauseLevel LevelOf(Pause rule) => rule.ByOperator ? PauseLevel.Operator : PauseLevel.Owner;

    /// <summary>What a rule applies to. Empty and zero mean any.</summary>
    private readonly record struct Target(string Client, UInt128 Batch)
    {
        public static Target Of(Pause rule) => new(rule.ClientName, rule.BatchKey.ToUInt128());

        /// <summary>The targets that contain a client's part of a batch: the client, and the batch. Others have none.</summary>
        public Target[] Wider => Batch != 0 && Client.Length > 0 ? [new(Client, 0), new("", Batch)] : [];
    }

    /// <summary>
    /// Rules that share a limit. Clients never use up the operators' rules, and rules for batches never those for whole clients.
    /// </summary>
    /// <param name="Level">Who made the rules.</param>
    /// <param name="HasBatch">Whether they name a batch.</param>
    /// <param name="Client">The client that they name, or null to count those of all.</param>
    private readonly record struct Pool(PauseLevel Level, bool HasBatch, string? Client)
    {
        public static readonly Pool[] Kinds =
            [.. from level in (PauseLevel[])[PauseLevel.Owner, PauseLevel.Operator]
                from hasBatch in (bool[])[false, true]
                select new Pool(level, hasBatch, null)];

        public int Size => Client is null ? Limits.MaxPausesPerKind : Limits.MaxPausesPerClient;

        public static Pool[] Of(Pause rule) =>
            [new(LevelOf(rule), !rule.BatchKey.IsEmpty, null), new(LevelOf(rule), !rule.BatchKey.IsEmpty, rule.ClientName)];
    }
}

/// <summary>Who has paused a job. Resuming it needs at least the same level.</summary>
internal enum PauseLevel
{
    None,
    Owner,
    Operator,
}
