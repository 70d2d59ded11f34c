using JobNode.Jobs.Legacy;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs.Sharing;

/// <summary>
/// The clients that have jobs. A new client gets the lowest free number, so all nodes agree on it whatever their history. A
/// client is forgotten with its last job.
/// </summary>
/// <remarks>
/// A job stores its client's number, because a name would not fit in its 128 bytes. In the code, <c>Client</c> is the name,
/// and <c>ClientNumber</c> the number. Only the messages of the log have an older field <c>Client</c> for the number.
/// </remarks>
internal sealed class Clients
{
    private readonly List<ClientAccount?> _byNumber = [];
    private readonly Dictionary<string, ClientAccount> _byName = [];

    /// <summary>The unused numbers below the length of <see cref="_byNumber"/>.</summary>
    private readonly SortedSet<int> _free = [];

    /// <summary>Says what the numbers stand for while older rules are in force; otherwise null.</summary>
    public ClientBuckets? Buckets { get; set; }

    public int Count => _byNumber.Count - _free.Count;

    public IEnumerable<ClientAccount> All => _byNumber.OfType<ClientAccount>();

    /// <summary>No client has this number or a higher one.</summary>
    public int NumberLimit => _byNumber.Count;

    /// <summary>The sum of the named clients' hashes.</summary>
    public UInt128 Checksum { get; private set; }

    /// <summary>The client with a number that is in use.</summary>
    public ClientAccount this[int number]
    {
        get
        {
            if (Find(number) is { } account)
            {
                return account;
            }

            if (Buckets is null)
            {
                throw new InvariantException("a job has no client");
            }

            return GetOrCreate(number);
        }
    }

    public ClientAccount? Find(int number) => (uint)number < _byNumber.Count ? _byNumber[number] : null;

    public ClientAccount? Find(string name) => _byName.GetValueOrDefault(name);

    /// <summary>Returns the client that a new job would belong to, or null if that has no jobs yet.</summary>
    public ClientAccount? Find(Job command) => Buckets is null ? Find(NameOf(command)) : Find((int)command.Client);

    /// <summary>Returns the numbers of the clients with this name. Only <see cref="Buckets"/> yield more than one.</summary>
    public int[] NumbersOf(string name)
    {
        if (Buckets is not null)
        {
            return Buckets.Find(name);
        }

        return Find(name) is { } account ? [account.Number] : [];
    }

    /// <summary>Returns the display name for a job's client, or null if it is unknown.</summary>
    public string? NameOf(int number)
    {
        string name = Buckets?.Describe(number) ?? this[number].Name;
        return name.Length > 0 ? name : null;
    }

    public static string NameOf(Job command) => command.ClientName.Length > 0 ? command.ClientName : "unknown";

    /// <summary>Returns the name by which pause rules know a new job's client.</summary>
    public string Identify(Job command) => Buckets?.Identify(command) ?? NameOf(command);

    /// <summary>Whether a job is known to belong to another client.</summary>
    public bool IsForeign(in JobRecord job, string name) => Buckets is null && NameOf(job.ClientNumber) != name;

    /// <summary>Returns the number for a new job's client, and registers its name if it is new.</summary>
    public int Register(Job command)
    {
        if (Buckets is not null)
        {
            return (int)command.Client;
        }

        if (Find(command) is { } known)
        {
            return known.Number;
        }

        int number = _free.Count > 0 ? _free.Min : _byNumber.Count;
        Add(number, NameOf(command));
        return number;
    }

    /// <summary>Adds a client, or names one that has only a number.</summary>
    public ClientAccount Add(int number, string name)
    {
        ClientAccount account = GetOrCreate(number);
        account.Name = name;
        if (name.Length > 0)
        {
            bool isNewName = _byName.TryAdd(name, account);
            Invariant.That(isNewName, "clients have distinct names");
        }

        Checksum += Hash(account);
        return account;
    }

    /// <summary>Subtracts an evicted job.</summary>
    /// <returns>True if its client is now forgotten.</returns>
    public bool RemoveJob(int number)
    {
        ClientAccount account = this[number];
        account.Jobs--;
        bool isForgotten = account.Jobs == 0 && Buckets is null;
        if (isForgotten)
        {
            Remove(account);
        }

        return isForgotten;
    }

    public void Remove(ClientAccount account)
    {
        Checksum -= Hash(account);
        _byName.Remove(account.Name);
        _byNumber[account.Number] = null;
        _free.Add(account.Number);
    }

    private static UInt128 Hash(ClientAccount account) =>
        new StateHash(StateHash.ItemKind.Client).Add((ulong)account.Number).AddText(account.Name).Finish();

    private ClientAccount GetOrCreate(int number)
    {
        Invariant.That(number is >= 0 and < Limits.MaxClients, "the client is within bounds");
        while (_byNumber.Count <= number)
        {
            _free.Add(_byNumber.Count);
            _byNumber.Add(null);
        }

        if (_byNumber[number] is null)
        {
            _free.Remove(number);
            _byNumber[number] = new ClientAccount(number);
        }

        return _byNumber[number]!;
    }
}
