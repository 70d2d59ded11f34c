using System.CommandLine;
using System.Text;
using JobNode.Api;
using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Settings;

namespace JobNode.Cli;

/// <summary>
/// <c>jobnode verify</c>: checks a result locally. With a proof, the segments are checked in parallel on all lanes; without one,
/// the whole chain is recomputed on a single lane.
/// </summary>
internal static class VerifyVerb
{
    public static Verb Create() => new Verb(
        "verify",
        "Verify a job's result on this machine.",
        "jobnode verify file.bin 0198c0de-0000-7000-8000-000000000000",
        "jobnode verify file.bin 0198c0de-0000-7000-8000-000000000000 --json",
        "jobnode verify file.bin --iterations 1e9 --proof-file proof.txt   # offline")
    {
        new Argument<string>("FILE") { Description = "The file that was sent; - is standard input." },
        new Argument<string?>("ID") { Description = "The job ID, as printed by enqueue.", Arity = ArgumentArity.ZeroOrOne },
        Flags.Path("--proof-file", "FILE", "A saved proof; - is standard input (default: the job's proof, if any)."),
        Flags.Iterations("--iterations", "Without an ID: how many iterations to check."),
        Flags.Text("--result", "HEX", "Without an ID: the expected result (default: the proof's result)."),
        Flags.Choice("--isa", "Hash kernel to use (default: the fastest).", ChainKernel.Names),
        Flags.Switch("--json", "Print a line of JSON: {\"file\", \"id\", \"iterations\", \"result\", \"computed\", "
            + "\"equal\"}, and \"error\" if the proof is wrong."),
    }
    .WithApiAction(async (parsed, client, cancellation) =>
    {
        string file = parsed.GetRequiredValue<string>("FILE");
        string? proof = parsed.GetValue<string>("--proof-file") is { } saved
            ? await Task.Run(() => ReadProofFile(saved), cancellation).WaitAsync(cancellation)
            : null;
        VerifiedFile claim;
        if (parsed.GetValue<string?>("ID") is { } id)
        {
            claim = await ReadJobAsync(file, id, client, cancellation);
            proof ??= await ReadProofAsync(claim.Id!, client, cancellation);
        }
        else
        {
            claim = ReadClaim(file, proof, parsed);
        }

        await using Stream content = file == "-" ? Console.OpenStandardInput() : File.OpenRead(file);

        // Pipe reads ignore cancellation.
        Digest512 first = await Uploads.HashAsync(content, MessageLanes.Scalar, cancellation).AsTask().WaitAsync(cancellation);
        var hasher = new LocalHasher(LocalHasher.CreateKernel(parsed.GetValue<string>("--isa")), parsed.Time);
        VerifiedFile verified = await parsed.WithProgressAsync(
            file,
            claim.Iterations,
            progress => CheckAsync(
                claim,
                proof,
                first,
                parts => hasher.ComputeAsync(
                    parts, () => hasher.UpdateProgress(progress, file, hasher.Iterations), cancellation)),
            showEta: false);
        await parsed.WriteAsync(Describe(verified), verified, CliJson.Default.VerifiedFile);
        return verified.Equal ? 0 : ExitCode.Failed;
    });

    private static async Task<VerifiedFile> ReadJobAsync(
        string file, string id, ApiClient client, CancellationToken cancellation)
    {
        JobView job = await client.GetAsync($"/jobs/{Uri.EscapeDataString(id)}", ApiJson.Default.JobView, cancellation);
        return job.Result is not null
            ? new VerifiedFile(file, job.Id, job.Iterations, job.Result, null, false)
            : throw new CliException($"job {id} is {job.State} and has no result yet. To wait for it, run 'jobnode wait {id}'.");
    }

    private static VerifiedFile ReadClaim(string file, string? proof, ParseResult parsed)
    {
        string? result = parsed.GetValue<string>("--result")?.ToLowerInvariant();
        if (parsed.GetValue<ulong?>("--iterations") is not { } iterations || (proof ?? result) is null)
        {
            throw new CliException(
                ExitCode.Usage, "specify a job ID, or --iterations with --proof-file, --result or both.");
        }

        return result is null || Digest512.TryParse(result, out _)
            ? new VerifiedFile(file, null, iterations, result, null, false)
            : throw new CliException(ExitCode.Usage, "--result must have 128 hex digits, as 'jobnode wait' prints it.");
    }

    private static string ReadProofFile(string path) =>
        string.Concat(TextFile.Read(path).Trim().ReplaceLineEndings("\n").Split('\n').Select(line => $"{line.Trim()}\n"));

    /// <returns>Null if the job has no proof, or the node predates proofs.</returns>
    private static async Task<string?> ReadProofAsync(string id, ApiClient client, CancellationToken cancellation)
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
        return text.StartsWith(ChainProof.Header, StringComparison.Ordinal) ? text : null;
    }

    private static async Task<VerifiedFile> CheckAsync(
        VerifiedFile claim, string? proofText, Digest512 first, Func<ChainPart[], Task<Digest512[]>> compute)
    {
        if (proofText is null)
        {
            Digest512[] ends = await compute([new ChainPart(first, 1, claim.Iterations)]);
            string computed = ends[0].ToString();
            return claim with { Computed = computed, Equal = computed == claim.Result };
        }

        try
        {
            var proof = new ChainProof(proofText);
            Digest512? result = Digest512.TryParse(claim.Result, out Digest512 expected) ? expected : null;
            proof.Verify(await compute(proof.GetParts(first, claim.Iterations, result)));
            return claim with { Result = $"{proof.Result}", Computed = $"{proof.Result}", Equal = true };
        }
        catch (ProofException invalid)
        {
            return claim with { Error = invalid.Message };
        }
    }

    private static string Describe(VerifiedFile verified)
    {
        string summary = $"SHA-512 applied {verified.Iterations} times to {verified.File}";
        string result = verified.Id is { } id ? $"the result of job {id}" : $"{verified.Result}";
        string file = InputParser.ShellQuote(verified.File);
        return verified switch
        {
            { Equal: true } => $"Right: {summary} gives {result}.",
            { Error: { } error, Result: null } => $"WRONG: {error}.",
            { Error: { } error } => $"""
                WRONG: {error}.
                To check the result without the proof, run:
                jobnode verify {file} --iterations {verified.Iterations} --result {verified.Result}
                """,
            _ => $"""
                WRONG: {summary} does not give {result}.
                Either the job was created from different data, or a machine computes wrong results.
                expected  {verified.Result}
                computed  {verified.Computed}
                """,
        };
    }
}
