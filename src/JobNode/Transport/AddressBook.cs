using System.Collections.Immutable;
using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Transport;

/// <summary>The current addresses of the voters, by name, and what each understands (Member.protocol). They are kept on disk, so
/// that a restarted node finds the others, and knows what may be written to the log while one is still away.</summary>
internal sealed class AddressBook
{
    private readonly DataDirectory _directory;
    private readonly BackgroundWriter? _writer;
    private readonly string _self;
    private readonly Lock _lock = new();

    /// <summary>The last known address of each voter. Another node may run there now.</summary>
    private ImmutableDictionary<string, string> _addresses;

    /// <summary>Who was last heard at each address.</summary>
    private ImmutableDictionary<string, string> _names;
    private ImmutableDictionary<string, uint> _protocols;
    private IReadOnlyCollection<string> _voters;
    private IReadOnlyList<string> _saved;

    /// <summary>Addresses of voters that were removed during this run, until a node is heard there.</summary>
    private ImmutableHashSet<string> _retired = [];

    /// <param name="directory">Where the book is kept.</param>
    /// <param name="self">This node.</param>
    /// <param name="writer">Null to write on the caller's thread.</param>
    public AddressBook(DataDirectory directory, NodeAddress self, BackgroundWriter? writer = null)
    {
        (_directory, _writer, _self, _saved) = (directory, writer, directory.VoterName!.Authority, directory.KnownVoters);

        // A line has the name, the protocol if known, and the address. Up to version 0.3, it had only the address, which was also
        // the name. The disk may have changed it.
        string[][] lines = [.. _saved.Select(line => line.Split(' '))
            .Where(fields => Uri.TryCreate($"http://{fields[^1]}/", UriKind.Absolute, out _))];
        _addresses = lines.ToImmutableDictionary(fields => fields[0], fields => fields[^1]);
        _names = ImmutableDictionary.CreateRange(
            lines.DistinctBy(fields => fields[^1]).Select(fields => KeyValuePair.Create(fields[^1], fields[0])));
        _protocols = lines.Where(fields => fields.Length > 2)
            .ToImmutableDictionary(fields => fields[0], fields => uint.TryParse(fields[1], out uint known) ? known : 0);
        _voters = [.. _addresses.Keys];
        MovedFrom = Find(_self) is { } last && last != self.Cluster ? last : null;
        Set(_self, self.Cluster);
    }

    /// <summary>Where this node ran before, or null if it has not moved.</summary>
    public string? MovedFrom { get; }

    /// <summary>The addresses of the last known voters.</summary>
    public IEnumerable<string> VoterAddresses => _voters.Select(Find).OfType<string>();

    public bool HasVoters => _voters.Count > 0;

    public bool IsVoter(string name) => _voters.Contains(name);

    public bool IsRetired(string address) => _retired.Contains(address);

    /// <summary>Returns null if nobody has said yet where this voter is.</summary>
    public string? Find(string name) =>
        _addresses.GetValueOrDefault(name) is { } address && _names.GetValueOrDefault(address) == name ? address : null;

    /// <summary>Returns the last address of a voter, or its name if it never had one.</summary>
    public string AddressOf(string name) => _addresses.GetValueOrDefault(name, name);

    /// <summary>Returns what a voter understood when it was last heard; 0 if unknown.</summary>
    public uint ProtocolOf(string name) => _protocols.GetValueOrDefault(name);

    public void Learn(string name, string address)
    {
        if ((Find(name) != address || IsRetired(address)) && name != _self)
        {
            Set(name, address);
        }
    }

    public void LearnVoters(IReadOnlyCollection<string> names)
    {
        lock (_lock)
        {
            if (names.Count == 0 || names.SequenceEqual(_voters))
            {
                return;
            }

            _retired = _retired.Union(_voters.Except(names).Select(Find).OfType<string>());
            _voters = names;

            // Up to version 0.3, the address was the name.
            foreach (string name in names.Where(name => name.Contains(':', StringComparison.Ordinal)
                && !_addresses.ContainsKey(name) && !_names.ContainsKey(name)))
            {
                (_addresses, _names) = (_addresses.SetItem(name, name), _names.SetItem(name, name));
            }

            Save();
        }
    }

    /// <summary>Remembers what the voters understand, apart from those that the leader has never heard from.</summary>
    public void LearnProtocols(IEnumerable<Member> voters)
    {
        lock (_lock)
        {
            _protocols = _protocols.SetItems(voters.Where(voter => voter.Protocol > 0)
                .Select(voter => KeyValuePair.Create(VoterName.Of(voter), voter.Protocol)));
            Save();
        }
    }

    private void Set(string name, string address)
    {
        lock (_lock)
        {
            // Whoever had this address before is somewhere else now, and will say where, or has lost its data. This node knows
            // best where it is: a leader that has just been elected may still name a voter that was here before.
            _addresses = _addresses.SetItem(name, address);
            _retired = _retired.Remove(address);
            _names = _names.SetItem(address, address == _addresses.GetValueOrDefault(_self) ? _self : name);
            Save();
        }
    }

    private void Save()
    {
        string[] known = [.. _voters.Where(_addresses.ContainsKey).Order(StringComparer.Ordinal)
            .Select(name => ProtocolOf(name) is > 0 and var protocol
                ? $"{name} {protocol} {_addresses[name]}"
                : $"{name} {_addresses[name]}")];
        if (known.SequenceEqual(_saved))
        {
            return;
        }

        _saved = known;
        if (_writer is null)
        {
            Write(known);
        }
        else
        {
            _writer.Post(this, () => Write(known));
        }
    }

    private void Write(string[] known)
    {
        try
        {
            _directory.KnownVoters = known;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // NodeCondition reports a disk that is full or fails. The leader's next report leads to another attempt.
            lock (_lock)
            {
                _saved = [];
            }
        }
    }
}
