using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>
/// The names of clients by their numbers, which some of them may share. No outcome depends on the names, so they are not part of
/// the digest.
/// </summary>
internal sealed class ClientNames
{
    private readonly string[]?[] _names = new string[Limits.MaxClients][];

    /// <summary>All names, those of each number from the first to the latest.</summary>
    public IEnumerable<ClientName> All => Enumerable.Range(0, Limits.MaxClients).SelectMany(
        client => Of(client).Reverse().Select(name => new ClientName { Client = (uint)client, Name = name }));

    /// <summary>The names of the clients with this number, the latest first.</summary>
    public IReadOnlyList<string> Of(int client) => _names[client] ?? [];

    public void Add(int client, string name)
    {
        IReadOnlyList<string> existing = Of(client);
        if (name.Length > 0 && !existing.Contains(name))
        {
            _names[client] = [name, .. existing.Take(Limits.MaxNamesPerClient - 1)];
        }
    }

    /// <summary>Names the clients with this number; null if unknown.</summary>
    public string? Describe(int client) => Of(client) is { Count: > 0 } names ? string.Join(" or ", names) : null;
}
