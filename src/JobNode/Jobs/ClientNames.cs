using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>
/// Maps client numbers to display names. Several clients can hash to the same number. Names never affect an outcome, so they are
/// excluded from the state digest.
/// </summary>
internal sealed class ClientNames
{
    private readonly string[]?[] _names = new string[Limits.MaxClients][];

    /// <summary>All names, oldest first within each client number.</summary>
    public IEnumerable<ClientName> All => Enumerable.Range(0, Limits.MaxClients).SelectMany(
        client => Of(client).Reverse().Select(name => new ClientName { Client = (uint)client, Name = name }));

    /// <summary>Returns the names seen for a client number, most recent first.</summary>
    public IReadOnlyList<string> Of(int client) => _names[client] ?? [];

    public void Add(int client, string name)
    {
        IReadOnlyList<string> existing = Of(client);
        if (name.Length > 0 && !existing.Contains(name))
        {
            _names[client] = [name, .. existing.Take(Limits.MaxNamesPerClient - 1)];
        }
    }

    /// <summary>Returns the names for a client number joined with "or", or null if none are known.</summary>
    public string? Describe(int client) => Of(client) is { Count: > 0 } names ? string.Join(" or ", names) : null;
}
