using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Raft.Proposing;

/// <summary>
/// Lets a file that is sent again continue its cancelled job (<see cref="Job.Continues"/>). That field rules out a rollback, so
/// the leader sets it only if the enqueue would otherwise delete a proof.
/// </summary>
internal static class CancelledChains
{
    /// <summary>Whether a command sends files with proofs. This looks up no job.</summary>
    public static bool MayContinue(Command command) =>
        (command.EnqueueFile ?? command.EnqueueFiles?.Settings) is { HasProof: true, SourceKey: not 0 };

    /// <summary>Replaces the enqueues that continue a job. The original commands are not modified.</summary>
    public static void Resolve(JobTables tables, Entry entry)
    {
        // The state does not know what the same entry cancels.
        HashSet<UInt128>? cancelled = null;
        for (int i = 0; i < entry.Commands.Count; i++)
        {
            Command command = entry.Commands[i];
            if (MayContinue(command) && KeysOf(command).Any(IsOfCancelledChain))
            {
                entry.Commands[i] = ToContinuation(command);
            }
        }

        bool IsOfCancelledChain(UInt128 key)
        {
            if (tables.Jobs.FindByKey(key) is not { HasProvenProgress: true } job)
            {
                return false;
            }

            cancelled ??= [.. entry.Commands.SelectMany(CancelledBy)];
            return job.State == JobState.Cancelled || (job.State == JobState.Pending && cancelled.Contains(job.Id));
        }
    }

    private static IEnumerable<UInt128> KeysOf(Command command) => command.EnqueueFiles is { } files
        ? Enumerable.Range(0, files.Count).Select(row => files.RowAt(row).Key)
        : [command.EnqueueFile.Key.ToUInt128()];

    private static IEnumerable<UInt128> CancelledBy(Command command) => command switch
    {
        { HasCancel: true } => [command.Cancel.ToUInt128()],
        { Change.Kind: ChangeKind.Cancel } => command.Change.Jobs.Select(id => id.ToUInt128()),
        _ => [],
    };

    private static Command ToContinuation(Command command)
    {
        var copy = new Command(command);
        copy.NewJobSettings!.Continues = true;
        copy.Protocol = LogProtocol.RequiredBy(copy);
        return copy;
    }
}
