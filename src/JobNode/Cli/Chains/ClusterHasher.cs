using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Client.Api;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Settings.Text;
using Spectre.Console;

namespace JobNode.Cli.Chains;

/// <summary>
/// Has the cluster compute the pieces of <c>verify --cluster</c>, one job each. A piece is the part of a hash chain between two
/// known digests.
/// </summary>
/// <remarks>
/// The batch's name is derived from the client and the pieces, so a repeated command finds its jobs without a progress file.
/// </remarks>
internal sealed class ClusterHasher
{
    /// <summary>While a piece is awaited, how often the results of later ones are searched for a wrong one.</summary>
    private static readonly TimeSpan LookAheadInterval = TimeSpan.FromSeconds(3);

    private readonly ParseResult _parsed;
    private readonly ApiClient _api;
    private readonly ChainCheck? _check;

    /// <summary>The pieces as they are sent. This is a copy, because the caller's array receives the results.</summary>
    private readonly ChainPiece[] _pieces;
    private readonly HashFunction _function;
    private readonly PieceBatch _batch;
    private bool _hasAnnouncedWrongPiece;

    private ClusterHasher(ParseResult parsed, ApiClient api, ChainPiece[] pieces, ChainCheck? check, string scope)
    {
        _parsed = parsed;
        _api = api;
        _check = check;
        _pieces = [.. pieces];
        _function = HashFunction.Of(pieces[0].Hash);
        string chain = string.Join(' ', _pieces.Select(piece => $"{_function.Format(piece.Digest)} {piece.Left}"));
        _batch = new PieceBatch(parsed, api, _function, $"verify-{(ulong)TextKey.Of($"{scope}\0{chain}"):x16}");
    }

    /// <summary>
    /// Updates the pieces in order, and calls <paramref name="report"/> after each. If they belong to a
    /// <paramref name="check"/>, the first wrong one ends the work.
    /// </summary>
    /// <returns>The index of the first wrong piece, if any.</returns>
    public static async Task<int?> ComputeAsync(
        ParseResult parsed,
        ApiClient api,
        ChainPiece[] pieces,
        ChainCheck? check,
        Action? report,
        ProgressTask bar,
        CancellationToken cancellation)
    {
        CallerView caller = await PieceBatch.ConnectAsync(parsed, api, cancellation);
        (ClusterStatus status, _) = await Retries.ForWait(parsed).RunAsync(() => api.GetStatusAsync(cancellation), cancellation);

        // A repeated check finds its earlier pieces, unless a node has been quarantined since, which may have computed them.
        string scope = caller.Name + status.LastQuarantineAt;
        return await new ClusterHasher(parsed, api, pieces, check, scope).RunAsync(pieces, report, bar, cancellation);
    }

    private async Task<int?> RunAsync(ChainPiece[] pieces, Action? report, ProgressTask bar, CancellationToken cancellation)
    {
        _parsed.WriteNotice($"checking {HumanFormat.Count(_pieces.Length, "piece")} on the cluster, as the batch {_batch.Name}.");
        int finished = 0;
        bool hasSentAll = false;
        await _batch.RunAsync(ComputeInOrderAsync, () => hasSentAll ? null : "Some pieces may not be sent yet.", cancellation);
        await _batch.CleanUpAsync(cancelsRest: finished < _pieces.Length, cancellation);
        return _check?.WrongPiece;

        async Task ComputeInOrderAsync()
        {
            var poller = new JobPoller(_parsed, _api, await SubmitAsync(bar, cancellation), bar, timeout: null);
            hasSentAll = true;
            for (bool isRight = true; isRight && finished < _pieces.Length; finished++)
            {
                Digest512 end = await WaitAsync(poller, finished, cancellation);
                pieces[finished] = _pieces[finished] with { Digest = end, Done = _pieces[finished].Iterations };
                isRight = _check is null || _check.IsRightEnd(finished, end);
                report?.Invoke();
            }
        }
    }

    /// <returns>The job ID of each piece.</returns>
    private async Task<List<string>> SubmitAsync(ProgressTask bar, CancellationToken cancellation)
    {
        List<string> ids = [];
        IEnumerable<PieceJob> jobs =
            _pieces.Select((piece, i) => new PieceJob(piece, $"piece {i + 1} of {_pieces.Length}", Key: $"{i + 1}"));
        foreach (PieceJob[] chunk in jobs.Chunk(PieceBatch.ChunkJobs))
        {
            bar.Show($"Sending piece {ids.Count + 1} of {_pieces.Length}", 0, etaSeconds: null);
            ids.AddRange(await _batch.SubmitAsync(chunk, cancellation));
        }

        return ids;
    }

    private async Task<Digest512> WaitAsync(JobPoller poller, int index, CancellationToken cancellation)
    {
        ListedResult job;
        try
        {
            Task<ListedResult> waiting = poller.WaitAsync(index, cancellation);
            while (!waiting.IsCompleted && !_hasAnnouncedWrongPiece && _check is not null)
            {
                if (await Task.WhenAny(waiting, Task.Delay(LookAheadInterval, _api.Time, CancellationToken.None)) != waiting)
                {
                    AnnounceWrongPiece(_check, poller, after: index);
                }
            }

            job = await waiting;
        }
        catch (Exception failure) when (failure.IsCommandFailure)
        {
            throw new CliException(
                failure.Code, $"piece {index + 1} was not checked: {failure.Explanation} Repeat the command to resume.");
        }

        ChainPiece piece = _pieces[index];
        if (job.Iterations != piece.Left || !_function.TryParse(job.Result, out Digest512 end))
        {
            throw new CliException($"piece {index + 1} was not checked: job {job.Id} has another function or length.");
        }

        return end;
    }

    private void AnnounceWrongPiece(ChainCheck check, JobPoller poller, int after)
    {
        for (int i = after + 1; i < _pieces.Length && !_hasAnnouncedWrongPiece; i++)
        {
            if (_function.TryParse(poller.ResultOf(i), out Digest512 end) && !check.IsRightEnd(i, end))
            {
                _parsed.WriteNotice(VerifyReport.OfEarlyPiece(check.Proof, i));
                _hasAnnouncedWrongPiece = true;
            }
        }
    }
}
