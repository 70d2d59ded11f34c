using System.Text;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>Pause rules, oldest first. New jobs of a matching client or batch are enqueued in the paused state.</summary>
internal sealed class Pauses
{
    private readonly List<Pause> _pauses = [];

    public IReadOnlyList<Pause> All => _pauses;

    /// <summary>Whether any rule matches a new job.</summary>
    /// <param name="client">The job's client number.</param>
    /// <param name="batch">The job's batch key, or zero if it has none.</param>
    public bool Covers(int client, UInt128 batch) => _pauses.Exists(pause =>
        (!pause.HasClient || pause.Client == client)
            && (pause.BatchKey.IsEmpty || pause.BatchKey.ToUInt128() == batch));

    public Code Add(Pause pause)
    {
        if (_pauses.Exists(existing => IsWithin(existing, pause) && IsWithin(pause, existing)))
        {
            return Code.Duplicate;
        }

        if (_pauses.Count >= Limits.MaxPauses)
        {
            return Code.TooManyPauses;
        }

        _pauses.Add(pause);
        return Code.Ok;
    }

    /// <summary>Removes a rule and all narrower rules that it contains.</summary>
    public Code Remove(Pause pause) => _pauses.RemoveAll(existing => IsWithin(existing, pause)) > 0 ? Code.Ok : Code.Duplicate;

    public StateHash AddToHash(StateHash hash)
    {
        foreach (Pause pause in _pauses)
        {
            hash = hash.Add(pause.HasClient ? pause.Client + 1UL : 0).Add(pause.BatchKey.ToUInt128());
            hash = Encoding.UTF8.GetBytes(pause.Name).Aggregate(hash, (state, value) => state.Add((ulong)value));
        }

        return hash;
    }

    private static bool IsWithin(Pause inner, Pause outer) =>
        (!outer.HasClient || (inner.HasClient && inner.Client == outer.Client))
            && (outer.BatchKey.IsEmpty || inner.BatchKey == outer.BatchKey);
}
