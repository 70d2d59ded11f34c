using JobNode.Jobs;
using JobNode.Jobs.Legacy;
using JobNode.Protocol;

namespace JobNode.Raft.Proposing;

/// <summary>
/// Turns the commands that nodes sent to the leader into those that are logged. The leader chooses each key by looking at its
/// state, and then removes the fields that were sent only for that choice.
/// </summary>
internal static class CommandPreparer
{
    /// <summary>Rewrites the commands in place. The caller holds the state lock.</summary>
    /// <param name="tables">The state.</param>
    /// <param name="entry">The next entry.</param>
    /// <param name="protocol">The log protocol that all voters support.</param>
    public static void Prepare(JobTables tables, Entry entry, uint protocol)
    {
        for (int i = 0; i < entry.Commands.Count; i++)
        {
            Command command = entry.Commands[i];
            if (tables.LegacyRules.MayHaveOldKeys)
            {
                LegacyKeys.Resolve(tables, command);
            }

            command.NewJobSettings?.JobsMax = 0;
            RemoveUnlogged(command);
        }

        ConfinedKeys.Resolve(tables, entry);
        for (int i = 0; i < entry.Commands.Count; i++)
        {
            entry.Commands[i] = SupersededKeys.Resolve(tables, entry.Commands[i]);
        }

        if (protocol >= LogProtocol.CancelledChains)
        {
            CancelledChains.Resolve(tables, entry);
        }
    }

    private static void RemoveUnlogged(Command command)
    {
        if (command.NewJob is { } job)
        {
            job.Path = "";
            job.LegacyKey = "";
            job.OldKeys.Clear();
        }
        else if (command.EnqueueFiles is { } files)
        {
            files.Paths.Clear();
            files.LegacyKeys.Clear();
        }
        else if ((command.Pull ?? command.Lease?.Pull) is { } pull)
        {
            pull.OldKeys.Clear();
            pull.OldBatchKeys.Clear();
        }
    }
}
