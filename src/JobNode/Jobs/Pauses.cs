using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>Pause rules, oldest first. New jobs of a matching client or batch are enqueued in the paused state.</summary>
internal sealed class Pauses
{
    private readonly List<Pause> _rules = [];
    private readonly Dictionary<Target, Pause> _byTarget = [];

    public IReadOnlyList<Pause> All => _rules;

    /// <summary>A command names its client both ways. This keeps only the fields that the rules in force know.</summary>
    public static Pause Normalize(Pause rule, bool areClientsNamed)
    {
        var normalized = new Pause { BatchKey = rule.BatchKey, Name = rule.Name };
        if (areClientsNamed)
        {
            (normalized.ClientName, normalized.ByOperator) = (rule.ClientName, rule.ByOperator);
        }
        else if (rule.HasClient)
        {
            normalized.Client = rule.Client;
        }

        return normalized;
    }

    /// <summary>Returns the strongest hold that a rule puts on a new job.</summary>
    /// <param name="job">The enqueue command.</param>
    /// <param name="areClientsNamed">See <see cref="Clients.AreNamed"/>.</param>
    public Hold HoldOn(Job job, bool areClientsNamed)
    {
        if (_rules.Count == 0)
        {
            return Hold.None;
        }

        UInt128 batch = job.BatchKey.ToUInt128();
        Target client = areClientsNamed ? new(null, Clients.NameOf(job), 0) : new(job.Client, "", 0);
        Hold hold = Hold.None;
        foreach (Target target in (ReadOnlySpan<Target>)
            [client, client with { Batch = batch }, new(null, "", batch), new(null, "", 0)])
        {
            hold = _byTarget.TryGetValue(target, out Pause? rule) && HoldOf(rule) > hold ? HoldOf(rule) : hold;
        }

        return hold;
    }

    /// <summary>Adds a rule. An operator's rule replaces a client's own for the same target.</summary>
    public Code Add(Pause rule, int maxRules = Limits.MaxPauses)
    {
        if (_byTarget.TryGetValue(Target.Of(rule), out Pause? existing))
        {
            if (HoldOf(existing) >= HoldOf(rule))
            {
                return Code.Duplicate;
            }

            _rules.Remove(existing);
        }
        else if (_rules.Count >= maxRules)
        {
            return Code.TooManyPauses;
        }

        _rules.Add(_byTarget[Target.Of(rule)] = rule);
        return Code.Ok;
    }

    /// <summary>Removes a rule and all narrower rules that it contains. Only an operator removes an operator's rules.</summary>
    public Code Remove(Pause rule)
    {
        var outer = Target.Of(rule);
        return _rules.RemoveAll(existing => outer.Contains(Target.Of(existing))
            && HoldOf(existing) <= HoldOf(rule)
            && _byTarget.Remove(Target.Of(existing))) > 0 ? Code.Ok : Code.Duplicate;
    }

    public StateHash AddToHash(StateHash hash)
    {
        foreach (Pause rule in _rules)
        {
            hash = hash.Add(rule.HasClient ? rule.Client + 1UL : 0).Add(rule.BatchKey.ToUInt128());
            hash = hash.AddText(rule.Name).AddText(rule.ClientName);
            hash = rule.ByOperator ? hash.Add(ulong.MaxValue) : hash;
        }

        return hash;
    }

    private static Hold HoldOf(Pause rule) => rule.ByOperator ? Hold.Operator : Hold.Owner;

    /// <summary>What a rule applies to. Null, empty and zero mean any.</summary>
    private readonly record struct Target(uint? Bucket, string Client, UInt128 Batch)
    {
        public static Target Of(Pause rule) =>
            new(rule.HasClient ? rule.Client : null, rule.ClientName, rule.BatchKey.ToUInt128());

        public bool Contains(Target inner) => (Bucket is null || Bucket == inner.Bucket)
            && (Client.Length == 0 || Client == inner.Client)
            && (Batch == 0 || Batch == inner.Batch);
    }
}

/// <summary>Who has paused a job. Only somebody of at least the same rank can resume it.</summary>
internal enum Hold
{
    None,
    Owner,
    Operator,
}
