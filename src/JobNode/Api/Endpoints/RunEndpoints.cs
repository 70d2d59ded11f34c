using JobNode.Api.Parsing;
using JobNode.Forwarding;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Legacy;
using JobNode.Jobs.Queries;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;

namespace JobNode.Api.Endpoints;

/// <summary>Serves the requests to <c>/senders</c> that begin and finish <see cref="Runs"/>, on the leader.</summary>
internal sealed class RunEndpoints(ReplicatedJobs jobs, CommandRouter router, ProtocolGate gate)
{
    /// <summary>Gives a sender its run, and the name under which its machine has sent the source before.</summary>
    /// <returns>What to tell the user, or null.</returns>
    public async Task<string?> PrepareAsync(HttpContext http, Sender sender, string run, string? machine)
    {
        await gate.RequireAsync(LogProtocol.Runs, http.RequestAborted);
        Caller caller = Caller.Of(http);
        sender.Run = RunId.Parse(run, caller).Key.ToBytes();
        sender.Machine = caller.Token is not null || string.IsNullOrEmpty(machine) ? 0 : (ulong)TextKey.Of(machine) | 1;
        (string? retried, (string Client, ulong Machine)[] earlier) = jobs.Read(tables => (
            tables.Labels.Runs.Records.Find(sender.Run.ToUInt128()) is >= 0 and int slot
                ? tables.Labels.Runs[slot].Part.Client
                : null,
            tables.Labels.Runs.OfSource(sender.BatchKey.ToUInt128(), sender.SourceKey)
                .Select(each => (each.Part.Client, each.Machine)).ToArray()));
        sender.Client = retried ?? sender.Client;
        if (caller.IsConfined || earlier.Length == 0 || Array.Exists(earlier, each => each.Client == sender.Client))
        {
            return null;
        }

        // Taking over a part supersedes its jobs, which only an operator may do. Without a token file, everybody is one.
        if (caller.IsOperator && sender.Machine != 0
            && Array.Find(earlier, each => each.Machine == sender.Machine).Client is { } own)
        {
            sender.Client = own;
            return $"this machine sent {sender.Source} as client {own} before, so its jobs stay under that name.";
        }

        return $"client {earlier[0].Client} has also sent {sender.Source} to this batch. Its jobs are separate from yours.";
    }

    /// <exception cref="ProblemException">The run has ended, or its part of the batch is not complete.</exception>
    public async Task<RunView> FinishAsync(HttpContext http, Sender sender)
    {
        await gate.RequireAsync(LogProtocol.Runs, http.RequestAborted);
        RunReport report = (await router.SendAsync(new Command { FinishRun = sender }, http.RequestAborted)).Report
            ?? throw new ProblemException(Problems.RunEnded());
        RunState run = report.Run;
        if (!run.IsFinished)
        {
            throw new ProblemException(Problems.RunIncomplete(
                $"The run announced {HumanFormat.Count(run.Files, "file")}, but has sent only {run.Sent}: send the rest."));
        }

        if (run.IsSuperseded)
        {
            return new RunView("A later run has already replaced this one.", Warning: "a later run has replaced this one.");
        }

        long leftovers = await SupersedeLeftoversAsync(run, http.RequestAborted);
        var evicted = Evictions.From(run.Evicted);
        (long cancelled, long expired) = (report.Cancelled + evicted.Cancelled, evicted.Pulled + evicted.Unpulled);
        return cancelled + expired > 0
            ? throw new ProblemException(Problems.RunIncomplete("Every file was sent, but meanwhile "
                + (cancelled > 0 ? HumanFormat.Count(cancelled, "job was", "jobs were") + " cancelled"
                    : HumanFormat.Count(expired, "job has", "jobs have") + " expired (--retention)")
                + ". If you need the batch's whole list, send the files again."))
            : new RunView(
                $"Batch {sender.Batch} lists {sender.Source} as this run has sent it.",
                Client: sender.Client == Caller.Of(http).Name ? null : sender.Client,
                Superseded: run.SupersededJobs + leftovers,
                SupersededPending: leftovers == 0 ? report.SupersededPending
                    : jobs.Read(tables => tables.Labels.Runs.TotalsOf(run.BatchKey.ToUInt128(), run.Client)
                        ?.Superseded[JobState.Pending] ?? 0),
                LeftInOtherRun: report.LeftInOverlap);
    }

    private async Task<long> SupersedeLeftoversAsync(RunState run, CancellationToken token)
    {
        long count = 0;
        foreach (Leftovers page in jobs.ReadPages<Leftovers, PageCursor>((tables, from) =>
            LeftoverFiles.Find(tables, run, from) is var (found, next) && found.Jobs.Count > 0 ? ([found], next) : ([], next)))
        {
            count += (await router.SendAsync(new Command { Supersede = page }, token)).Changed;
        }

        return count;
    }
}
