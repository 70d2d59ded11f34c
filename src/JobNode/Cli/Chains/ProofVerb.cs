using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Hashing.Chains;
using JobNode.Settings.Text;

namespace JobNode.Cli.Chains;

/// <summary><c>jobnode proof</c>: prints or saves a job's proof.</summary>
internal static class ProofVerb
{
    public static Verb Create()
    {
        var verb = new Verb(
            "proof",
            "Print the proof of a job that was sent with --proof.",
            "jobnode proof 5f3a9c0e71b2 -o proof.txt",
            "jobnode proof 5f3a9c0e71b2 --partial -o proof.txt   # while it runs");
        Argument<string> id = verb.Define(new Argument<string>("ID") { Description = "The job ID, whole or short." });
        Option<bool> partial = verb.Define(
            Flags.Switch("--partial", "If the job is unfinished, print a proof of the iterations that it has done so far."));
        verb.DefineOutput("Write the proof to this file. It replaces only an empty file, or a proof of the same chain that is "
            + "not longer (default: standard output).");
        return verb.WithApiAction((parsed, api, cancellation) =>
            RunAsync(parsed, api, parsed.GetRequiredValue(id), parsed.GetValue(partial), cancellation));
    }

    private static async Task RunAsync(
        ParseResult parsed, ApiClient api, string id, bool mayBePartial, CancellationToken cancellation)
    {
        var output = OutputFile.Of(parsed);
        output?.Check(checkReplacement: () => ReadSaved(output));
        await api.ConnectAsync(cancellation);
        id = await parsed.RetryAsync(() => ShortIds.ExpandAsync(api, id, cancellation), cancellation);
        if (mayBePartial)
        {
            await WarnIfStoppedAsync(parsed, api, id, cancellation);
        }

        byte[] content = await FetchAsync(parsed, api, id, mayBePartial, cancellation);
        if (output is null)
        {
            parsed.WriteResult(destination: null, content);
            return;
        }

        try
        {
            var proof = ChainProof.Parse(TextFile.Decode(content));
            output.Write(content, checkReplacement: () => RequireReplaceable(output, proof));
        }
        catch (ProofException error)
        {
            throw new CliException($"{api.Node} has sent no usable proof ({error.Message}). Check --node, or upgrade jobnode.");
        }
    }

    /// <summary>A script that saves the proof every night would otherwise succeed for months without any gain.</summary>
    private static async Task WarnIfStoppedAsync(ParseResult parsed, ApiClient api, string id, CancellationToken cancellation)
    {
        JobView job = await parsed.RetryAsync(
            () => api.GetAsync($"/jobs/{Routes.Segment(id)}", ApiJson.Default.JobView, cancellation), cancellation);
        if (job is { Proof: true, Paused: true })
        {
            parsed.WriteNotice($"the proof is not growing: {PausedJobs.Describe(job, parsed)}");
        }
        else if (job is { Proof: true, State: JobStates.Cancelled })
        {
            parsed.WriteNotice($"the proof is not growing: job {job.Id} was cancelled.");
        }
    }

    private static ChainProof ReadSaved(OutputFile output)
    {
        try
        {
            return ChainProof.Parse(TextFile.Read(output.FullPath, FileLimit.Proof));
        }
        catch (Exception error) when (error is ProofException or FileContentException)
        {
            throw output.Refuse("already exists and is not an intact proof");
        }
    }

    /// <summary>Throws unless the saved proof may be replaced: the new one must agree with it, and be at least as long.</summary>
    private static void RequireReplaceable(OutputFile output, ChainProof proof)
    {
        ChainProof saved = ReadSaved(output);
        if (saved.Function != proof.Function || saved.Points[0].Digest != proof.Points[0].Digest)
        {
            throw output.Refuse("is the proof of another chain");
        }

        if (saved.Iterations > proof.Iterations)
        {
            throw output.Refuse($"proves {saved.Iterations} iterations, and the job only {proof.Iterations}");
        }

        if (saved.FindDisputedPiece(proof) is not null)
        {
            throw output.Refuse("contradicts the job's proof, and only 'jobnode verify' can tell which is right");
        }
    }

    private static async Task<byte[]> FetchAsync(
        ParseResult parsed, ApiClient api, string id, bool mayBePartial, CancellationToken cancellation)
    {
        string path = $"/jobs/{Routes.Segment(id)}/proof{(mayBePartial ? "?partial=true" : "")}";
        try
        {
            return await parsed.RetryAsync(DownloadAsync, cancellation);
        }
        catch (JobNodeException failure) when (failure.Kind == "not-completed")
        {
            throw new CliException($"job {id} has no result. For a proof of its iterations so far, run: "
                + $"jobnode proof {id} --partial{ConnectionFlags.Repeat(parsed)}");
        }
        catch (JobNodeException failure) when (failure.Kind == "proof-unknown")
        {
            throw new CliException($"job {id} has no proof, because it was sent without --proof.");
        }

        // A proof that is cut off at the end of a line would pass for a shorter one, so nothing is printed before it is whole.
        async Task<byte[]> DownloadAsync()
        {
            using var proof = new MemoryStream();
            await api.DownloadAsync(path, proof, cancellation);
            return proof.ToArray();
        }
    }
}
