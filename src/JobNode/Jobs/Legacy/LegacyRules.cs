// Needed for logs and snapshots of versions up to 0.13.
using System.Globalization;
using Google.Protobuf.Collections;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs.Legacy;

/// <summary>
/// Makes the state machine behave like an older version's until two commands have been applied. Every log starts that way,
/// because nothing in it says which version wrote it.
/// <list type="bullet">
/// <item>Before NameClients (0.12), a client is a hash bucket, and fields that refer to names or operators are ignored.</item>
/// <item>Before UseFairLimits (0.14), all clients share fixed numbers of batches, pauses and empty pulls.</item>
/// </list>
/// </summary>
/// <remarks>
/// An old log must replay as it did. The differences are gathered here so that other classes need not have two modes. The main
/// exception is <see cref="Clients"/>, which still branches on whether numbers stand for buckets.
/// </remarks>
internal sealed class LegacyRules
{
    public const int MaxBatches = 10_000;
    public const int MaxPausesOfBuckets = 100;
    public const int MaxPauses = 10_000;

    private readonly JobTables _tables;

    public LegacyRules(JobTables tables)
    {
        _tables = tables;
        tables.Clients.Buckets = new ClientBuckets();
        tables.Pauses.MaxRules = MaxPausesOfBuckets;
        tables.Deliveries.Pulls.MaxEmpty = Limits.MaxEmptyPulls;
        tables.Capacity.Policy = new CapacityPolicy(BatchWeight: 0, ReservePercent: 0, MaxBatches);
    }

    public bool HasNamedClients => _tables.Clients.Buckets is null;

    public bool HasFairLimits { get; private set; }

    /// <summary>
    /// Whether the state may hold any of the <see cref="LegacyKeys"/>. This flag is excluded from the state checksum.
    /// </summary>
    public bool MayHaveOldKeys { get; set; } = true;

    /// <summary>Older versions reject a snapshot with a client or consumer that has this number or a higher one.</summary>
    public int MaxClients => HasNamedClients ? Limits.MaxClients : ClientBuckets.Count;

    /// <summary>The pause rules as older versions store them. They have this form only before NameClients.</summary>
    public IEnumerable<Pause> PausesOfBuckets => _tables.Pauses.All.Select(ToStoredForm);

    /// <summary>Returns a command without the fields that older voters ignore. The original is not modified.</summary>
    public Command Restrict(Command command)
    {
        if (HasNamedClients)
        {
            return command;
        }

        return command switch
        {
            { Pause: { } rule } => new Command { Pause = KeyByBucket(rule) },
            { Resume: { } rule } => new Command { Resume = KeyByBucket(rule) },
            { Change: { } change } => new Command { Change = Restrict(change), Caller = command.Caller },
            { Pull.Owner: not null } => new Command(command) { Pull = { Owner = null } },
            { Lease.Pull.Owner: not null } => new Command(command) { Lease = { Pull = { Owner = null } } },
            _ => command,
        };
    }

    /// <inheritdoc cref="Restrict(Command)"/>
    public Change Restrict(Change change) =>
        HasNamedClients || !change.ByOperator ? change : new Change(change) { ByOperator = false };

    /// <summary>Returns the owner that a pull would be restricted to.</summary>
    public Owner? Restrict(Owner? owner) => HasNamedClients ? owner : null;

    /// <summary>
    /// Turns each bucket that has jobs into a client. The jobs of a shared bucket cannot be told apart, so they stay together
    /// under a name such as "dev or production".
    /// </summary>
    public Code NameClients(NameClients command)
    {
        if (HasNamedClients)
        {
            return Code.Duplicate;
        }

        var buckets = new ClientBuckets(command.Names);
        Pause[] rules = [.. PausesOfBuckets];
        Clients clients = _tables.Clients;
        UseNames();
        for (int bucket = 0; bucket < ClientBuckets.Count; bucket++)
        {
            if (clients.Find(bucket) is { Jobs: > 0 })
            {
                string name = buckets.Describe(bucket);
                while (clients.Find(name) is not null)
                {
                    name += $" ({bucket})";
                }

                clients.Add(bucket, name);
                continue;
            }

            _tables.Queues.Pending.RemoveClient(bucket);
            if (clients.Find(bucket) is not null)
            {
                // Remove subtracts the client's hash from the checksum, so it must be added first.
                ClientAccount unused = clients.Add(bucket, "");
                clients.Remove(unused);
            }
        }

        // A shared bucket could not be paused, so a rule was meant for the bucket's first name.
        _tables.Pauses.Remove(new Pause());
        foreach (Pause rule in rules.Where(rule => !rule.HasClient || buckets.Of((int)rule.Client).Count > 0))
        {
            string name = rule.HasClient ? buckets.Of((int)rule.Client)[^1] : "";
            _tables.Pauses.Add(new Pause(rule) { ClientName = name });
        }

        return Code.Ok;
    }

    /// <summary>Replaces the limits that one client could use up for all.</summary>
    public Code UseFairLimits()
    {
        if (HasFairLimits)
        {
            return Code.Duplicate;
        }

        if (!HasNamedClients)
        {
            return Code.Stale;
        }

        HasFairLimits = true;
        _tables.Pauses.MaxRules = int.MaxValue;
        _tables.Deliveries.Pulls.MaxEmpty = Limits.MaxRecentEmptyPulls;
        _tables.Capacity.Policy = CapacityPolicy.Fair;
        return Code.Ok;
    }

    /// <summary>Finishes the hash of the state's scalars as older versions do, rule by rule. Null under fair limits.</summary>
    public UInt128? FinishScalars(StateHash hash)
    {
        if (HasFairLimits)
        {
            return null;
        }

        if (!HasNamedClients)
        {
            return PausesOfBuckets.Aggregate(hash, Pauses.Hash).Finish();
        }

        hash = hash.Add(_tables.Queues.Pending.FirstSequence);
        return _tables.Pauses.All.Aggregate(hash, Pauses.Hash).Finish();
    }

    /// <summary>
    /// No version with other keys can write to a log whose clients are named. So if the state then holds no key at all, it never
    /// again holds an old one. That is the case from the first entries of a new cluster.
    /// </summary>
    public void RuleOutOldKeys()
    {
        if (!MayHaveOldKeys || !HasNamedClients)
        {
            return;
        }

        int keys = _tables.Jobs.Keys.Count + _tables.Deliveries.Pulls.Records.Count + _tables.Batches.Count;
        MayHaveOldKeys = keys > 0;
    }

    /// <summary>Records the rules in force in a complete header, and converts it to the form that belongs to them.</summary>
    public void WriteTo(SnapshotHeader header)
    {
        header.HasNamedClients = HasNamedClients;
        header.HasFairLimits = HasFairLimits;
        if (!MayHaveOldKeys)
        {
            header.MayHaveOldKeys = false;
        }

        if (_tables.Clients.Buckets is { } buckets)
        {
            Replace(header.Clients, buckets.All);
            Replace(header.Pauses, PausesOfBuckets);
            Replace(header.Consumers, header.Consumers.Where(consumer => consumer.Client < MaxClients));
        }
    }

    /// <summary>The inverse of <see cref="WriteTo"/>, for an empty state.</summary>
    public void RestoreFrom(SnapshotHeader header)
    {
        MayHaveOldKeys = !header.HasMayHaveOldKeys || header.MayHaveOldKeys;
        if (header.HasNamedClients)
        {
            UseNames();
        }
        else
        {
            _tables.Clients.Buckets = new ClientBuckets(header.Clients);
            header.Clients.Clear();

            // Versions up to 0.11 store the fields of a newer leader's command, although they neither hash nor obey them.
            Replace(header.Pauses, header.Pauses.Select(KeyByBucket));
        }

        if (header.HasFairLimits)
        {
            Code code = UseFairLimits();
            Invariant.That(code == Code.Ok, "limits are fair only if clients have names");
        }

        // Up to 0.11, several consumers could share a number.
        Replace(header.Consumers, header.Consumers.GroupBy(
            consumer => consumer.Client,
            consumer => consumer.Name,
            (number, names) => new ClientName { Client = number, Name = string.Join(" or ", names.Reverse()) }));
    }

    /// <summary><see cref="Pauses"/> knows only names, so it gets <see cref="ClientBuckets.KeyOf"/> as one.</summary>
    private static Pause KeyByBucket(Pause rule) =>
        new() { BatchKey = rule.BatchKey, Name = rule.Name, ClientName = rule.HasClient ? ClientBuckets.KeyOf(rule.Client) : "" };

    /// <summary>Reverses <see cref="KeyByBucket"/>.</summary>
    private static Pause ToStoredForm(Pause rule)
    {
        if (rule.ClientName.Length == 0)
        {
            return rule;
        }

        return new Pause(rule) { Client = uint.Parse(rule.ClientName, CultureInfo.InvariantCulture), ClientName = "" };
    }

    private static void Replace<T>(RepeatedField<T> field, IEnumerable<T> items)
    {
        T[] copy = [.. items];
        field.Clear();
        field.Add(copy);
    }

    private void UseNames()
    {
        _tables.Clients.Buckets = null;
        _tables.Pauses.MaxRules = MaxPauses;
    }
}
