using JobNode.Storage;

namespace JobNode.Transport;

/// <summary>A line of <see cref="DataDirectory.KnownVoters"/>: "name [protocol] address".</summary>
/// <param name="Name">The voter's name.</param>
/// <param name="Address">Its last known address.</param>
/// <param name="Protocol">The protocol version that it last reported; 0 if unknown.</param>
internal sealed record VoterLine(string Name, string Address, uint Protocol = 0)
{
    /// <summary>Up to version 0.3, a line held only the address, which was also the name.</summary>
    public bool IsAddressOnly { get; private init; }

    public string Text => this switch
    {
        { IsAddressOnly: true } => Address,
        { Protocol: 0 } => $"{Name} {Address}",
        _ => $"{Name} {Protocol} {Address}",
    };

    /// <summary>Skips corrupt lines, and those that repeat a name.</summary>
    public static VoterLine[] ParseAll(IEnumerable<string> lines) =>
        [.. lines.Select(Parse).Where(voter => AddressBook.IsAddress(voter.Address)).DistinctBy(voter => voter.Name)];

    private static VoterLine Parse(string line)
    {
        string[] fields = line.Split(' ');
        uint protocol = fields.Length > 2 && uint.TryParse(fields[1], out uint known) ? known : 0;
        return new VoterLine(fields[0], fields[^1], protocol) { IsAddressOnly = fields.Length == 1 };
    }
}
