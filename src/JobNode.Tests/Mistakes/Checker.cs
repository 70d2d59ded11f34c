using System.Diagnostics;
using JobNode.Harness;

namespace JobNode.Tests.Mistakes;

/// <summary>
/// Polls the nodes until an <see cref="Expectation"/> holds. A node may take a moment to notice a mistake, so only a violation
/// that lasts until the deadline is a failure.
/// </summary>
internal sealed class Checker(Site site)
{
    private const int PollMilliseconds = 150;

    /// <summary>Shorter than --replace-after, which would hide a node that does not heal.</summary>
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(100);

    /// <summary>
    /// A node that refuses now may start over next, so a refusal must last this long. On a slow machine, that can only miss a
    /// fault.
    /// </summary>
    private static readonly TimeSpan QuietPeriod = TimeSpan.FromSeconds(3);

    /// <summary>Repeats an attempt until it returns something.</summary>
    public static async Task<T> RetryAsync<T>(string failure, Func<Task<T?>> attempt)
        where T : class
    {
        long begin = Stopwatch.GetTimestamp();
        while (Stopwatch.GetElapsedTime(begin) < Deadline)
        {
            if (await attempt() is { } result)
            {
                return result;
            }

            await RealTime.DelayAsync(PollMilliseconds);
        }

        throw new TimeoutException(failure);
    }

    public Task WaitUntilHealthyAsync() => SettleAsync(new Expectation([], []) { MustServe = site.Nodes });

    public Task WaitUntilServingAsync(Node node) =>
        PollAsync([node], views => FindViolationAsync(views, new Expectation([], []) { MustServe = [node] }));

    /// <summary>Gives nodes the time to do what they will, and expects nothing of them.</summary>
    public static Task<NodeView[]> WatchAsync(Node[] nodes) => PollAsync(
        nodes,
        views => Task.FromResult(views.Any(view => view.State == NodeState.Silent) ? "A node does not answer." : null));

    /// <param name="expected">What must hold.</param>
    /// <param name="running">The nodes to ask; by default, all.</param>
    public Task<NodeView[]> SettleAsync(Expectation expected, Node[]? running = null) => PollAsync(
        running ?? site.Nodes,
        async views => await FindViolationAsync(views, expected) ?? await FindDeletedJobsAsync(expected));

    /// <summary>Returns the backup of a halted node that has all jobs in its memory, or null.</summary>
    public async Task<byte[]?> FindBackupAsync(Node[] halted)
    {
        byte[]?[] backups = await Task.WhenAll(halted.Select(node => node.TryBackUpAsync()));
        return backups.FirstOrDefault(backup => backup is not null && !site.Jobs.Keys.Except(DiskImage.JobsIn(backup)).Any());
    }

    private static string? FindWrongState(NodeView view, Expectation expected)
    {
        if (expected.Newer.TryGetValue(view.Node, out DiskImage? image))
        {
            if (view.State != NodeState.Exited)
            {
                return "runs on newer data";
            }

            // A node records its start in the event history, and renews its certificate, before it reads the journal.
            string[] changed =
                [.. DiskImage.Read(view.Node.Data).FindDifferences(image).Except(["logbook", "credentials/node.pem"])];
            if (changed.Length > 0)
            {
                return $"has changed newer data: {string.Join(", ", changed)}";
            }
        }

        Symptom symptom = expected.SymptomOf(view.Node);

        // A crash ends with a signal, and so with 128 or more.
        return view switch
        {
            { State: not NodeState.Ready } when expected.MustServe.Contains(view.Node) => "should serve by itself, but does not",
            { State: not NodeState.NotReady } when expected.MustHalt.Contains(view.Node) => "does not halt without its files",
            { State: NodeState.Silent } => "does not answer",
            { State: NodeState.Exited, ExitCode: 0 or >= 128 } => "has exited without an error of its own",
            { State: not NodeState.Ready } when !symptom.IsShownBy(view) => $"should show {symptom}",
            { State: NodeState.NotReady, IsDown: false, Condition: not ("joining" or "conflict" or "holds_own_jobs") } =>
                "has no quorum or no data, but does not say that it is down",
            { State: NodeState.NotReady } when view.Headline.Contains("All is well") => "is not ready, but says that all is well",
            _ => null,
        };
    }

    /// <summary>Returns once there is no violation, and either all nodes are ready or none has changed for a while.</summary>
    private static async Task<NodeView[]> PollAsync(Node[] nodes, Func<NodeView[], Task<string?>> findViolation)
    {
        long begin = Stopwatch.GetTimestamp();
        long quietSince = begin;
        NodeState[] previous = [];
        while (true)
        {
            NodeView[] views = await Task.WhenAll(nodes.Select(node => node.ObserveAsync()));
            NodeState[] states = [.. views.Select(view => view.State)];
            if (!states.SequenceEqual(previous))
            {
                quietSince = Stopwatch.GetTimestamp();
            }

            bool isQuiet = Stopwatch.GetElapsedTime(quietSince) >= QuietPeriod;
            bool isLate = Stopwatch.GetElapsedTime(begin) >= Deadline;
            bool isFinal = isQuiet || isLate || states.All(state => state == NodeState.Ready);
            string? violation = isFinal ? await findViolation(views) : null;
            if (isFinal && violation is null)
            {
                return views;
            }

            if (isLate)
            {
                throw new TimeoutException(violation);
            }

            previous = states;
            await RealTime.DelayAsync(PollMilliseconds);
        }
    }

    private async Task<string?> FindViolationAsync(NodeView[] views, Expectation expected)
    {
        foreach (NodeView view in views)
        {
            if ((FindWrongState(view, expected) ?? FindForeignRemedy(view)) is { } wrong)
            {
                return $"{view.Node} {wrong}.";
            }
        }

        NodeView[] survivors =
            [.. views.Where(view => view.Condition is "no_quorum" or "quorum_lost" && !expected.Victims.Contains(view.Node))];
        if (survivors.Count(view => view.OffersRecovery) > 1)
        {
            return "Several survivors offer to be recovered, which would make two clusters.";
        }

        string?[] answers = await Task.WhenAll(views.Select(view => FindWrongAnswerAsync(view, expected)));
        bool mustHeal = expected.MustServe.Length == site.Nodes.Length;
        return answers.FirstOrDefault(answer => answer is not null) ?? (mustHeal ? FindMissingReplica(views) : null);
    }

    private string? FindForeignRemedy(NodeView view)
    {
        string[] foreign = site.IsFromInit
            ? ["--cluster-ca", "jobnode certs", "other voters in --peers", "same --peers"]
            : ["jobnode init", "jobnode join", "invitation"];
        return Array.Find(foreign, view.Advice.Contains) is { } remedy ? $"advises '{remedy}' in this kind of cluster" : null;
    }

    private async Task<string?> FindWrongAnswerAsync(NodeView view, Expectation expected)
    {
        if (view.State == NodeState.NotReady && await view.Node.AcceptsJobAsync())
        {
            return $"{view.Node} is not ready, but accepts jobs.";
        }

        if (view.State != NodeState.Ready)
        {
            return null;
        }

        if (await view.Node.TryListAsync() is not { } listed)
        {
            return $"{view.Node} is ready, but does not list its jobs.";
        }

        int missing = site.Jobs.Count(job => !listed.Contains(job.Value) && !expected.Excused.Contains(job.Key));
        return missing > 0 ? $"{view.Node} is ready, but lacks {missing} of {site.Jobs.Count} acknowledged jobs." : null;
    }

    /// <summary>The model of the next mistake assumes that all nodes are equal voters, and know it after a crash.</summary>
    private string? FindMissingReplica(NodeView[] views)
    {
        string[] ids = [.. views.Select(view => view.Id).Order(StringComparer.Ordinal)];
        foreach (NodeView view in views)
        {
            if (!view.IsVoter || !view.VoterIds.Order(StringComparer.Ordinal).SequenceEqual(ids))
            {
                return $"{view.Node} does not count exactly the running nodes as voters.";
            }

            if (view.AppliedIndex != views[0].AppliedIndex)
            {
                return $"{view.Node} and {views[0].Node} have applied different numbers of entries.";
            }
        }

        foreach (NodeView view in views)
        {
            var disk = DiskImage.Read(view.Node.Data);
            if (site.Jobs.Keys.Except(disk.FindJobs(includeSetAside: false)).Any())
            {
                return $"{view.Node} is a voter, but its disk lacks jobs.";
            }

            if (!ids.Except([view.Id]).All(disk.TextOf("known-voters").Contains))
            {
                return $"{view.Node} has not saved the addresses of the other voters.";
            }
        }

        return null;
    }

    private async Task<string?> FindDeletedJobsAsync(Expectation expected)
    {
        string[] deleted = expected.Kept.Count > 0 ? [.. expected.Kept.Except(site.FindJobsOnDisks())] : [];
        if (deleted.Length == 0 || await FindBackupAsync(expected.MustHalt) is not null)
        {
            return null;
        }

        return $"The last copy of {deleted.Length} jobs is gone, such as {deleted[0]}.";
    }
}
