using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs.Batches;

/// <summary>
/// The senders that have begun to fill a batch and have not finished. Whether one is still alive is not replicated: only the
/// leader hears its heartbeats.
/// </summary>
/// <remarks>
/// Without this record, a batch would look done whenever the cluster computes faster than a client sends, and forever if that
/// client dies. Keeping the heartbeats out of the log saves entries, and keeps clocks out of the state.
/// </remarks>
internal sealed class Senders
{
    /// <summary>The senders by batch, client and source. They are never modified, so a snapshot may share them.</summary>
    private readonly Dictionary<UInt128, Dictionary<string, Dictionary<string, Sender>>> _byBatch = [];
    private readonly Dictionary<string, int> _countByClient = [];

    public int Count { get; private set; }

    /// <summary>Whether some new sender would be refused.</summary>
    public bool IsFull => Count >= Limits.MaxSenders
        || (Count >= Limits.MaxSendersPerClient && _countByClient.ContainsValue(Limits.MaxSendersPerClient));

    /// <summary>The sum of the senders' hashes.</summary>
    public UInt128 Checksum { get; private set; }

    /// <summary>The batches that have a sender, by client name.</summary>
    public BatchIndex<string> Batches { get; } = new();

    public IEnumerable<Sender> All => _byBatch.Keys.SelectMany(batch => Of(batch, client: null));

    /// <summary>Returns a batch's senders in no particular order: those of one client, or all if that is null.</summary>
    public IEnumerable<Sender> Of(UInt128 batch, string? client)
    {
        if (_byBatch.GetValueOrDefault(batch) is not { } clients)
        {
            return [];
        }

        if (client is null)
        {
            return clients.Values.SelectMany(sources => sources.Values);
        }

        return clients.GetValueOrDefault(client)?.Values ?? Enumerable.Empty<Sender>();
    }

    public Sender? Find(UInt128 batch, string client, string source) =>
        _byBatch.GetValueOrDefault(batch)?.GetValueOrDefault(client)?.GetValueOrDefault(source);

    /// <summary>Whether a client is a sender of a batch or, if its key is zero, of any.</summary>
    public bool Has(string client, UInt128 batch) =>
        _countByClient.ContainsKey(client) && (batch == UInt128.Zero || Of(batch, client).Any());

    /// <summary>Adds a sender. One that repeats an earlier run replaces it.</summary>
    public Code Add(Sender sender)
    {
        Remove(sender);
        if (Count >= Limits.MaxSenders || _countByClient.GetValueOrDefault(sender.Client) >= Limits.MaxSendersPerClient)
        {
            return Code.TooManySenders;
        }

        UInt128 batch = sender.BatchKey.ToUInt128();
        _byBatch.TryAdd(batch, []);
        _byBatch[batch].TryAdd(sender.Client, []);
        _byBatch[batch][sender.Client].Add(sender.Source, sender);
        Batches.Add(sender.Client, batch);
        _countByClient[sender.Client] = _countByClient.GetValueOrDefault(sender.Client) + 1;
        Count++;
        Checksum += Hash(sender);
        return Code.Ok;
    }

    /// <summary>Removes the sender with this batch, client and source.</summary>
    public Code Remove(Sender sender)
    {
        UInt128 batch = sender.BatchKey.ToUInt128();
        if (_byBatch.GetValueOrDefault(batch) is not { } clients || clients.GetValueOrDefault(sender.Client) is not { } sources)
        {
            return Code.Duplicate;
        }

        if (!sources.Remove(sender.Source, out Sender? removed))
        {
            return Code.Duplicate;
        }

        if (sources.Count == 0)
        {
            clients.Remove(sender.Client);
            Batches.Remove(sender.Client, batch, isLast: clients.Count == 0);
        }

        if (clients.Count == 0)
        {
            _byBatch.Remove(batch);
        }

        _countByClient[sender.Client]--;
        if (_countByClient[sender.Client] == 0)
        {
            _countByClient.Remove(sender.Client);
        }

        Count--;
        Checksum -= Hash(removed);
        return Code.Ok;
    }

    private static UInt128 Hash(Sender sender) => new StateHash(StateHash.ItemKind.Sender)
        .Add(sender.BatchKey.ToUInt128())
        .Add(sender.Files)
        .Add(sender.LeaseMs ^ (ulong)sender.Run.ToUInt128())
        .AddText($"{sender.Client}\0{sender.Source}")
        .Finish();
}
