using JobNode.Api.Queries;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Settings.Text;

namespace JobNode.Api.Changes;

/// <summary>Says what a bulk change did or would do, and why it matched nothing.</summary>
/// <param name="selection">The selection, with the client that it resolved to.</param>
/// <param name="change">The change.</param>
/// <param name="hasRule">Whether it also applies to jobs that are enqueued later.</param>
internal sealed class BulkSummary(Selection selection, Change change, bool hasRule)
{
    private long _matched;

    /// <summary>Jobs that the caller may not resume, because an operator paused them.</summary>
    private long _pausedByOperator;

    /// <summary>Jobs that match now, but that the dry run did not count.</summary>
    public long LeftAlone { get; set; }

    /// <summary>Whether the selected client is the caller.</summary>
    public bool IsOfCaller { get; init; }

    /// <summary>What the caller should know if its own jobs were selected by default.</summary>
    public DefaultNotice Default { get; init; }

    /// <summary>Whether the caller prefers its own jobs, but lifts a batch's pause for all clients.</summary>
    public bool IsWidened { get; init; }

    /// <summary>Whether an earlier attempt may have changed jobs without counting them.</summary>
    public bool IsResumed { get; set; }

    public string Verb => change.Kind switch
    {
        ChangeKind.Cancel => "cancelled",
        ChangeKind.Pause => "paused",
        ChangeKind.Resume => "resumed",
        _ => $"moved to priority {change.Priority}",
    };

    public void Count(BulkScan scan)
    {
        _matched = scan.Matched;
        _pausedByOperator = scan.PausedByOperator;
    }

    public string ToEvent(long changed) => change.Kind == ChangeKind.Priority
        ? $"gave priority {change.Priority} to {Subject(changed)}"
        : $"{Verb} {Subject(changed)}";

    /// <exception cref="ProblemException">The only jobs to resume were paused by an operator.</exception>
    public string Describe(ReplicatedJobs jobs, long changed, bool isDryRun)
    {
        string refusal = $"An operator paused {HumanFormat.Count(_pausedByOperator, "job")}: "
            + "resuming that needs a token with the admin scope.";
        if (changed == 0 && _pausedByOperator > 0)
        {
            throw new ProblemException(Problems.Forbidden(refusal));
        }

        List<string> sentences = [isDryRun ? $"{Subject(changed)} would be {Verb}." : $"{Subject(changed)} {Verb}."];
        if (changed == 0 && LeftAlone == 0)
        {
            sentences.Add(Default.OnlyOthersMatch ? "Only other clients' jobs match." : ExplainNoMatch(jobs));
        }

        if (_pausedByOperator > 0)
        {
            sentences.Add(refusal);
        }

        if (LeftAlone > 0)
        {
            sentences.Add($"The dry run did not count {HumanFormat.Count(LeftAlone, "newer job")}, so repeat the request.");
        }

        if (hasRule && change.Kind == ChangeKind.Pause)
        {
            sentences.Add($"Jobs enqueued later {(isDryRun ? "would" : "will")} also be paused.");
        }

        if (Default.Advice is not null)
        {
            sentences.Add(Default.Advice);
        }

        if (IsWidened && changed > 0)
        {
            sentences.Add("This covers the jobs of all clients, not only yours.");
        }

        if (IsResumed)
        {
            sentences.Add("The leader changed meanwhile, so the count may be too low.");
        }

        return string.Join(' ', sentences);
    }

    private string Subject(long count) => $"{HumanFormat.Count(count, "job")}{selection.Describe()}";

    private string ExplainNoMatch(ReplicatedJobs jobs)
    {
        if (_matched > 0)
        {
            return change.Kind == ChangeKind.Resume ? "No matching job is paused." : $"Every matching job is already {Verb}.";
        }

        UInt128[]? batches = selection.ParseBatch();
        if (batches?.All(batch => jobs.Read(tables => tables.Batches.Find(batch) is null)) == true)
        {
            return NearestNames.DescribeUnknownBatch(jobs, selection.Batch!, selection.Client);
        }

        if (selection.Client is not { } client
            || (batches ?? [0]).Any(batch => jobs.Read(tables => tables.Batches.HasJobsOf(client, batch))))
        {
            return "No unfinished job matches.";
        }

        if (batches is not null)
        {
            return "The batch has only jobs of other clients.";
        }

        if (IsOfCaller)
        {
            return "You have no jobs.";
        }

        if (change.ByOperator && NearestNames.FindClient(jobs, client) is { } nearest)
        {
            return $"There is no such client; did you mean \"{nearest}\"?";
        }

        return "That client has no jobs.";
    }
}
