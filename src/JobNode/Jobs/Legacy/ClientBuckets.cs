// Needed for data of versions up to 0.11.
using System.Globalization;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Legacy;

/// <summary>
/// Until the NameClients command, a client's number is a hash bucket that several names may share. The names seen in a bucket are
/// only displayed, so they are excluded from the state checksum.
/// </summary>
internal sealed class ClientBuckets
{
    public const int Count = 1024;

    private const int MaxNamesPerBucket = 4;

    private readonly string[]?[] _names = new string[Count][];

    public ClientBuckets(IEnumerable<ClientName>? names = null)
    {
        foreach (ClientName name in names ?? [])
        {
            Add((int)name.Client, name.Name);
        }
    }

    /// <summary>All names, oldest first within each bucket.</summary>
    public IEnumerable<ClientName> All => Enumerable.Range(0, Count).SelectMany(
        bucket => Of(bucket).Reverse().Select(name => new ClientName { Client = (uint)bucket, Name = name }));

    /// <summary>Returns the names seen in a bucket, most recent first.</summary>
    public IReadOnlyList<string> Of(int bucket) => _names[bucket] ?? [];

    /// <summary>Returns the text that stands for a bucket where a name is needed.</summary>
    public static string KeyOf(uint bucket) => bucket.ToString(CultureInfo.InvariantCulture);

    /// <summary>Records the name that a new job comes with, and returns the <see cref="KeyOf"/> its bucket.</summary>
    public string Identify(Job command)
    {
        Add((int)command.Client, command.ClientName);
        return KeyOf(command.Client);
    }

    /// <summary>The command carries the leader's names, because they were not part of the checksum and so might differ.</summary>
    public Command ToCommand() => new()
    {
        NameClients = new NameClients
        {
            Names = { All.Select(known => new ClientName(known) { Name = ClientAccount.Normalize(known.Name) }) },
        },
    };

    /// <summary>Returns the names in a bucket joined with "or"; empty if none are known.</summary>
    public string Describe(int bucket) => string.Join(" or ", Of(bucket));

    public int[] Find(string name) => [.. Enumerable.Range(0, Count).Where(bucket => Of(bucket).Contains(name))];

    private void Add(int bucket, string name)
    {
        Invariant.That(bucket is >= 0 and < Count, "the client is within bounds");
        IReadOnlyList<string> existing = Of(bucket);
        if (name.Length > 0 && !existing.Contains(name))
        {
            _names[bucket] = [name, .. existing.Take(MaxNamesPerBucket - 1)];
        }
    }
}
