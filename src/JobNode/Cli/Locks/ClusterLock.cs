using System.Collections.Concurrent;
using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Chains;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Settings;
using JobNode.Settings.Text;
using Spectre.Console;

namespace JobNode.Cli.Locks;

/// <summary>
/// Computes the chains of a time lock on the cluster. Each chain is sent as a job again and again, until it is confirmed: two
/// results in a row agree (<see cref="ClusterLockState"/>).
/// </summary>
/// <remarks>
/// A chain's next job is sent as soon as its result is read, and queues behind the others. So two jobs of one chain never run at
/// the same time, and the cluster does not idle between them.
/// </remarks>
internal sealed class ClusterLock
{
    /// <summary>
    /// The command gives up once it has compared this many pairs of results, and over 90% of them differ. Otherwise a cluster
    /// that always miscalculates would be sent jobs forever.
    /// </summary>
    private const int MinComparisons = 100;

    private readonly ParseResult _parsed;
    private readonly ApiClient _api;
    private readonly ClusterLockState _state;
    private readonly ProgressFile _progressFile;
    private readonly RetryPolicy _retries;
    private readonly PieceBatch _batch;

    /// <summary>The results that this command has taken out of the queue, by job ID. The cluster may not keep them.</summary>
    private readonly ConcurrentDictionary<string, string> _taken = new();

    /// <summary>The chains whose next job is to be sent, and those whose job is to be awaited in the next pass.</summary>
    private readonly List<int> _unsent = [];
    private readonly List<(int Chain, string Id)> _sent = [];

    /// <summary>The jobs that are sent, and whose results are not recorded yet.</summary>
    private int _outstanding;
    private int _comparisons;
    private int _mismatches;

    public ClusterLock(ParseResult parsed, ApiClient api, ClusterLockState state, ProgressFile progressFile)
    {
        _parsed = parsed;
        _api = api;
        _state = state;
        _progressFile = progressFile;
        _retries = Retries.ForWait(parsed);

        // A lock without a key already has ordinary jobs, in a batch that is named after the start of its first chain.
        _batch = state.Key is { } key
            ? new SecretBatch(parsed, api, new SecretKey(key))
            : new PieceBatch(parsed, api, TimeLock.ChainFunction, $"lock-{(ulong)TextKey.Of($"{state.Starts[0]}"):x16}");
        _batch.OnTaken = (id, result) => _taken[id] = result;
    }

    /// <summary>
    /// Returns strings that identify the quarantines of miscalculating nodes, so that a new one can be detected: the IDs of those
    /// nodes, and the time of the latest quarantine.
    /// </summary>
    public static IEnumerable<string> QuarantinesOf(ClusterStatus status) => status.Nodes
        .Where(node => node.Quarantine is not null).Select(node => node.Id).Append(status.LastQuarantineAt).OfType<string>();

    /// <summary>Returns the fraction of the work that is done, including what the cluster did while no command ran.</summary>
    public async Task<double> ReadProgressAsync(CancellationToken cancellation) => ProgressOf(await ReadBatchAsync(cancellation));

    /// <param name="status">The cluster as the command has found it.</param>
    /// <param name="progress">From <see cref="ReadProgressAsync"/>.</param>
    /// <param name="cancellation">Ends the command.</param>
    public async Task RunAsync(ClusterStatus status, double progress, CancellationToken cancellation)
    {
        Announce(status, progress);
        try
        {
            await _parsed.WithProgressAsync("Sending the chains", 1, ComputeAsync, showEta: false);
        }
        finally
        {
            _progressFile.Save($"{_state}");
        }

        await _batch.CleanUpAsync(cancelsRest: await ReadBatchAsync(cancellation) is { Pending: > 0 }, cancellation);
        if (_mismatches > 0)
        {
            _parsed.WriteWarning(
                $"{HumanFormat.Count(_mismatches, "result")} differed from the previous one, and each such chain "
                + "was computed until two agreed. If a node is wrong twice alike and is not quarantined, the lock cannot be "
                + "opened. So test the nodes with 'jobnode burnin' before you delete the secret.");
        }

        async Task<bool> ComputeAsync(ProgressTask bar)
        {
            await _batch.RunAsync(() => ConfirmAllAsync(bar, cancellation), DescribeUnsent, cancellation);
            return true;
        }
    }

    private double ProgressOf(BatchView? batch)
    {
        // The batch also counts jobs that the state has counted, and results that have expired. The jobs are of equal length.
        double unrecorded = batch is null ? 0 : Math.Round(batch.Progress * batch.Total, 6) - batch.Expired - _state.PastJobs;
        return (_state.TotalJobs - _state.JobsLeft + Math.Clamp(unrecorded, 0, _state.JobsLeft)) / _state.TotalJobs;
    }

    /// <returns>Null if the cluster has every job that is still needed.</returns>
    private string? DescribeUnsent()
    {
        if (_outstanding == _state.JobsLeft)
        {
            return null;
        }

        string share = _state.JobsLeft == _state.TotalJobs ? "At least half" : "Part";
        return $"{share} of the work waits for this command, which sends a chain's second copy only after the first has ended.";
    }

    private void Announce(ClusterStatus status, double progress)
    {
        string risk = _state.Key is null
            ? "whoever can read this lock's jobs, or a journal or backup of the cluster, can open the lock at once, because an "
                + "older version has begun it. Use a cluster of your own, and remove it afterwards"
            : "the jobs are secret, but whoever controls a node, its disk or the connection to it can open the lock";
        _parsed.WriteNotice($"{risk}: see {Manual.Link("docs/locks.md#on-a-cluster")}.");
        // A lock may have too few chains to fill the lanes of GPUs.
        DeviceStatus[] devices = [.. status.Nodes.Where(node => node.Alive).SelectMany(node => node.Devices ?? [])];
        double idleShare = Math.Max(0, 1 - ((double)_state.Count / Math.Max(1, devices.Sum(device => device.Lanes))));
        double rate = status.IterationsPerSecond - (idleShare * devices.Sum(device => device.IterationsPerSecond));
        double seconds = (1 - progress) * _state.TotalJobs * _state.Iterations / rate;
        string time = double.IsFinite(seconds)
            ? $"That takes {HumanFormat.Estimate(seconds)} at the cluster's full rate."
            : "No node is computing now.";
        _parsed.WriteNotice(
            $"computing {_state.Count} chains twice on the cluster at {_api.Node}, as the batch {_batch.Name}. {time}");
    }

    /// <summary>Works in passes. Each waits for the jobs that were sent before it, and sends those of the next pass.</summary>
    private async Task ConfirmAllAsync(ProgressTask bar, CancellationToken cancellation)
    {
        while (true)
        {
            await CheckQuarantinesAsync(cancellation);
            _unsent.Clear();
            _unsent.AddRange(_state.Unconfirmed.Except(_sent.Select(job => job.Chain)));
            await SendAsync(cancellation);
            if (_sent.Count == 0)
            {
                return;
            }

            (int Chain, string Id)[] pass = [.. _sent];
            _sent.Clear();
            await RecordAllAsync(pass, bar, cancellation);
        }
    }

    private async Task RecordAllAsync((int Chain, string Id)[] pass, ProgressTask bar, CancellationToken cancellation)
    {
        // The poller knows only this pass, so its own bar is not shown.
        var hiddenBar = new ProgressTask(id: 0, "pass", maxValue: 1);
        var poller = new JobPoller(_parsed, _api, [.. pass.Select(job => job.Id)], hiddenBar, timeout: null)
        {
            OnResults = _ => ReportAsync(bar, cancellation),
        };
        foreach ((int index, (int chain, string id)) in pass.Index())
        {
            bool isAboutToWait = poller.ResultOf(index) is null;
            if (isAboutToWait || _unsent.Count >= PieceBatch.ChunkJobs)
            {
                await SendAsync(cancellation);
            }

            Record(chain, await WaitAsync(poller, index, id, cancellation));
            _outstanding--;
            if (!_state.IsConfirmed(chain))
            {
                _unsent.Add(chain);
            }
        }
    }

    private async Task SendAsync(CancellationToken cancellation)
    {
        foreach (int[] chains in _unsent.Chunk(PieceBatch.ChunkJobs))
        {
            PieceJob[] jobs = Array.ConvertAll(
                chains, i => new PieceJob(_state.PieceOf(i), $"chain {i + 1} of {_state.Count}", _state.KeyOf(i)));
            _sent.AddRange(chains.Zip(await _batch.SubmitAsync(jobs, cancellation)));
            _outstanding += chains.Length;
        }

        _unsent.Clear();
    }

    /// <returns>Null if the job has vanished before its result was read.</returns>
    private async Task<Digest512?> WaitAsync(JobPoller poller, int index, string id, CancellationToken cancellation)
    {
        string? result;
        try
        {
            result = (await poller.WaitAsync(index, cancellation)).Result;
        }
        catch (JobNodeException failure) when (failure.Kind == "job-unknown")
        {
            result = _taken.GetValueOrDefault(id);
        }
        catch (Exception failure) when (failure.IsCommandFailure)
        {
            throw new CliException(failure.Code, $"{failure.Explanation} Repeat the command to resume.");
        }

        return TimeLock.ChainFunction.TryParse(result, out Digest512 end) ? end : null;
    }

    private void Record(int chain, Digest512? end)
    {
        if (end is null)
        {
            // A secret job is sent again under the same key, which reveals whether it was lost or cancelled.
            if (_state.Key is null)
            {
                _state.PlanNextJob(chain);
            }

            return;
        }

        // A chain's first result has nothing to be compared with.
        if (_state.Record(chain, end.Value) is not { } agrees)
        {
            return;
        }

        _comparisons++;
        _mismatches += agrees ? 0 : 1;
        if (!agrees && _mismatches == 1)
        {
            _parsed.WriteWarning($"two results of chain {chain + 1} differ, so a node miscalculates. Computing it again.");
        }

        if (_comparisons >= MinComparisons && _mismatches > 0.9 * _comparisons)
        {
            throw new CliException("hardly any two results of a chain agree. Find the faulty nodes with 'jobnode burnin', and "
                + "stop them. Then repeat the command to resume.");
        }
    }

    /// <summary>Looks for new quarantines, saves the progress and updates the bar. It runs about once a second.</summary>
    private async Task ReportAsync(ProgressTask bar, CancellationToken cancellation)
    {
        await CheckQuarantinesAsync(cancellation);
        _progressFile.SaveIfDue(() => $"{_state}");

        // The cluster's estimate covers only the jobs that it has, so scale it up by those that are still to be sent.
        BatchView? batch = await ReadBatchAsync(cancellation);
        int left = _state.JobsLeft;
        double? seconds = batch?.EtaSeconds * (1 + ((left - _outstanding) / (double)Math.Max(1, batch?.Pending ?? 0)));
        bar.Show($"{_state.TotalJobs - left} of {_state.TotalJobs} jobs completed", ProgressOf(batch), seconds);
    }

    private async Task CheckQuarantinesAsync(CancellationToken cancellation)
    {
        (ClusterStatus status, _) = await _retries.RunAsync(() => _api.GetStatusAsync(cancellation), cancellation);
        if (_state.AddQuarantines(QuarantinesOf(status)))
        {
            _parsed.WriteWarning("a node was quarantined for wrong results. It may have worked on any chain, so each must now "
                + "be confirmed by a job that is sent after this.");
        }
    }

    /// <returns>Null if all its jobs have expired.</returns>
    private async Task<BatchView?> ReadBatchAsync(CancellationToken cancellation)
    {
        try
        {
            return await _retries.RunAsync(
                () => _api.GetAsync($"/batches/{_batch.Name}", ApiJson.Default.BatchView, cancellation), cancellation);
        }
        catch (JobNodeException failure) when (failure.Kind == Batches.UnknownKind)
        {
            return null;
        }
    }
}
