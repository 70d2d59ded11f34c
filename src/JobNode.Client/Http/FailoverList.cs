using JobNode.Client.Api;

namespace JobNode.Client.Http;

/// <summary>
/// Chooses the address of the next request: one that the user gave, or else that of a node which may vote.
/// </summary>
/// <remarks>
/// An advertised address may be private to the cluster's network, or lead to another cluster from here, as 127.0.0.1 does at the
/// end of a tunnel. So it is used only after its own status has shown a node ID of this cluster. A given address needs no such
/// proof: whatever cluster it leads to is the user's, also after a restore. The request for a status has the token, so without
/// TLS, an advertised address must first name the cluster in its greeting.
/// </remarks>
/// <param name="settings">Has the given addresses.</param>
/// <param name="probe">Returns the status at an address, or null if it gives none in time.</param>
/// <param name="greet">Asks an address without the token. Returns null if no node answers in time.</param>
internal sealed class FailoverList(
    ConnectionSettings settings, Func<Uri, Task<StatusResponse?>> probe, Func<Uri, Task<NodeGreeting?>> greet)
{
    private const int MaxDiscoveredProbes = 8;

    /// <summary>How often a client that uses a discovered address checks whether a given one is back.</summary>
    private static readonly TimeSpan ReturnInterval = TimeSpan.FromSeconds(30);

    private static readonly Version FirstToNameCluster = new(0, 36);

    /// <summary>Guards the fields below. Nothing is called under it.</summary>
    private readonly Lock _lock = new();
    private readonly HashSet<Uri> _foreign = [];
    private IReadOnlyList<Uri> _given = settings.Nodes;

    /// <summary>The next to probe come first.</summary>
    private Uri[] _discovered = [];
    private HashSet<string> _nodeIds = [];
    private string? _clusterId;

    /// <summary>The addresses of the nodes that are too old to name their cluster in a greeting.</summary>
    private HashSet<Uri> _oldNodes = [];
    private Uri _current = settings.Nodes[0];

    /// <summary>Completes when the search that a failure has begun is over.</summary>
    private Task _search = Task.CompletedTask;
    private long _checkedGivenAt;
    private long _refreshedAt = settings.Time.GetTimestamp();

    /// <summary>The target of the next request, unless a search is under way.</summary>
    public Uri Current => _current;

    public int Count => _given.Count + _discovered.Length;

    public bool KnowsOthers => Count > 1 || _nodeIds.Count > 1;

    public bool IsGiven(Uri node) => _given.Contains(node);

    /// <summary>Returns the target of the next request.</summary>
    public async ValueTask<Uri> ChooseAsync(CancellationToken cancellation)
    {
        await _search.WaitAsync(cancellation).ConfigureAwait(false);
        if (IsReturnDue())
        {
            // A dead address takes the whole timeout of a probe, for which no request should wait.
            _ = ReturnToGivenAsync();
        }

        return _current;
    }

    /// <summary>Begins to search for another address, unless a concurrent request already has.</summary>
    public void FailOver(Uri failed)
    {
        lock (_lock)
        {
            if (_current == failed && _search.IsCompleted && Count > 1)
            {
                _search = Task.Run(() => SearchAsync(failed));
            }
        }
    }

    /// <summary>Learns the nodes again in the background, so that a command that runs for days forgets removed ones.</summary>
    public void RefreshIfDue()
    {
        lock (_lock)
        {
            if (settings.Time.GetElapsedTime(_refreshedAt) < Discovery.Interval)
            {
                return;
            }

            _refreshedAt = settings.Time.GetTimestamp();
        }

        _ = FindAsync([_current], needsLeader: true);
    }

    /// <summary>Learns the nodes in a status.</summary>
    /// <returns>False if the address is a discovered one, and belongs to another cluster.</returns>
    public bool TryAdopt(Uri reporter, StatusResponse status)
    {
        string name = NodeAddress.NameOf(reporter);
        HashSet<string> ids = [.. status.Nodes.Select(node => node.Id).Append(status.Node.Id).Where(id => id is { Length: > 0 })];
        bool isOtherCluster = _nodeIds.Count > 0 && !_nodeIds.Overlaps(ids);
        if (!IsGiven(reporter) && (isOtherCluster || _nodeIds.Count == 0))
        {
            // A node that has not joined a cluster yet may still be one of ours.
            if (status.Leader is not null)
            {
                WarnOfForeign(reporter);
            }

            return false;
        }

        // Without a leader, a new node knows too little to tell which cluster it will belong to.
        if (isOtherCluster && status.Leader is null)
        {
            return true;
        }

        if (isOtherCluster)
        {
            settings.Warn($"{name} leads to another cluster than before, as it does after a restore. Continuing with that one.");
        }

        Learn(reporter, status, ids, isOtherCluster);
        return true;
    }

    private void Learn(Uri reporter, StatusResponse status, HashSet<string> ids, bool isOtherCluster)
    {
        settings.SavedNodes?.Follow(reporter, status);
        IReadOnlyList<Uri> given = settings.UsesSavedNodes ? settings.SavedNodes!.Current : settings.Nodes;
        MemberStatus[] mayVote = [.. status.Nodes.Where(node => !node.ComputeOnly)];

        // A node that was given for HTTPS must not get the token over HTTP, because another one has answered that way.
        Uri[] advertised =
        [
            .. mayVote.OrderBy(node => !node.Alive).Select(node => node.ApiAddress).OfType<string>()
                .Where(address => !given.Contains(NodeAddress.Parse(address, "https")))
                .Select(address => NodeAddress.Parse(address, reporter.Scheme)).OfType<Uri>().Except(given),
        ];

        HashSet<Uri> oldNodes =
        [
            .. mayVote.Where(IsOld).Select(node => node.ApiAddress).OfType<string>()
                .Select(address => NodeAddress.Parse(address, reporter.Scheme)).OfType<Uri>(),
        ];

        // A new leader may not know every address yet, so keep the old ones until it does.
        bool isComplete = status.Leader is not null && mayVote.Length > 0 && mayVote.All(node => node.ApiAddress is not null);
        lock (_lock)
        {
            _given = given;
            _clusterId = isOtherCluster ? status.ClusterId : status.ClusterId ?? _clusterId;
            if (isComplete || isOtherCluster)
            {
                _discovered = [.. _discovered.Intersect(advertised).Union(advertised)];
                _nodeIds = ids;
                _oldNodes = oldNodes;
            }
            else
            {
                _discovered = [.. _discovered.Union(advertised)];
                _nodeIds = [.. _nodeIds, .. ids];
                _oldNodes = [.. _oldNodes.Except(advertised), .. oldNodes];
            }
        }
    }

    private static bool IsOld(MemberStatus node) =>
        Version.TryParse(node.Version?.Split('-', '+')[0], out Version? version) && version < FirstToNameCluster;

    /// <summary>Warns once of each address.</summary>
    private void WarnOfForeign(Uri node)
    {
        lock (_lock)
        {
            if (!_foreign.Add(node))
            {
                return;
            }
        }

        settings.Warn(
            $"the cluster advertises {NodeAddress.NameOf(node)}, but from here that is a node of another cluster. "
            + "It is not used.");
    }

    /// <returns>Null if the address gives no status in time, or must not get the token.</returns>
    private async Task<StatusResponse?> ProbeAsync(Uri node)
    {
        bool hasToken = settings.Token is not null || settings.ReadToken is not null;
        bool exposesToken = hasToken && node.Scheme == Uri.UriSchemeHttp && !IsGiven(node);
        if (exposesToken && !await NamesClusterAsync(node).ConfigureAwait(false))
        {
            return null;
        }

        return await probe(node).ConfigureAwait(false);
    }

    private async Task<bool> NamesClusterAsync(Uri node)
    {
        if (await greet(node).ConfigureAwait(false) is not { } greeting)
        {
            return false;
        }

        if (greeting.ClusterId is null || _clusterId is not { } known)
        {
            return _oldNodes.Contains(node);
        }

        if (greeting.ClusterId != known)
        {
            WarnOfForeign(node);
            return false;
        }

        return true;
    }

    private bool IsReturnDue()
    {
        lock (_lock)
        {
            if (IsGiven(_current) || settings.Time.GetElapsedTime(_checkedGivenAt) < ReturnInterval)
            {
                return false;
            }

            _checkedGivenAt = settings.Time.GetTimestamp();
            return true;
        }
    }

    private async Task ReturnToGivenAsync()
    {
        if (await FindAsync([.. _given], needsLeader: true).ConfigureAwait(false) is { } given)
        {
            MoveTo(given);
        }
    }

    private async Task SearchAsync(Uri failed)
    {
        // The given addresses take turns, beginning after the failed one.
        IEnumerable<Uri> following = _given.SkipWhile(node => node != failed);
        Uri[] given = [.. following.Union(_given).Where(node => node != failed)];
        Uri[] candidates = [.. given, .. TakeDiscovered(failed)];
        Uri? found = await FindAsync(candidates, needsLeader: false).ConfigureAwait(false);
        MoveTo(found ?? given.FirstOrDefault(_given[0]));
    }

    /// <summary>Returns the discovered addresses to probe now. They and the failed one go to the end of the list.</summary>
    private Uri[] TakeDiscovered(Uri failed)
    {
        lock (_lock)
        {
            Uri[] others = [.. _discovered.Where(node => node != failed)];
            Uri[] taken = [.. others.Take(MaxDiscoveredProbes)];
            _discovered = [.. others.Skip(taken.Length), .. taken, .. _discovered.Where(node => node == failed)];
            return taken;
        }
    }

    /// <summary>Probes all candidates at once, and returns the first that has a leader, or else the first that answers.</summary>
    private async Task<Uri?> FindAsync(Uri[] candidates, bool needsLeader)
    {
        Task<StatusResponse?>[] probes = [.. candidates.Select(ProbeAsync)];
        Uri? leaderless = null;
        for (int i = 0; i < candidates.Length; i++)
        {
            if (await probes[i].ConfigureAwait(false) is not { } status || !TryAdopt(candidates[i], status))
            {
                continue;
            }

            if (status.Leader is not null)
            {
                return candidates[i];
            }

            leaderless ??= candidates[i];
        }

        return needsLeader ? null : leaderless;
    }

    private void MoveTo(Uri node)
    {
        lock (_lock)
        {
            _current = node;
            _checkedGivenAt = settings.Time.GetTimestamp();
        }
    }
}
