using System.CommandLine;
using System.Text;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Messages;
using JobNode.Jobs;
using JobNode.Settings;

namespace JobNode.Cli.Chains;

/// <summary>The arguments and flags of <c>jobnode verify</c>.</summary>
internal sealed record VerifyOptions(
    string File,
    string? Id,
    string? ProofFile,
    ulong? Step,
    ulong? Iterations,
    string? Result,
    HashFunction? Function,
    bool UsesCluster,
    string? Isa);

/// <summary>
/// <c>jobnode verify</c>: checks a result. With a proof or a list of checkpoints, the pieces are checked in parallel, on all
/// local lanes or on the cluster; otherwise the whole chain is recomputed on a single lane.
/// </summary>
internal sealed class VerifyVerb(ParseResult parsed, ApiClient client, VerifyOptions options)
{
    public static Verb Create()
    {
        var verb = new Verb(
            "verify",
            "Verify a result or a chain, here or on the cluster.",
            "jobnode verify file.bin 0198c0de-0000-7000-8000-000000000000",
            "jobnode verify file.bin 0198c0de-0000-7000-8000-000000000000 --json",
            "jobnode verify file.bin --iterations 1e9 --proof-file proof.txt   # offline",
            "jobnode verify beacon.txt --step 2^32 --cluster     # a list of checkpoints");
        Argument<string> file = verb.Define(new Argument<string>("FILE")
        {
            Description = "The file that was sent, or with --step the list; - is standard input.",
        });
        Argument<string?> id = verb.Define(
            new Argument<string?>("ID") { Description = "The job ID, as printed by enqueue.", Arity = ArgumentArity.ZeroOrOne });
        Option<string?> proofFile = verb.Define(
            Flags.Path("--proof-file", "FILE", "A saved proof; - is standard input (default: the job's proof, if any)."));
        Option<ulong?> step = verb.Define(
            Flags.Iterations("--step", "Read FILE as a list of hex checkpoints, one per line, this many iterations apart, "
            + "such as 2^32. The first is the input of the chain."));
        Option<ulong?> iterations = verb.Define(Flags.Iterations("--iterations", "Without an ID: how many iterations to check."));
        Option<string?> result = verb.Define(
            Flags.Text("--result", "HEX", "Without an ID: the expected result (default: the proof's result)."));
        Option<HashFunction?> hash = verb.Define(
            Flags.Hash("Without an ID: the expected function (default: that of the digests)."));
        Option<bool> cluster = verb.Define(
            Flags.Switch("--cluster", "Send the pieces to the cluster as one batch, and trust its results. If you interrupt it, "
            + "repeat the command to continue."));
        Option<string?> isa = verb.Define(
            Flags.Choice("--isa", "Hash kernel to use (default: the fastest).", KernelCatalog.Names));
        verb.DefineJson("Print a line of JSON: {\"file\", \"id\", \"iterations\", \"result\", \"computed\", "
            + "\"equal\", \"hash\"}, with \"error\" if the proof is wrong, and the number of its first wrong \"piece\".");
        return verb.WithApiAction((parsed, client, cancellation) =>
        {
            var options = new VerifyOptions(
                File: parsed.GetPath(file),
                Id: parsed.GetValue(id),
                ProofFile: parsed.GetValue(proofFile),
                Step: parsed.GetValue(step),
                Iterations: parsed.GetValue(iterations),
                Result: parsed.GetValue(result)?.ToLowerInvariant(),
                Function: parsed.GetValue(hash),
                UsesCluster: parsed.GetValue(cluster),
                Isa: parsed.GetValue(isa));
            return new VerifyVerb(parsed, client, options).RunAsync(cancellation);
        });
    }

    private async Task<int> RunAsync(CancellationToken cancellation)
    {
        if (options.Step is not null && (options.Id ?? options.ProofFile) is not null)
        {
            throw new CliException(ExitCode.Usage, "with --step, FILE is the list of checkpoints: omit the ID and --proof-file.");
        }

        FileLimit limit = options.Step is null ? FileLimit.Proof : FileLimit.Checkpoints;
        string? text = (options.Step is null ? options.ProofFile : options.File) is { } path
            ? await Task.Run(() => TextFile.Read(path, limit), cancellation).WaitAsync(cancellation)
            : null;
        VerifiedFile claim = options.Id is { } id ? await ReadJobAsync(id, cancellation) : ReadClaim(hasProof: text is not null);
        HashFunction? function = claim.Hash is null ? null : HashFunction.Find(claim.Hash)
            ?? throw new CliException($"job {claim.Id} uses {claim.Hash}, which this version of jobnode lacks: upgrade it.");
        text ??= claim.Id is null ? null : await ReadProofAsync(claim.Id, function!, cancellation);
        (VerifiedFile verified, string report) = text is null
            ? await RecomputeAsync(claim, function!, cancellation)
            : await CheckProofAsync(claim, function, text, cancellation);
        await parsed.WriteAsync(report, verified, CliJson.Default.VerifiedFile);
        return verified.Equal ? 0 : ExitCode.Failed;
    }

    private async Task<VerifiedFile> ReadJobAsync(string id, CancellationToken cancellation)
    {
        JobView job = await client.GetAsync($"/jobs/{Uri.EscapeDataString(id)}", ApiJson.Default.JobView, cancellation);
        return job.Result is not null
            ? new VerifiedFile(options.File, job.Id, job.Iterations, job.Result, null, false, job.Hash)
            : throw new CliException($"job {id} is {job.State} and has no result yet. To wait for it, run 'jobnode wait {id}'.");
    }

    /// <returns>A claim of 0 iterations if a list is to tell their number.</returns>
    private VerifiedFile ReadClaim(bool hasProof)
    {
        string? result = options.Result;
        ulong? iterations = options.Iterations;
        if ((iterations ?? options.Step) is null || (!hasProof && result is null))
        {
            throw new CliException(
                ExitCode.Usage,
                "specify a job ID, or --iterations with --proof-file, --result or both, or --step for a list of checkpoints.");
        }

        HashFunction? named = options.Function;
        HashFunction? function = result is null ? named : named ?? HashFunction.OfDigest(result);
        if (result is not null && function?.TryParse(result, out _) != true)
        {
            static string LengthOf(HashFunction each) => $"{2 * each.DigestBytes} hex digits for {each.Title}";
            string lengths = named is null ? HashFunction.List(LengthOf) : LengthOf(named);
            throw new CliException(ExitCode.Usage, $"--result must have {lengths}, as 'jobnode wait' prints it.");
        }

        return new VerifiedFile(options.File, null, iterations ?? 0, result, null, false, function?.Name);
    }

    /// <returns>Null if the job has no proof, or the node predates proofs.</returns>
    private async Task<string?> ReadProofAsync(string id, HashFunction function, CancellationToken cancellation)
    {
        using var proof = new MemoryStream();
        try
        {
            await client.DownloadAsync($"/jobs/{id}/proof", proof, cancellation);
        }
        catch (CliException failure) when (failure.Code == ExitCode.Failed)
        {
            return null;
        }

        string text = Encoding.UTF8.GetString(proof.ToArray());
        return text.StartsWith(ChainProof.HeaderOf(function), StringComparison.Ordinal) ? text : null;
    }

    private async Task<(VerifiedFile, string Report)> RecomputeAsync(
        VerifiedFile claim, HashFunction function, CancellationToken cancellation)
    {
        Digest512 end = await HashFileAsync(function, cancellation);
        if (function.TryParse(claim.Result, out Digest512 expected) && claim.Iterations > 1)
        {
            end = (await ComputeAsync([new ChainPiece(end, 1, claim.Iterations, function.Kind)], [expected], cancellation))[0];
        }

        VerifiedFile verified = claim with { Computed = function.Format(end), Equal = function.Format(end) == claim.Result };
        return (verified, VerifyReport.OfResult(verified, function, options.File));
    }

    private async Task<(VerifiedFile, string Report)> CheckProofAsync(
        VerifiedFile claim, HashFunction? function, string text, CancellationToken cancellation)
    {
        ChainProof? proof = null;
        Digest512[] ends = [];
        try
        {
            proof = options.Step is { } step
                ? CheckpointList.Parse(text, step, function)
                : ChainProof.Parse(Tidy(text), function);
            function = proof.Function;
            claim = claim with
            {
                Hash = function.Name,
                Iterations = claim.Iterations > 0 ? claim.Iterations : proof.Points[^1].Position,
            };
            ChainPiece[] pieces = proof.GetPieces(
                options.Step is null ? await HashFileAsync(function, cancellation) : null,
                claim.Iterations,
                function.TryParse(claim.Result, out Digest512 expected) ? expected : null);
            ends = await ComputeAsync(pieces, [.. proof.Points.Skip(1).Select(point => point.Digest)], cancellation);
            proof.Verify(ends);
            string result = function.Format(proof.Result);
            claim = claim with { Result = result, Computed = result, Equal = true };
            string input = options.Step is null ? options.File : function.Format(proof.Points[0].Digest);
            return (claim, VerifyReport.OfResult(claim, function, input));
        }
        catch (ProofException invalid)
        {
            claim = claim with { Error = invalid.Message, Piece = invalid.Piece + 1 };
            string details = invalid.Piece is { } i ? VerifyReport.OfPiece(proof!, i, ends[i], options.UsesCluster) : "";
            return (claim, $"WRONG: {invalid.Message}.{details}{(options.Step is null ? VerifyReport.AdviceFor(claim) : "")}");
        }
    }

    /// <summary>Undoes what editors and clipboards do to white space.</summary>
    private static string Tidy(string proof) =>
        string.Concat(proof.Trim().ReplaceLineEndings("\n").Split('\n').Select(line => $"{line.Trim()}\n"));

    private async Task<Digest512> HashFileAsync(HashFunction function, CancellationToken cancellation)
    {
        await using Stream content = UserFile.OpenRead(options.File);
        var hasher = new BodyHasher(function);
        byte[] buffer = new byte[64 << 10];

        // Pipe reads ignore cancellation.
        while (await content.ReadAsync(buffer, cancellation).AsTask().WaitAsync(cancellation) is > 0 and int length)
        {
            hasher.Append(buffer.AsSpan(0, length));
        }

        return hasher.Finish();
    }

    /// <summary>Returns the final digest of each piece, at least up to the first that is not as expected.</summary>
    private async Task<Digest512[]> ComputeAsync(ChainPiece[] pieces, Digest512[] expected, CancellationToken cancellation) =>
        pieces.Length == 0 ? [] : await parsed.WithProgressAsync(
            options.File,
            pieces[^1].Iterations - pieces[0].Done,
            bar =>
            {
                if (options.UsesCluster)
                {
                    return ClusterHasher.ComputeAsync(parsed, client, pieces, expected, bar, cancellation);
                }

                KernelCatalog kernel = LocalHasher.CreateKernel(options.Isa);
                var hasher = new LocalHasher(kernel, parsed.Time, HashFunction.Of(pieces[0].Hash));
                return hasher.ComputeAsync(
                    pieces, () => hasher.UpdateProgress(bar, options.File, hasher.Iterations), cancellation);
            },
            showEta: false);
}
