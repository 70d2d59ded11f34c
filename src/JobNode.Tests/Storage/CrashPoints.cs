using System.Collections.Concurrent;
using System.IO.Hashing;
using System.Text;
using JobNode.Storage;

namespace JobNode.Tests.Storage;

/// <summary>A sequence of disk writes, and the invariants that must hold after a power failure at any point in it.</summary>
internal abstract class DiskWorkload
{
    /// <summary>
    /// Describes what <see cref="CheckAsync"/> currently requires. Together with the files, it determines the check's result.
    /// </summary>
    public abstract string Acknowledged { get; }

    /// <summary>Whether the workload implements <see cref="RestartAsync"/>.</summary>
    public virtual bool Restarts => false;

    /// <summary>Writes the initial disk contents.</summary>
    public virtual Task PrepareAsync(string root) => Task.CompletedTask;

    /// <summary>Runs until done or until the power fails, recording what was acknowledged.</summary>
    public abstract Task RunAsync(string root, SimulatedDisk disk);

    /// <summary>Resumes after a process crash, with unsynced data still in the page cache.</summary>
    public virtual Task RestartAsync(string root, SimulatedDisk disk) => Task.CompletedTask;

    /// <summary>Throws unless the surviving data is usable and includes everything that was acknowledged.</summary>
    public abstract Task CheckAsync(string root);
}

/// <summary>Cuts the power at each of a workload's syncs in turn, and after the last, and checks the possible outcomes.</summary>
/// <param name="create">Creates the workload for each run.</param>
/// <param name="skips">Selects syncs to turn into no-ops; may be null.</param>
internal sealed class CrashPoints(Func<DiskWorkload> create, Predicate<SyncRequest>? skips = null)
{
    /// <summary>The number of random subsets of unsynced changes to try at each crash point.</summary>
    private const int Samples = 12;

    /// <summary>Each sample is a copy of the files. On a real disk, that would take most of the time.</summary>
    private static readonly string Memory = Directory.Exists("/dev/shm") ? "/dev/shm" : Path.GetTempPath();

    /// <summary>The outcomes that have passed their check. Omitting a sync repeats most of those of the whole workload.</summary>
    private static readonly ConcurrentDictionary<(Func<DiskWorkload> Workload, UInt128 Outcome), bool> s_passed = new();

    /// <summary>Returns a description of the first data loss, or null if there is none.</summary>
    public async Task<string?> FindLossAsync()
    {
        for (int syncs = 0; ; syncs++)
        {
            string scratch = Directory.CreateDirectory(Path.Combine(Memory, $"jobnode-{Guid.NewGuid():N}")).FullName;
            try
            {
                // Only keeps the syncs of the setup and the checks off the real disk.
                using var outer = new SimulatedDisk(scratch) { Skips = _ => true };
                (string? loss, bool isFinished) = await TryAsync(scratch, syncs);
                if (loss is not null || isFinished)
                {
                    return loss;
                }
            }
            finally
            {
                Directory.Delete(scratch, recursive: true);
            }
        }
    }

    private static UInt128 HashOf(string directory, string acknowledged)
    {
        var hash = new XxHash128();
        hash.Append(Encoding.UTF8.GetBytes(acknowledged));
        foreach (string path in Directory.GetFileSystemEntries(directory, "*", SearchOption.AllDirectories).Order())
        {
            hash.Append(Encoding.UTF8.GetBytes(path[directory.Length..]));
            hash.Append(File.Exists(path) ? File.ReadAllBytes(path) : []);
        }

        return hash.GetCurrentHashAsUInt128();
    }

    private async Task<(string? Loss, bool IsFinished)> TryAsync(string scratch, int syncs)
    {
        DiskWorkload workload = create();
        string root = Directory.CreateDirectory(Path.Combine(scratch, "disk")).FullName;
        await workload.PrepareAsync(root);
        bool hasSkipped = false;
        using var disk = new SimulatedDisk(root) { Skips = Skip };
        disk.CutPowerAfter(syncs);
        try
        {
            await workload.RunAsync(root, disk);
        }
        catch (IOException) when (!disk.HasPower)
        {
            // Expected: the power failure ends the workload.
        }

        bool isFinished = disk.HasPower;
        string? loss = await CheckAsync($"The power failed after {syncs} syncs");
        if (loss is null && workload.Restarts)
        {
            disk.Resume();
            await workload.RestartAsync(root, disk);
            loss = await CheckAsync($"The process was killed after {syncs} syncs, and the power failed after its restart");
        }

        return (loss, isFinished);

        bool Skip(SyncRequest request)
        {
            bool isSkipped = skips?.Invoke(request) == true;
            hasSkipped |= isSkipped;
            return isSkipped;
        }

        async Task<string?> CheckAsync(string when)
        {
            // A loss before the first omitted sync would say nothing about that sync.
            if (skips is not null && !hasSkipped)
            {
                return null;
            }

            string survivors = Path.Combine(scratch, "left");
            for (int sample = 0; sample <= Samples; sample++)
            {
                disk.CopySurvivors(survivors, sample == 0 ? null : new Random((syncs * Samples) + sample));
                UInt128 outcome = HashOf(survivors, workload.Acknowledged);
                if (!s_passed.ContainsKey((create, outcome))
                    && await Record.ExceptionAsync(() => workload.CheckAsync(survivors)) is { } error)
                {
                    return $"{when} (sample {sample}; acknowledged: {workload.Acknowledged}): {error}";
                }

                s_passed[(create, outcome)] = true;
                Directory.Delete(survivors, recursive: true);
            }

            return null;
        }
    }
}
