using JobNode.Api.Queries;
using JobNode.Jobs.Queries;

namespace JobNode.Api.Changes;

/// <summary>
/// Remembers, on the leader, which jobs each recent dry run counted, so that the confirmed change affects only those. Running the
/// filter again could select others, since jobs arrive and change state while the user reads the prompt.
/// </summary>
internal sealed class DryRuns(TimeProvider time)
{
    /// <summary>
    /// This holds three dry runs over a full cluster, or thousands of small ones. Beyond it, a client loses its oldest.
    /// </summary>
    public const long MaxBytesPerClient = 10 << 20;

    /// <summary>Beyond this, the client that holds the most loses its oldest.</summary>
    public const long MaxBytes = 64 << 20;

    public static readonly TimeSpan Lifetime = TimeSpan.FromMinutes(10);

    /// <summary>Guards all fields.</summary>
    private readonly Lock _lock = new();
    private readonly Dictionary<string, LinkedListNode<Entry>> _byId = [];
    private readonly Dictionary<string, Share> _byClient = [];

    public long Bytes { get; private set; }

    /// <returns>The dry run's ID.</returns>
    public string Add(string client, DryRun run)
    {
        string id = Guid.NewGuid().ToString("N");
        lock (_lock)
        {
            if (!_byClient.TryGetValue(client, out Share? own))
            {
                own = new Share();
                _byClient.Add(client, own);
            }

            // Otherwise the timer would keep the request's context alive.
            using (ExecutionContext.SuppressFlow())
            {
                ITimer expiry = time.CreateTimer(_ => Remove(id), null, Lifetime, Timeout.InfiniteTimeSpan);
                _byId.Add(id, own.Runs.AddLast(new Entry(id, client, run, expiry)));
            }

            own.Bytes += run.Bytes;
            Bytes += run.Bytes;
            while (own.Bytes > MaxBytesPerClient || Bytes > MaxBytes)
            {
                Share largest = own.Bytes > MaxBytesPerClient ? own : _byClient.Values.MaxBy(share => share.Bytes)!;
                Remove(largest.Runs.First!.Value.Id);
            }
        }

        return id;
    }

    /// <summary>Returns null if the dry run has expired, or is of another term.</summary>
    public DryRun? Find(string id, long term)
    {
        lock (_lock)
        {
            return _byId.GetValueOrDefault(id)?.Value.Run is { } run && run.Term == term ? run : null;
        }
    }

    private void Remove(string id)
    {
        lock (_lock)
        {
            if (!_byId.Remove(id, out LinkedListNode<Entry>? node))
            {
                return;
            }

            (_, string client, DryRun run, ITimer expiry) = node.Value;
            expiry.Dispose();
            Share share = _byClient[client];
            share.Runs.Remove(node);
            share.Bytes -= run.Bytes;
            Bytes -= run.Bytes;
            if (share.Runs.Count == 0)
            {
                _byClient.Remove(client);
            }
        }
    }

    private sealed record Entry(string Id, string Client, DryRun Run, ITimer Expiry);

    private sealed class Share
    {
        /// <summary>The client's dry runs, oldest first.</summary>
        public LinkedList<Entry> Runs { get; } = [];

        public long Bytes { get; set; }
    }
}

/// <param name="Request">Identifies the caller, the action and its parameters.</param>
/// <param name="Term">The raft term of the dry run. It is valid only in that term, because <paramref name="Jobs"/> refers to
/// slots in the leader's tables, which a snapshot may replace afterwards.</param>
/// <param name="Selection">The selection, with the client that it resolved to.</param>
/// <param name="Candidates">Finds the counted jobs, among others, even if they have started or resumed since.</param>
/// <param name="Jobs">The jobs that were counted.</param>
internal sealed record DryRun(string Request, long Term, Selection Selection, JobReader Candidates, JobSet Jobs)
{
    /// <summary>
    /// The estimated memory use. The request's text counts several times, since the selection and the search also hold it.
    /// </summary>
    public long Bytes { get; } = 1024 + (8L * Request.Length) + (16L * (Candidates.Ids?.Length ?? 0)) + Jobs.Bytes;
}
