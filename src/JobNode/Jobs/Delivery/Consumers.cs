using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Delivery;

/// <summary>
/// The names of the clients that received results, interned for <see cref="PullRecord.Consumer"/>. They are only displayed, so
/// the numbers may differ between nodes.
/// </summary>
internal sealed class Consumers
{
    private readonly List<(string Name, int References)> _entries = [];
    private readonly Dictionary<string, int> _indexes = [];
    private readonly Stack<int> _free = [];

    public IEnumerable<ClientName> All =>
        _indexes.Select(entry => new ClientName { Client = (uint)entry.Value, Name = entry.Key });

    public string? NameOf(ushort number) => number == 0 ? null : _entries[number - 1].Name;

    /// <returns>The name's number; 0 if it is empty or the table is full.</returns>
    public ushort Acquire(string? name)
    {
        if (string.IsNullOrEmpty(name))
        {
            return 0;
        }

        if (!_indexes.TryGetValue(name, out int index))
        {
            if (_indexes.Count == Limits.MaxClients)
            {
                return 0;
            }

            if (!_free.TryPop(out index))
            {
                index = _entries.Count;
                _entries.Add(default);
            }

            _indexes.Add(name, index);
        }

        _entries[index] = (name, _entries[index].References + 1);
        return (ushort)(index + 1);
    }

    public void Release(ushort number)
    {
        if (number == 0)
        {
            return;
        }

        int index = number - 1;
        (string name, int references) = _entries[index];
        _entries[index] = (name, references - 1);
        if (references == 1)
        {
            _indexes.Remove(name);
            _free.Push(index);
        }
    }
}
