using System.Runtime.InteropServices;

namespace JobNode.Jobs.Batches;

/// <summary>
/// The keys of all batches, and those of each client, in ascending order. A reader can therefore page through them
/// while they change, and never visits another client's. The index is rebuilt rather than stored.
/// </summary>
internal sealed class BatchIndex<TClient>
    where TClient : notnull
{
    private readonly SortedSet<UInt128> _all = [];
    private readonly Dictionary<TClient, SortedSet<UInt128>> _byClient = [];

    public void Add(TClient client, UInt128 batch)
    {
        ref SortedSet<UInt128>? keys = ref CollectionsMarshal.GetValueRefOrAddDefault(_byClient, client, out _);
        keys ??= [];
        if (keys.Add(batch))
        {
            _all.Add(batch);
        }
    }

    /// <param name="client">A client that has left the batch.</param>
    /// <param name="batch">The batch's key.</param>
    /// <param name="isLast">Whether no other client remains in it.</param>
    public void Remove(TClient client, UInt128 batch, bool isLast)
    {
        if (_byClient.TryGetValue(client, out SortedSet<UInt128>? keys))
        {
            bool isRemoved = keys.Remove(batch);
            if (isRemoved && keys.Count == 0)
            {
                _byClient.Remove(client);
            }
        }

        if (isLast)
        {
            _all.Remove(batch);
        }
    }

    /// <summary>Lazily enumerates the keys that are at least <paramref name="first"/>, in ascending order.</summary>
    public IEnumerable<UInt128> From(UInt128 first) => From(_all, first);

    /// <inheritdoc cref="From(UInt128)"/>
    public IEnumerable<UInt128> From(UInt128 first, TClient client) =>
        _byClient.TryGetValue(client, out SortedSet<UInt128>? keys) ? From(keys, first) : [];

    /// <summary>This is an iterator, because LINQ would ask the view for its count, which visits every key.</summary>
    private static IEnumerable<UInt128> From(SortedSet<UInt128> keys, UInt128 first)
    {
        foreach (UInt128 key in keys.GetViewBetween(first, UInt128.MaxValue))
        {
            yield return key;
        }
    }
}
