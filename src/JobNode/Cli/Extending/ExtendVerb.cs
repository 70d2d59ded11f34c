using System.CommandLine;
using System.Text.Json;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs.Sharing;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Cli.Extending;

/// <summary><c>jobnode extend</c>: keeps a chain running, and its proof in a file.</summary>
internal sealed class ExtendVerb(ParseResult parsed, ApiClient api, ProofFile file, ulong total)
{
    /// <summary>A round that changes jobs is followed by another. Only other commands can make more than two necessary.</summary>
    private const int MaxRounds = 8;

    /// <summary>A new leader needs a moment to hear from its nodes.</summary>
    private const int StatusAttempts = 6;

    private static readonly TimeSpan StatusDelay = TimeSpan.FromMilliseconds(500);

    private readonly ChainJobs _jobs = new(parsed, api);

    /// <summary>Those that were printed, since each round may repeat them.</summary>
    private readonly HashSet<string> _warnings = [];

    /// <summary>The last job that this command has sent.</summary>
    private string? _sentId;

    public static Verb Create()
    {
        var verb = new Verb(
            "extend",
            "Keep a file's chain running, and extend its proof.",
            "jobnode extend archive.sums -o archive.proof   # repeat it every night",
            "jobnode extend archive.sums -o archive.proof --iterations 1e14");
        Argument<string> input =
            verb.Define(new Argument<string>("FILE") { Description = "The file that the chain begins at." });
        verb.DefineOutput("The proof. It is created if it is missing, and otherwise only gets longer.");
        verb.Output!.Required().HelpName = "PROOF";
        Option<ulong?> iterations = verb.Define(
            Flags.Iterations("--iterations", "The total at which the chain is finished (default: it is endless).").Alias("-i"));
        Option<HashFunction?> hash =
            verb.Define(Flags.Hash($"The hash function of a new chain (default {HashSetting.Default})."));
        verb.DefineJson("Print a line of JSON: {\"proof\", \"iterations\", \"seconds\", \"gain\", \"finished\", \"id\"}.");
        return verb.WithApiAction(async (parsed, api, cancellation) =>
        {
            using ProofFile file = await ProofFile.OpenAsync(parsed, cancellation);
            ChainProof proof = await file.LoadAsync(parsed.GetPath(input), parsed.GetValue(hash), cancellation);
            ulong total = parsed.GetValue(iterations) ?? ChainJob.Endless;
            await new ExtendVerb(parsed, api, file, total).RunAsync(proof, cancellation);
        });
    }

    private async Task RunAsync(ChainProof proof, CancellationToken cancellation)
    {
        ulong before = file.Iterations;
        if (proof.Iterations > total)
        {
            throw new CliException(ExitCode.Usage, $"{file.Name} already proves {proof.Iterations} iterations, and never gets "
                + "shorter. Raise --iterations, or choose another --output.");
        }

        if (proof.Iterations == total)
        {
            file.Save(proof);
            Report(proof, before, runner: null);
            return;
        }

        await api.ConnectAsync(cancellation);
        ExtensionPlan plan = await ReconcileAsync(proof, cancellation);
        Report(plan.Proof, before, plan.Runner?.View);
        if (plan.Conflict is { } conflict)
        {
            throw new CliException(DescribeConflict(conflict, plan.Proof));
        }

        if (plan.Runner is { } runner)
        {
            await RequireProgressAsync(runner.View, cancellation);
            if (plan.Proof.Iterations == before && runner.View is { State: JobStates.Pending, Priority: < Limits.MaxPriority })
            {
                throw new CliException($"the chain does not advance, because job {runner.View.Id} waits behind other jobs. Run: "
                    + $"jobnode prioritize {runner.View.Id} --priority {Limits.MaxPriority}{ConnectionFlags.Repeat(parsed)}");
            }
        }
    }

    /// <summary>Saves new points, and changes jobs until the cluster shows that nothing is left to do.</summary>
    private async Task<ExtensionPlan> ReconcileAsync(ChainProof proof, CancellationToken cancellation)
    {
        for (int round = 0; round < MaxRounds; round++)
        {
            ChainJob[] jobs = await _jobs.FindAsync(proof, total, cancellation);
            var plan = ExtensionPlan.Of(proof, jobs, total);
            proof = plan.Proof;
            file.Save(proof);
            foreach (ChainJob job in plan.Unused)
            {
                Warn(DescribeUnused(job));
            }

            bool needsJob = plan is { Runner: null, Conflict: null } && proof.Iterations < total;
            if (!needsJob && plan.Obsolete.Length == 0)
            {
                return plan;
            }

            // In this order, the chain goes on if either request is refused.
            if (needsJob)
            {
                _sentId = await _jobs.SendAsync(proof, total, jobs, cancellation);
            }

            foreach (ChainJob job in plan.Obsolete)
            {
                await CancelAsync(job, proof, cancellation);
            }
        }

        throw new CliException($"another command keeps changing the jobs of {file.Name}. Its progress is saved. "
            + "Give all commands for this chain the same --iterations, and repeat this one.");
    }

    private async Task CancelAsync(ChainJob job, ChainProof proof, CancellationToken cancellation)
    {
        try
        {
            await _jobs.CancelAsync(job, cancellation);
        }
        catch (JobNodeException failure)
            when (failure.Status is StatusCodes.Status401Unauthorized or StatusCodes.Status403Forbidden)
        {
            throw new CliException($"{file.Name} is saved, and no longer needs job {job.View.Id}, which this command may not "
                + $"cancel. With a token that may, run: {CancelCommand(job)}");
        }

        if (job.End < proof.Iterations)
        {
            Warn($"job {job.View.Id} was behind {file.Name}, and is cancelled. If a quarantine has taken it back, the proof may "
                + "have wrong points: check it with 'jobnode verify'.");
        }
    }

    private async Task RequireProgressAsync(JobView job, CancellationToken cancellation)
    {
        if (job.Paused)
        {
            throw new CliException($"the chain cannot advance, because {PausedJobs.Describe(job, parsed)}");
        }

        for (int attempt = 1; job.State != JobStates.Running; attempt++)
        {
            (ClusterStatus status, _) = await parsed.RetryAsync(() => api.GetStatusAsync(cancellation), cancellation);
            if (status.HasComputingNode())
            {
                return;
            }

            if (attempt == StatusAttempts)
            {
                string remedy = status.HasQuarantinedNode()
                    ? $"A node is quarantined. For the remedy, run: jobnode status{ConnectionFlags.Repeat(parsed)}"
                    : "Start one without --threads 0.";
                throw new CliException($"the chain cannot advance, because no node is computing. {remedy}");
            }

            await Task.Delay(StatusDelay, parsed.Time, cancellation);
        }
    }

    private void Report(ChainProof proof, ulong before, JobView? runner)
    {
        double seconds = ProvenTime.SecondsOf(proof.Iterations, proof.Function);
        var report = new ExtendedProof(
            file.Name, proof.Iterations, seconds, proof.Iterations - before, Finished: proof.Iterations == total, runner?.Id);
        if (parsed.AsJson)
        {
            parsed.Out.WriteLine(JsonSerializer.Serialize(report, CliJson.Default.ExtendedProof));
            return;
        }

        string line = $"{file.Name} proves {HumanFormat.DurationFloor(seconds)}: "
            + $"{HumanFormat.Count(proof.Iterations, "iteration")}, {report.Gain} more than before.";
        if (report.Finished)
        {
            line += " The chain is finished.";
        }
        else if (runner is not null && runner.Id == _sentId)
        {
            line += $" The new job {runner.Id} continues it.";
        }

        parsed.Out.WriteLine(Terminal.Format(parsed.Out, line));
    }

    private string DescribeConflict(ChainJob job, ChainProof proof) => job.Contradicts(proof)
        ? $"job {job.View.Id} contradicts {file.Name}, and only 'jobnode verify' can tell which is right. If the proof is wrong, "
            + $"delete its lines from the first wrong one on. If it is right, run: {CancelCommand(job)}"
        : $"job {job.View.Id} continues another copy of {file.Name} from iteration {job.Start}, which this copy lacks. Use that "
            + $"copy. If it is lost, repeat this command after: {CancelCommand(job)}";

    private string DescribeUnused(ChainJob job) => job.IsUnfinished
        ? $"job {job.View.Id} computes the same chain, but not for {file.Name}. Unless you need it, run: {CancelCommand(job)}"
        : $"job {job.View.Id} contradicts {file.Name}, and is not used. Check the proof with 'jobnode verify'.";

    private string CancelCommand(ChainJob job) => $"jobnode cancel {job.View.Id}{ConnectionFlags.Repeat(parsed)}";

    private void Warn(string warning)
    {
        if (_warnings.Add(warning))
        {
            parsed.WriteWarning($"warning: {warning}");
        }
    }
}
