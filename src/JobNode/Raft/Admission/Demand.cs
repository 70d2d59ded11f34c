using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft.Proposing;

namespace JobNode.Raft.Admission;

/// <summary>What a new job or sender would add to the state.</summary>
/// <param name="Command">The index of its command.</param>
/// <param name="Row">Its index among the files of that command.</param>
/// <param name="Settings">The job's settings, or null for a sender.</param>
/// <param name="Bytes">What it adds to <see cref="Footprint.Bytes"/>.</param>
/// <param name="Weight">What it adds to <see cref="Capacity.Load"/>.</param>
internal readonly record struct Demand(int Command, int Row, Job? Settings, long Bytes, long Weight)
{
    /// <summary>Lists the demands of commands in order, without the jobs that the state already has.</summary>
    public static IEnumerable<Demand> Of(JobTables tables, IReadOnlyList<Command> commands)
    {
        HashSet<(string Client, UInt128 Batch)> newParts = [];
        for (int index = 0; index < commands.Count; index++)
        {
            Command command = commands[index];
            if (command.AddsSender)
            {
                yield return new Demand(index, Row: 0, Settings: null, Table<Run>.ItemBytes, Weight: 1);
            }

            if (command.NewJobSettings is not { } settings)
            {
                continue;
            }

            int points = Footprint.ProofPointsOf(command);
            (string Client, UInt128 Batch) part = (Clients.NameOf(settings), settings.BatchKey.ToUInt128());
            bool hasBatch = part.Batch != UInt128.Zero;
            bool lacksPart = hasBatch && !tables.Batches.HasJobsOf(part.Client, part.Batch);
            for (int row = 0; row < command.Weight; row++)
            {
                JobRow job = command.EnqueueFiles?.RowAt(row) ?? JobRow.Of(settings);
                if (IsKnown(tables, job, command))
                {
                    continue;
                }

                // A file that continues its cancelled job takes over that job's room.
                if (points > 0 && settings.SourceKey != 0 && tables.Jobs.FindByKey(job.Key) is { HasProvenProgress: true })
                {
                    yield return new Demand(index, row, settings, Bytes: 0, Weight: 0);
                    continue;
                }

                string name = command.EnqueueFiles?.Names[row] ?? settings.Name;
                long bytes = Footprint.BytesOf(points, hasKey: job.Key != UInt128.Zero, hasBatch, name);
                int parts = lacksPart && newParts.Add(part) ? 1 : 0;
                yield return new Demand(
                    index, row, settings, bytes + (parts * Footprint.PartBytes), 1 + points + (parts * Limits.BatchWeight));
            }
        }
    }

    /// <summary>Whether a job is a retry. A file with a known key may still be new, since it replaces a cancelled job.</summary>
    private static bool IsKnown(JobTables tables, in JobRow job, Command command)
    {
        if (tables.Jobs.Records.Find(job.Id) >= 0)
        {
            return true;
        }

        if (job.Key == UInt128.Zero)
        {
            return false;
        }

        Job settings = command.NewJobSettings!;
        UInt128 key = command.IsConfined ? ConfinedKeys.KeyOf(tables, job.Key, settings.ClientName) : job.Key;
        bool isFile = settings.SourceKey != 0;
        return tables.Jobs.FindByKey(key) is { } known
            ? !isFile || known.State != JobState.Cancelled
            : !isFile && tables.Jobs.Tombstones.Find(key) is not null;
    }
}
