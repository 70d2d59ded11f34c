using JobNode.Api.Endpoints;
using JobNode.Api.Parsing;
using JobNode.Client.Api;
using JobNode.Forwarding;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Legacy;
using JobNode.Jobs.Queries;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Settings.Text;

namespace JobNode.Api.Sending;

/// <summary>Serves the requests to <c>/senders</c> that begin and finish <see cref="Runs"/>, on the leader.</summary>
internal sealed class RunService(ReplicatedJobs jobs, CommandRouter router, SenderLeases leases, DisplacedSenders displaced)
{
    /// <summary>Gives a sender its run, and the name under which its machine has sent the source before.</summary>
    /// <returns>What to tell the user, or null.</returns>
    public string? Prepare(HttpContext http, Sender sender, RunOptions options)
    {
        Caller caller = Caller.Of(http);
        sender.Run = RunId.Parse(options.Id, caller).Key.ToBytes();
        if (!string.IsNullOrEmpty(options.Machine))
        {
            // A token's name is part of the hash, so that no other client on its machine is taken for it below.
            string machine = caller.Token is null ? options.Machine : $"{caller.Name}\0{options.Machine}";
            sender.Machine = (ulong)TextKey.Of(machine) | 1;
        }

        sender.Replaces = options.Replaces;
        sender.HasOwnKeys = options.HasOwnKeys;

        // A retry keeps the client of the first attempt, even from another address.
        sender.Client = FindRun(sender)?.Client ?? sender.Client;
        List<Run> earlier = jobs.Read(tables => tables.Runs.OfSource(sender.BatchKey.ToUInt128(), sender.SourceKey));
        if (caller.IsConfined || earlier.Count == 0 || earlier.Exists(run => run.Client == sender.Client))
        {
            return null;
        }

        // A client without a token is named after its address, so this machine may have sent the source under another name.
        // Sending under that name supersedes its jobs, which only an operator may do. On an open API, everybody is one.
        string? ownName = earlier.Where(run => run.Machine == sender.Machine).Select(run => run.Client).FirstOrDefault();
        if (caller.IsOperator && sender.Machine != 0 && ownName is not null)
        {
            sender.Client = ownName;
            return $"this machine sent {sender.Source} as client {ownName} before, so its jobs stay under that name.";
        }

        return $"client {earlier[0].Client} has also sent {sender.Source} to this batch. Its jobs are separate from yours.";
    }

    /// <exception cref="ProblemException">The run has ended, or its part of the batch is not complete.</exception>
    public async Task<RunView> FinishAsync(HttpContext http, Sender sender)
    {
        bool isReplaceRefused = false;
        if (FindRun(sender) is { Replaces: true, HasSentAll: true, HasEnded: false } replacing && IsRunOf(replacing, sender))
        {
            isReplaceRefused = !await TryReplaceAsync(sender, http);
        }

        List<Run> unrelated = UnrelatedRuns.Find(jobs, sender);
        List<Run> sending = [];
        List<Run> ofOtherMachines = [];
        if (FindRun(sender) is { HasEnded: false, HasSentAll: true } own)
        {
            ofOtherMachines = jobs.Read(tables => tables.Runs.EarlierThan(own))
                .FindAll(older => older.IsFromOtherMachineThan(own) && !older.IsCancelled);
            sending = await displaced.FindBesideAsync(jobs, own, http.RequestAborted);
        }

        IEnumerable<string> wildcards =
            new SourcePath(sender.Source).FindWildcards(preference => Ownership.Prefers(http.Request, preference));
        var end = new RunEnd
        {
            Sender = sender,
            Unrelated = { unrelated.Concat(sending).Select(older => older.Number) },
            Wildcards = { wildcards.Select(StoredKeys.OfSource) },
        };
        Outcome outcome = await router.SendAsync(new Command { FinishSending = end }, http);
        RunReport report = outcome.Report ?? throw new ProblemException(Problems.RunEnded());
        RunState run = report.Run;
        if (!run.IsFinished)
        {
            throw Incomplete(
                $"The run announced {HumanFormat.Count(run.Files, "file")}, but has sent only {run.Sent}: send the rest.");
        }

        if (run.IsSuperseded)
        {
            return new RunView("A later run has already replaced this one.", Warning: "a later run has replaced this one.");
        }

        long leftovers = await SupersedeLeftoverFilesAsync(run, http);
        RequireNoLostJobs(report);
        if (isReplaceRefused)
        {
            throw Incomplete("The run has no job in the batch, so it has replaced nothing. For an empty list, use a new batch.");
        }

        RequireFilesIfSourceIsListed(run, sender);
        IEnumerable<Run> stopped = unrelated.ExceptBy(sending.Select(older => older.Number), older => older.Number);
        bool mayLackFiles = stopped.Any(older => !older.HasSentAll && older.Sent > 0);
        string? warning = FindWarning(sender.Source, ofOtherMachines, mayLackFiles);
        ListCounts counts = jobs.Read(tables => tables.Lists.Count(run.BatchKey.ToUInt128(), run.Client));
        string detail = counts.ToLastRunView() is { } lastRun
            ? $"Batch {sender.Batch} lists {lastRun}. For a list of one run, begin it with replace=true."
            : $"Batch {sender.Batch} lists {sender.Source} as this run has sent it.";
        return new RunView(
            detail,
            Client: sender.Client == Caller.Of(http).Name ? null : sender.Client,
            Warning: warning,
            Superseded: run.SupersededJobs + leftovers,
            SupersededPending: jobs.Read(
                tables => tables.Runs.OfClient(run.BatchKey.ToUInt128(), run.Client)?.Superseded[JobState.Pending] ?? 0),
            LeftInOtherRun: counts.Others,
            LastRun: counts.ToLastRunView());
    }

    private static ProblemException Incomplete(string detail) => new(Problems.RunIncomplete(detail));

    private static bool IsRunOf(Run run, Sender sender) =>
        run.Client == sender.Client && run.Batch == sender.BatchKey.ToUInt128();

    private static void RequireNoLostJobs(RunReport report)
    {
        var evicted = Evictions.From(report.Run.Evicted);
        long cancelled = report.Cancelled + evicted.Cancelled;
        long expired = evicted.Pulled + evicted.Unpulled;
        if (cancelled + expired == 0)
        {
            return;
        }

        string loss = cancelled > 0
            ? $"{HumanFormat.Count(cancelled, "job was", "jobs were")} cancelled"
            : $"{HumanFormat.Count(expired, "job has", "jobs have")} expired (--retention)";
        throw Incomplete($"Every file was sent, but meanwhile {loss}. If you need the batch's whole list, send the files again.");
    }

    /// <summary>
    /// Fails a run that has sent no files while the batch still lists jobs from its source. Such a run supersedes nothing, so its
    /// client would mistake the old list for this run's.
    /// </summary>
    private void RequireFilesIfSourceIsListed(RunState run, Sender sender)
    {
        if (run.Sent > 0)
        {
            return;
        }

        long listed = jobs.Read(tables => tables.Runs.OfSource(run.BatchKey.ToUInt128(), run.SourceKey)
            .Where(other => other.Client == run.Client && !other.IsPinned).Sum(other => (long)other.Jobs.Retained));
        if (listed > 0)
        {
            throw Incomplete($"{sender.Source} has no files now, but the batch still lists {HumanFormat.Count(listed, "job")} of "
                + "an earlier run of it. Check that its disk is mounted. For a list without those jobs, use a new batch.");
        }
    }

    /// <summary>Says what a finished run has done to earlier runs that its user may not know of.</summary>
    private string? FindWarning(string source, List<Run> ofOtherMachines, bool mayLackFiles)
    {
        List<Run> withJobs = [.. ofOtherMachines.Select(older => FindRun(older.Key)).OfType<Run>().Where(older => !older.IsIdle)];
        if (withJobs.Exists(older => older.IsSuperseded))
        {
            return $"this run has superseded another machine's run of {source}, because both have a file with the same path and "
                + "bytes. If that is not this machine under an earlier host name, give each its own token or batch.";
        }

        if (mayLackFiles)
        {
            return $"an earlier run of {source} had other files, and has not sent them all.";
        }

        return withJobs.Count == 0
            ? null
            : $"another machine has also sent {source} to this batch. Its jobs stay in the list, unless you replace that.";
    }

    private Run? FindRun(Sender sender) => FindRun(sender.Run.ToUInt128());

    private Run? FindRun(UInt128 key) =>
        jobs.Read<Run?>(tables => tables.Runs.TryFind(key, out RunSlot slot) ? tables.Runs[slot] : null);

    /// <summary>Supersedes all else that a run's client has in the batch, and dismisses its senders that have stopped.</summary>
    /// <returns>False if the state machine has refused, because the run has no jobs or has ended.</returns>
    private async Task<bool> TryReplaceAsync(Sender sender, HttpContext http)
    {
        foreach (Leftovers page in ReadLeftovers((tables, from) => LeftoverJobs.Find(tables, sender.Run, from, _ => true)))
        {
            await router.SendAsync(new Command { Replace = page }, http);
        }

        Outcome step;
        do
        {
            step = await router.SendAsync(new Command { Replace = new Leftovers { Run = sender.Run } }, http);
        }
        while (step.Changed > 0);

        if (step.Code != Code.Ok)
        {
            // A refusal counts as success if the run has finished meanwhile: this request may be a retry that overlaps with the
            // original.
            return FindRun(sender) is { IsFinished: true };
        }

        Sender[] senders = jobs.Read(tables => tables.Senders.Of(sender.BatchKey.ToUInt128(), sender.Client).ToArray());
        foreach (Sender stopped in senders.Where(other => other.Run.IsEmpty && leases.HasStopped(other)))
        {
            await router.SendAsync(new Command { RemoveSender = stopped }, http);
        }

        return true;
    }

    private async Task<long> SupersedeLeftoverFilesAsync(RunState run, HttpContext http)
    {
        long count = 0;
        foreach (Leftovers page in ReadLeftovers((tables, from) => LeftoverFiles.Find(tables, run, from)))
        {
            Outcome outcome = await router.SendAsync(new Command { Supersede = page }, http);
            count += outcome.Changed;
        }

        return count;
    }

    private IEnumerable<Leftovers> ReadLeftovers(Func<JobTables, PageCursor, (Leftovers, PageCursor?)> findPage) =>
        jobs.ReadPages<Leftovers, PageCursor>((tables, from) =>
        {
            (Leftovers page, PageCursor? next) = findPage(tables, from);
            return ([page], next);
        }).Where(page => page.Jobs.Count > 0);
}
