using System.CommandLine;
using System.Text;
using JobNode.Api;
using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Settings;

namespace JobNode.Cli;

/// <summary><c>jobnode verify</c>: checks a result on this machine. With a proof, it uses all lanes. Without one, it computes the
/// whole chain again, in a single lane.</summary>
internal static class VerifyVerb
{
    public static Verb Create() => new Verb(
        "verify",
        "Check the result of a job on this machine.",
        "jobnode verify file.bin 0198c0de-0000-7000-8000-000000000000",
        "jobnode verify file.bin 0198c0de-0000-7000-8000-000000000000 --json",
        "jobnode verify file.bin --iterations 1e9 --proof-file proof.txt   # offline")
    {
        new Argument<string>("FILE") { Description = "The file that was sent; - is standard input." },
        new Argument<string?>("ID") { Description = "The job's id, as enqueue printed it.", Arity = ArgumentArity.ZeroOrOne },
        Flags.Path("--proof-file", "FILE", "A saved proof; - is standard input (default: that of the job, if it has one)."),
        Flags.Iterations("--iterations", "Without an ID: how many iterations to check."),
        Flags.Text("--result", "HEX", "Without an ID: the expected result (default: that of the proof)."),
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
        VerifiedFile share;
        if (parsed.GetValue<string?>("ID") is { } id)
        {
            share = await ReadJobAsync(file, id, client, cancellation);
            proof ??= await ReadProofAsync(share.Id!, client, cancellation);
        }
        else
        {
            share = ReadClaim(file, proof, parsed);
        }

        await using Stream content = file == "-" ? Console.OpenStandardInput() : File.OpenRead(file);

        // A read from a pipe ignores the token.
        Digest512 first = await Uploads.HashAsync(content, MessageLanes.Scalar, cancellation).AsTask().WaitAsync(cancellation);
        var hasher = new LocalHasher(LocalHasher.CreateKernel(parsed.GetValue<string>("--isa")), parsed.Time);
        VerifiedFile verified = await parsed.WithProgressAsync(
            file,
            share.Iterations,
            progress => CheckAsync(
                share,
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
                ExitCode.Usage, "name a job by its ID, or say what to check: --iterations with --proof-file, --result or both.");
        }

        return result is null || Digest512.TryParse(result, out _)
            ? new VerifiedFile(file, null, iterations, result, null, false)
            : throw new CliException(ExitCode.Usage, "--result must have 128 hex digits, as 'jobnode wait' prints it.");
    }

    private static string ReadProofFile(string path) =>
        string.Concat(TextFile.Read(path).Trim().ReplaceLineEndings("\n").Split('\n').Select(line => $"{line.Trim()}\n"));

    /// <returns>Null if the job has none, or the node is too old to know.</returns>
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
        VerifiedFile share, string? proofText, Digest512 first, Func<ChainPart[], Task<Digest512[]>> compute)
    {
        if (proofText is null)
        {
            Digest512[] ends = await compute([new ChainPart(first, 1, share.Iterations)]);
            string computed = ends[0].ToString();
            return share with { Computed = computed, Equal = computed == share.Result };
        }

        try
        {
            var proof = new ChainProof(proofText);
            Digest512? result = Digest512.TryParse(share.Result, out Digest512 expected) ? expected : null;
            proof.Verify(await compute(proof.GetParts(first, share.Iterations, result)));
            return share with { Result = $"{proof.Result}", Computed = $"{proof.Result}", Equal = true };
        }
        catch (ProofException invalid)
        {
            return share with { Error = invalid.Message };
        }
    }

    private static string Describe(VerifiedFile verified)
    {
        string summary = $"SHA-512 applied {verified.Iterations} times to {verified.File}";
        string result = verified.Id is { } id ? $"the result of job {id}" : $"{verified.Result}";
        return verified switch
        {
            { Equal: true } => $"Right: {summary} gives {result}.",
            { Error: { } error, Result: null } => $"WRONG: {error}.",
            { Error: { } error } => $"""
                WRONG: {error}.
                To check the result without the proof, run:
                jobnode verify {InputParser.ShellQuote(verified.File)} --iterations {verified.Iterations} --result {verified.Result}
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
