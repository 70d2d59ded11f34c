using JobNode.Protocol;

namespace JobNode.Jobs.Batches;

/// <summary>Applies the commands of senders, and keeps <see cref="Senders"/> and <see cref="Runs"/> in step.</summary>
internal sealed class SenderRules(JobTables tables)
{
    private Runs Runs => tables.Labels.Runs;

    /// <summary>Adds a sender, in place of an earlier one with the same source.</summary>
    public Code Add(Sender sender)
    {
        Sender? earlier = Find(sender);
        if (tables.Senders.Add(sender) is not Code.Ok and Code refusal)
        {
            return refusal;
        }

        if (!sender.Run.IsEmpty)
        {
            Runs.Begin(sender);
        }

        if (earlier is not null)
        {
            Runs.Release(earlier);
        }

        if (tables.Clients.Find(sender.Client) is { } client)
        {
            tables.Labels.Resend(sender.BatchKey.ToUInt128(), client.Number, sender.SourceKey);
        }

        return Code.Ok;
    }

    /// <summary>Removes a sender. Its run, if unfinished, keeps its jobs and supersedes nothing.</summary>
    public Code Remove(Sender sender)
    {
        if (Find(sender) is not { } known)
        {
            return Code.Duplicate;
        }

        tables.Senders.Remove(known);
        Runs.Release(known);
        return Code.Ok;
    }

    public Code BeginRun(Sender sender) =>
        !tables.LegacyRules.HasNamedClients ? Code.Stale
        : Runs.Records.Find(sender.Run.ToUInt128()) is not (>= 0 and int slot) ? Add(sender)
        : Runs[slot] is { IsFinished: false } run
            && (run.Part.Batch, run.Source) == (sender.BatchKey.ToUInt128(), sender.SourceKey) ? Code.Duplicate
        : Code.RunEnded;

    public Outcome FinishRun(Sender sender)
    {
        UInt128 key = sender.Run.ToUInt128();
        if (Runs.Find(key, sender.BatchKey.ToUInt128(), sender.Client) is not (>= 0 and int slot))
        {
            return new Outcome { Code = Code.RunEnded };
        }

        RunReport report = Runs.Finish(slot);
        if (report.Run.IsFinished && Find(sender)?.Run == sender.Run)
        {
            Remove(sender);
        }

        Runs.Tidy(key);
        return new Outcome { Report = report };
    }

    private Sender? Find(Sender sender) => tables.Senders.Find(sender.BatchKey.ToUInt128(), sender.Client, sender.Source);
}
