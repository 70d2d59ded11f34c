using System.Globalization;
using JobNode.Jobs;

namespace JobNode.Hashing.Chains;

/// <summary>
/// The state of a time lock whose chains are computed by a cluster. Its serialized form is secret: it opens the lock without any
/// work.
/// </summary>
/// <remarks>
/// A chain has one job at a time, and is confirmed once two results in a row agree. A faulty node could be wrong twice alike, and
/// no record says which nodes have worked on a job. So each quarantine begins a new <b>epoch</b>, and only a job that was planned
/// in the current one can confirm a chain.
/// </remarks>
internal sealed class ClusterLockState
{
    /// <summary>How many results in a row must agree.</summary>
    public const int Copies = 2;

    /// <summary>Version 0.34 would send the chains of newer progress as ordinary jobs, so it must not know that header.</summary>
    private const string Header = "jobnode-lock-on-cluster 2";
    private const string HeaderWithoutKey = "jobnode-lock-on-cluster 1";
    private const string ClusterLabel = "cluster=";

    private readonly Chain[] _chains;
    private readonly HashSet<string> _quarantines;

    /// <param name="starts">The start of each chain.</param>
    /// <param name="iterations">The length of each chain.</param>
    /// <param name="quarantines">See <see cref="AddQuarantines"/>.</param>
    public ClusterLockState(Digest512[] starts, ulong iterations, IEnumerable<string> quarantines)
    {
        Iterations = iterations;
        _quarantines = [.. quarantines];
        _chains = Array.ConvertAll(starts, start => new Chain(start, Attempt: 0, Epoch, Agreed: 0, End: default));
    }

    public ulong Iterations { get; }

    /// <summary>The ID of the cluster that the chains were last sent to; empty if it had none.</summary>
    public string ClusterId { get; set; } = "";

    /// <summary>The key of its secret jobs. Null if a version up to 0.34 has begun the lock, with ordinary jobs.</summary>
    public string? Key { get; init; }

    public int Count => _chains.Length;

    public Digest512[] Starts => Array.ConvertAll(_chains, chain => chain.Start);

    /// <summary>The last result of each chain.</summary>
    public Digest512[] Ends => Array.ConvertAll(_chains, chain => chain.End);

    /// <summary>The indexes of the chains that need another job.</summary>
    public IEnumerable<int> Unconfirmed => Enumerable.Range(0, Count).Where(chain => !IsConfirmed(chain));

    /// <summary>How many more results are needed, if all are right.</summary>
    public int JobsLeft => _chains.Sum(chain => Copies - chain.Agreed);

    /// <summary>How many results the whole lock needs, if all are right.</summary>
    public int TotalJobs => Copies * Count;

    /// <summary>How many jobs have been recorded or given up.</summary>
    public int PastJobs => _chains.Sum(chain => chain.Attempt);

    private int Epoch => _quarantines.Count;

    /// <summary>Returns null if the text is corrupt, or is other progress.</summary>
    public static ClusterLockState? Parse(string text)
    {
        string[][]? withKey = ChecksummedText.Read(text, Header);
        if ((withKey ?? ChecksummedText.Read(text, HeaderWithoutKey)) is not
            [[_, _, var iterations, var cluster, .. var rest], .. var lines])
        {
            return null;
        }

        string? key = withKey is null ? null : rest[0];
        string[] quarantines = key is null ? rest : rest[1..];
        var state = new ClusterLockState(
            new Digest512[lines.Length], ulong.Parse(iterations, CultureInfo.InvariantCulture), quarantines)
        {
            ClusterId = cluster[ClusterLabel.Length..],
            Key = key,
        };
        foreach ((int i, string[] line) in lines.Index())
        {
            state._chains[i] = new(ToDigest(line[0]), ToNumber(line[1]), ToNumber(line[2]), ToNumber(line[3]), ToDigest(line[4]));
        }

        return state;

        static Digest512 ToDigest(string hex) => Digest512.From(Convert.FromHexString(hex));
        static int ToNumber(string digits) => int.Parse(digits, CultureInfo.InvariantCulture);
    }

    public bool IsConfirmed(int chain) => _chains[chain].Agreed == Copies;

    public ChainPiece PieceOf(int chain) => TimeLock.CreatePiece(_chains[chain].Start, 0, Iterations);

    /// <summary>Identifies a chain's current job. A command that resumes from an earlier state finds the same jobs.</summary>
    public string KeyOf(int chain) => $"{chain}.{_chains[chain].Attempt}.{_chains[chain].Epoch}";

    /// <summary>Takes the result of a chain's current job, and plans the next one.</summary>
    /// <returns>Whether it agrees with the previous result; null if there is none.</returns>
    public bool? Record(int chain, Digest512 end)
    {
        Chain before = _chains[chain];
        bool? agrees = before.Agreed == 0 ? null : end == before.End;
        _chains[chain] = before with { End = end, Agreed = agrees == true && before.Epoch == Epoch ? Copies : 1 };
        PlanNextJob(chain);
        return agrees;
    }

    /// <summary>Gives up a chain's current job.</summary>
    public void PlanNextJob(int chain) =>
        _chains[chain] = _chains[chain] with { Attempt = _chains[chain].Attempt + 1, Epoch = Epoch };

    /// <summary>Reopens the confirmed chains if there is a quarantine that this lock has not seen.</summary>
    /// <param name="quarantines">A word for each, without spaces.</param>
    /// <returns>Whether there is one.</returns>
    public bool AddQuarantines(IEnumerable<string> quarantines)
    {
        int before = Epoch;
        _quarantines.UnionWith(quarantines);
        if (Epoch == before)
        {
            return false;
        }

        foreach (int chain in Enumerable.Range(0, Count).Where(IsConfirmed))
        {
            _chains[chain] = _chains[chain] with { Agreed = 1, Epoch = Epoch };
        }

        return true;
    }

    public override string ToString()
    {
        string settings = $"{Iterations} {ClusterLabel}{ClusterId}";
        string start = Key is null ? $"{HeaderWithoutKey} {settings}" : $"{Header} {settings} {Key}";
        return ChecksummedText.Write(_chains
            .Select(chain => $"{chain.Start} {chain.Attempt} {chain.Epoch} {chain.Agreed} {chain.End}")
            .Prepend(string.Join(' ', _quarantines.Prepend(start))));
    }

    /// <param name="Start">Its input.</param>
    /// <param name="Attempt">How many jobs came before its current one.</param>
    /// <param name="Epoch">The epoch in which that was planned.</param>
    /// <param name="Agreed">How many results count towards <see cref="Copies"/>.</param>
    /// <param name="End">The last result.</param>
    private readonly record struct Chain(Digest512 Start, int Attempt, int Epoch, int Agreed, Digest512 End);
}
