using System.CommandLine;
using System.Text;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Cli.Sums;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;
using JobNode.Settings.Text;

namespace JobNode.Cli.Chains;

/// <summary>
/// <c>jobnode verify</c>: checks a result. With a proof or a list of digests, the pieces are checked in parallel, on all
/// local lanes or on the cluster; otherwise the whole chain is recomputed on a single lane.
/// </summary>
/// <remarks>
/// WRONG, with exit code 1, means that a chain was computed and differs. Input that cannot be checked is a usage error.
/// A claim is what is to be verified: the function, iteration count and result that the job or the flags state. A point is a
/// digest in a proof or a list, and a piece is the part of the chain between two points.
/// </remarks>
internal sealed class VerifyVerb(ParseResult parsed, ApiClient api, VerifyOptions options, GpuPool gpus)
{
    /// <summary>
    /// Above this many iterations, notices on how a list was parsed come before the work, so the user can stop it.
    /// </summary>
    private const ulong LongListIterations = 1_000_000_000;

    private KernelCatalog Kernel => field ??= LocalHasher.CreateKernel(options.Isa);

    public static Verb Create()
    {
        var verb = new Verb(
            "verify",
            "Verify a result, a chain or a list of sums.",
            "jobnode verify file.bin 0198c0de-0000-7000-8000-000000000000",
            "jobnode verify file.bin 0198c0de-0000-7000-8000-000000000000 --json",
            "jobnode verify file.bin proof.txt --iterations 1e9  # offline",
            "jobnode verify beacon.txt --step 2^32 --cluster     # a list of digests",
            "jobnode verify --check sums --iterations 1000       # as sha512sum -c",
            "jobnode verify --check sums --proofs proofs/        # long chains, in parallel");
        Argument<string> file = verb.Define(new Argument<string>("FILE")
        {
            Description = "The file that was sent, or with --step or --check the list; - is standard input.",
        });
        Argument<string?> id = verb.Define(new Argument<string?>("ID")
        {
            Description = "The job ID, whole or short, or the file of a saved proof.",
            Arity = ArgumentArity.ZeroOrOne,
        });
        Option<string?> proofFile = verb.Define(
            Flags.Path("--proof-file", "FILE", "A saved proof; - is standard input (default: the job's proof, if any)."));
        Option<ulong?> step = verb.Define(
            Flags.Iterations("--step", "Read FILE as a list of hex digests, one per line, this many iterations apart, "
            + "such as 2^32. The first is the input of the chain. Headings and prose are skipped."));
        Option<bool> check = verb.Define(Flags.Switch(
            "--check", "Read FILE as a list of sums, check the files that it names, and report as 'sha512sum -c' does.")
            .Alias("-c"));
        Option<string?> proofs = verb.Define(Flags.Path(
            "--proofs", "DIR", "With --check: use the proofs that were saved there, and their counts unless -i is given."));
        Option<ulong?> iterations = verb.Define(Flags.Iterations(
            "--iterations", "Without an ID: how many iterations to check (default: all of a proof).").Alias("-i"));
        Option<string?> result = verb.Define(
            Flags.Text("--result", "HEX", "Without an ID: the expected result (default: the proof's result)."));
        Option<HashFunction?> hash = verb.Define(
            Flags.Hash("Without an ID: the expected function (default: that of the digests)."));
        Option<bool> cluster = verb.Define(
            Flags.Switch("--cluster", "Send the pieces to the cluster as one batch, and trust its results. If you interrupt it, "
            + "repeat the command to continue."));
        Option<string?> progressFile = verb.Define(Flags.Path(
            "--progress-file", "FILE", "Where a local check saves its progress (default: in the user's data directory)."));
        Option<string?> isa = verb.Define(
            Flags.Choice("--isa", "Hash kernel to use (default: the fastest).", KernelCatalog.Names));
        var gpu = GpuFlag.DefineForWork(verb);
        Option<bool> quiet = verb.Define(Flags.Switch("--quiet", "With --check: print no line for a file that matches."));
        Option<bool> status = verb.Define(Flags.Switch("--status", "With --check: report only by the exit code."));
        Option<bool> strict = verb.Define(Flags.Switch("--strict", "With --check: fail if a line is improperly formatted."));
        Option<bool> warn = verb.Define(Flags.Switch("--warn", "With --check: name each improperly formatted line.").Alias("-w"));
        Option<bool> ignoreMissing = verb.Define(Flags.Switch("--ignore-missing", "With --check: skip files that do not exist."));
        verb.DefineJson("Print a line of JSON per file: {\"file\", \"id\", \"iterations\", \"result\", \"computed\", "
            + "\"equal\", \"hash\"}, with \"error\" if the proof is wrong or unreadable, the number of its first wrong "
            + "\"piece\", and the \"lines\" of a list that were used.");
        return verb.WithApiAction(async (parsed, api, cancellation) =>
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
                ProgressFile: parsed.GetValue(progressFile),
                Isa: parsed.GetValue(isa));
            using GpuPool gpus = gpu.Open(parsed, options.UsesCluster, cancellation);
            if (!parsed.GetValue(check))
            {
                UsageErrors.RejectFlags(parsed, [proofs, quiet, status, strict, warn, ignoreMissing], "needs --check");
                bool hasProofFlag = options.ProofFile is not null && !parsed.IsFromVariable(proofFile);
                return await new VerifyVerb(parsed, api, options.ResolveProof(hasProofFlag), gpus).RunAsync(cancellation);
            }

            UsageErrors.RejectFlags(parsed, [proofFile, step, result, progressFile], "cannot be used with --check");
            ProofDirectory? directory = parsed.GetValue(proofs) is { } path ? new ProofDirectory(path) : null;
            if (options.Id is not null || (options.Iterations is null && directory is null))
            {
                throw new CliException(
                    ExitCode.Usage, "--check takes one list, and the --iterations that it was made with: 1 for plain checksums.");
            }

            var flags = new SumFlags(
                IsQuiet: parsed.GetValue(quiet),
                IsStatusOnly: parsed.GetValue(status),
                IsStrict: parsed.GetValue(strict),
                Warns: parsed.GetValue(warn),
                IgnoresMissing: parsed.GetValue(ignoreMissing));
            return await new SumCheck(parsed, api, options, flags, directory, gpus).RunAsync(cancellation);
        });
    }

    private async Task<int> RunAsync(CancellationToken cancellation)
    {
        RejectConflictingOptions();
        string? text = await ReadPointsAsync(cancellation);
        VerifiedFile claim = options.Id is { } id ? await ReadJobAsync(id, cancellation) : ReadClaim(hasProof: text is not null);
        HashFunction? function = FunctionOf(claim);
        if (text is null && claim.Id is not null)
        {
            text = await ReadProofAsync(claim.Id, function!, cancellation);
        }

        try
        {
            (VerifiedFile verified, string report) = await CheckAsync(claim, function, text, cancellation);
            await parsed.WriteAsync(report, verified, CliJson.Default.VerifiedFile);
            return verified.Equal ? 0 : ExitCode.Failed;
        }
        catch (ProofException unreadable)
        {
            bool hasProof = options.Step is null && text is not null;
            string advice = hasProof ? unreadable.Advice + VerifyReport.AdviceFor(claim) : unreadable.Advice;
            throw await WithholdVerdictAsync(claim, unreadable.Message, advice);
        }
    }

    private void RejectConflictingOptions()
    {
        if (options.Step is not null && (options.Id ?? options.ProofFile) is not null)
        {
            throw new CliException(ExitCode.Usage, "with --step, FILE is the list of digests: omit the ID and --proof-file.");
        }

        if (options is { UsesCluster: true, ProgressFile: not null })
        {
            throw new CliException(ExitCode.Usage, "with --cluster, the cluster keeps the progress: omit --progress-file.");
        }

        if (options is { File: "-", ProofFile: "-" })
        {
            throw new CliException(ExitCode.Usage, "FILE and the proof cannot both be standard input. Save one to a file.");
        }
    }

    /// <returns>The text of the list of digests or of the saved proof; null if there is neither.</returns>
    private async Task<string?> ReadPointsAsync(CancellationToken cancellation)
    {
        bool isList = options.Step is not null;
        string? path = isList ? options.File : options.ProofFile;
        if (path is null)
        {
            return null;
        }

        FileLimit limit = isList ? FileLimit.DigestList : FileLimit.Proof;
        return await ReadFileAsync(() => Task.Run(() => TextFile.Read(path, limit), cancellation).WaitAsync(cancellation));
    }

    /// <returns>The claimed function, or null if the claim leaves it to a proof or a list.</returns>
    private static HashFunction? FunctionOf(VerifiedFile claim)
    {
        if (claim.Hash is null)
        {
            return null;
        }

        HashFunction function = HashFunction.Find(claim.Hash)
            ?? throw new CliException($"job {claim.Id} uses {claim.Hash}, which this version of jobnode lacks: upgrade it.");
        if (claim.Id is not null && !function.TryParse(claim.Result, out _))
        {
            throw new CliException($"the node's result for job {claim.Id} is not a digest of {function.Title}. Check --node.");
        }

        return function;
    }

    private Task<(VerifiedFile, string Report)> CheckAsync(
        VerifiedFile claim, HashFunction? function, string? points, CancellationToken cancellation)
    {
        if (points is null)
        {
            return RecomputeAsync(claim, function!, cancellation);
        }

        if (options.Step is { } step)
        {
            return CheckListAsync(claim, new DigestList(points, step, function), cancellation);
        }

        return CheckProofAsync(claim, ChainProof.Parse(points, function), cancellation);
    }

    /// <summary>Prints the JSON of a claim that cannot be checked, and returns the error that ends the command.</summary>
    private async Task<CliException> WithholdVerdictAsync(VerifiedFile claim, string error, string advice)
    {
        if (parsed.AsJson)
        {
            await parsed.WriteAsync("", claim with { Error = error }, CliJson.Default.VerifiedFile);
        }

        return new CliException(ExitCode.Usage, $"cannot verify: {error}. {advice}");
    }

    /// <summary>Turns a read error into a usage error, since exit code 1 would mean that the result is wrong.</summary>
    private static async Task<T> ReadFileAsync<T>(Func<Task<T>> read)
    {
        try
        {
            return await read();
        }
        catch (IOException error)
        {
            throw new CliException(ExitCode.Usage, error.Message);
        }
    }

    private async Task<VerifiedFile> ReadJobAsync(string id, CancellationToken cancellation)
    {
        try
        {
            id = await api.RetryOverloadAsync(() => ShortIds.ExpandAsync(api, id, cancellation), cancellation);
        }
        catch (Exception failure) when (failure.IsCommandFailure && File.Exists(id))
        {
            // A proof's file may have a name such as 20270102, which also has the form of a short job ID.
            throw new CliException(
                failure.Code == ExitCode.Failed ? ExitCode.Usage : failure.Code,
                $"{id} was taken for a job ID. If you mean the file, write ./{id}. {failure.Explanation}");
        }

        JobView job = await api.GetAsync($"/jobs/{Routes.Segment(id)}", ApiJson.Default.JobView, cancellation);
        if (job.Secret)
        {
            throw new CliException(JobPoller.DescribeSecret(id));
        }

        if (job.Result is null)
        {
            string soFar = job.Proof ? " 'jobnode proof ID --partial' prints a proof of its iterations so far." : "";
            throw new CliException(job.State == JobStates.Cancelled
                ? $"job {id} is cancelled and has no result.{soFar}"
                : $"job {id} is {job.State} and has no result yet.{soFar} To wait for it, run: "
                    + $"jobnode wait {id}{ConnectionFlags.Repeat(parsed)}");
        }

        return new VerifiedFile(options.File, job.Id, job.Iterations, job.Result, null, false, job.Hash);
    }

    /// <returns>The claim that the flags state. Its iteration count is 0 if a proof or a list must supply it.</returns>
    private VerifiedFile ReadClaim(bool hasProof)
    {
        string? result = options.Result;
        ulong? iterations = options.Iterations;
        if (!hasProof && (iterations is null || result is null))
        {
            throw new CliException(
                ExitCode.Usage,
                "specify a job ID, a proof's file, --iterations with --result, or --step for a list of digests. For a list of "
                + "sums, add --check.");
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

    /// <returns>The proof, or null if the job has none.</returns>
    private async Task<string?> ReadProofAsync(string id, HashFunction function, CancellationToken cancellation)
    {
        using var proof = new MemoryStream();
        try
        {
            await api.DownloadAsync($"/jobs/{Routes.Segment(id)}/proof", proof, cancellation);
        }
        catch (JobNodeException failure) when (failure.Code == ExitCode.Failed)
        {
            return null;
        }

        string text = Encoding.UTF8.GetString(proof.ToArray());
        return text.StartsWith(ChainProof.HeaderOf(function), StringComparison.Ordinal) ? text : null;
    }

    private async Task<(VerifiedFile, string Report)> RecomputeAsync(
        VerifiedFile claim, HashFunction function, CancellationToken cancellation)
    {
        VerifyInput input = await ReadInputAsync(claim, function, cancellation);
        InputReading? untriedHex = claim.Iterations > MismatchSearch.MaxQuickLength ? input.AsHex : null;
        if (untriedHex is not null && claim.Id is null)
        {
            // The user should learn of this before the chain has taken days.
            parsed.WriteNotice($"{options.File} is hex text, and is hashed as text. If the chain starts from the bytes that it "
                + $"encodes, press Ctrl-C. {untriedHex.Advice}");
        }

        Digest512 end = input.Digest;
        if (function.TryParse(claim.Result, out Digest512 expected) && claim.Iterations > 1)
        {
            var check = new ChainCheck(new ChainProof(function, [new(1, end, 0), new(claim.Iterations, expected, 0)]));
            await ComputeAsync(check, cancellation);
            end = check.Pieces[0].Digest;
        }

        VerifiedFile verified = claim with { Computed = function.Format(end), Equal = function.Format(end) == claim.Result };
        if (verified.Equal)
        {
            return (verified, VerifyReport.OfResult(verified, function, options.File));
        }

        var search = new MismatchSearch(parsed, Kernel);
        var whole = new ChainPiece(input.Digest, 1, claim.Iterations, function.Kind);
        string cause;
        if (untriedHex is null)
        {
            cause = await ExplainInputAsync(claim, await search.FindReadingAsync(input, whole, expected, cancellation));
        }
        else
        {
            cause = VerifyReport.OfUntriedHex(untriedHex);
        }

        string report = VerifyReport.OfResult(verified, function, options.File, cause);
        if (claim.Id is null)
        {
            await search.RejectOtherChainsAsync(whole, end, expected, 0, "expected result", cancellation);
            report += VerifyReport.OfUntriedText(whole);
        }

        return (verified, report);
    }

    /// <summary>Returns the cause to print when the chain does not start from the input file.</summary>
    /// <param name="claim">What was to be verified.</param>
    /// <param name="reading">The decoding of the file, such as hex, from which the chain does start, if any.</param>
    /// <exception cref="CliException">
    /// The file only needs decoding, so there is no verdict. With a job ID, the verdict is WRONG even then, because the file is
    /// not the one that was sent.
    /// </exception>
    private async Task<string> ExplainInputAsync(VerifiedFile claim, InputReading? reading)
    {
        if (reading is null)
        {
            return VerifyReport.OtherData;
        }

        if (claim.Id is null)
        {
            throw await WithholdVerdictAsync(claim, $"the input is {reading.Reason}", reading.Advice);
        }

        return VerifyReport.OfReading(reading);
    }

    private async Task<(VerifiedFile, string Report)> CheckProofAsync(
        VerifiedFile claim, ChainProof proof, CancellationToken cancellation)
    {
        claim = CompleteClaim(claim, proof);
        HashFunction function = proof.Function;
        Digest512 first = proof.Points[0].Digest;
        VerifyInput input = await ReadInputAsync(claim, function, cancellation);
        if (input.Digest != first)
        {
            InputReading? reading = Array.Find(input.OtherReadings, other => other.Digest == first);
            string cause = await ExplainInputAsync(claim, reading);
            string digests = VerifyReport.OfDigests(cause, function.Format(first), function.Format(input.Digest));
            string advice = reading is null ? VerifyReport.AdviceFor(claim) : "";
            claim = claim with { Error = proof.DescribeMismatch(0) };
            return (claim, $"WRONG: {claim.Error}.{digests}{advice}");
        }

        var check = new ChainCheck(proof);
        int? wrong = await ComputeAsync(check, cancellation);
        (claim, string report) = Judge(claim, check, wrong, options.File);
        if (claim is { Piece: 1, Id: null })
        {
            ProofLine end = proof.Points[1];
            await new MismatchSearch(parsed, Kernel).RejectOtherChainsAsync(
                proof.GetPiece(0), check.Pieces[0].Digest, end.Digest, end.Number, ChainProof.Noun, cancellation);
            report += VerifyReport.OfUntriedText(proof.GetPiece(0));
        }

        if (!claim.Equal)
        {
            return (claim, report + VerifyReport.AdviceFor(claim));
        }

        return (claim, options.StatesTime ? report + VerifyReport.OfTime(proof) : report);
    }

    private async Task<(VerifiedFile, string Report)> CheckListAsync(
        VerifiedFile claim, DigestList list, CancellationToken cancellation)
    {
        ChainProof proof = list.Proof;
        claim = CompleteClaim(claim, proof) with { Lines = string.Join(',', list.UsedRanges) };
        string? lines = VerifyReport.OfLines(list);
        if (lines is not null && (claim.Iterations > LongListIterations || parsed.AsJson))
        {
            parsed.WriteNotice(lines);
        }

        if (list.CountsDown && claim.Iterations > LongListIterations)
        {
            parsed.WriteNotice("the list's numbers fall. If its first line is the result, press Ctrl-C, and reverse the list.");
        }

        var check = new ChainCheck(proof);
        int? wrong = await ComputeAsync(check, cancellation);

        // If --iterations is given, it equals the step times the number of pieces, which rules out a mistyped step.
        bool isStepCertain = list.StatesStep || options.Iterations is not null;
        if (wrong == 0 && list.FindGap(0) is null)
        {
            await new MismatchSearch(parsed, Kernel)
                .RejectMisreadingsAsync(list, check.Pieces[0].Digest, isStepCertain, cancellation);
        }

        if (wrong is { } piece && list.FindDoubt(piece) is { } doubt)
        {
            throw doubt;
        }

        (claim, string report) = Judge(claim, check, wrong, proof.Function.Format(proof.Points[0].Digest));
        if (wrong == 0)
        {
            string stepDoubt = isStepCertain ? "" : VerifyReport.OfUnconfirmedStep(proof);
            report += stepDoubt + VerifyReport.OfUntriedText(proof.GetPiece(0));
        }

        return (claim, lines is null ? report : $"{report}\n{lines}");
    }

    /// <summary>Fills in the claim's function and iteration count from the proof.</summary>
    /// <exception cref="ProofException">The proof is for a different claim.</exception>
    private static VerifiedFile CompleteClaim(VerifiedFile claim, ChainProof proof)
    {
        ulong iterations = claim.Iterations > 0 ? claim.Iterations : proof.Iterations;
        proof.RequireEnd(iterations, proof.Function.TryParse(claim.Result, out Digest512 expected) ? expected : null);
        return claim with { Hash = proof.Function.Name, Iterations = iterations };
    }

    private (VerifiedFile, string Report) Judge(VerifiedFile claim, ChainCheck check, int? wrong, string input)
    {
        ChainProof proof = check.Proof;
        if (wrong is { } i)
        {
            claim = claim with { Error = proof.DescribeMismatch(i + 1), Piece = i + 1 };
            return (claim, $"WRONG: {claim.Error}.{VerifyReport.OfPiece(proof, i, check.Pieces[i].Digest, options.UsesCluster)}");
        }

        string result = proof.Function.Format(proof.Result);
        claim = claim with { Result = result, Computed = result, Equal = true };
        return (claim, VerifyReport.OfResult(claim, proof.Function, input));
    }

    private async Task<VerifyInput> ReadInputAsync(VerifiedFile claim, HashFunction function, CancellationToken cancellation)
    {
        // Reading may take hours. A chain of one iteration is complete once its file is read, and needs no cluster.
        if (options.UsesCluster && claim.Iterations > 1)
        {
            await PieceBatch.RequireAccessAsync(parsed, api, cancellation);
        }

        return await ReadFileAsync(() => VerifyInput.ReadAsync(options.File, function, cancellation));
    }

    /// <returns>The index of the first wrong piece, if any.</returns>
    private async Task<int?> ComputeAsync(ChainCheck check, CancellationToken cancellation)
    {
        if (check.Pieces.Length == 0)
        {
            return null;
        }

        if (!options.UsesCluster)
        {
            return await LocalCheck.RunAsync(parsed, options, Kernel, gpus, check, cancellation);
        }

        return await parsed.WithProgressAsync(
            options.File,
            check.Total,
            bar => ClusterHasher.ComputeAsync(parsed, api, check.Pieces, check, report: null, bar, cancellation),
            showEta: false);
    }
}
