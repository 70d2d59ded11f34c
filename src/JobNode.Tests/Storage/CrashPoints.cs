using System.IO.Hashing;
using System.Text;
using JobNode.Storage;

namespace JobNode.Tests.Storage;

/// <summary>Something that writes to a disk, and what must be true of that disk after a power failure.</summary>
internal abstract class DiskWorkload
{
    /// <summary>What <see cref="CheckAsync"/> demands by now. With the same files, it has the same result.</summary>
    public abstract string Acknowledged { get; }

    /// <summary>Whether it has <see cref="RestartAsync"/>.</summary>
    public virtual bool Restarts => false;

    /// <summary>Writes what is on the disk at first.</summary>
    public virtual Task PrepareAsync(string root) => Task.CompletedTask;

    /// <summary>Does the work and notes what was acknowledged, until the power fails.</summary>
    public abstract Task RunAsync(string root, SimulatedDisk disk);

    /// <summary>Goes on after the process was killed, while the page cache still has what it did not sync.</summary>
    public virtual Task RestartAsync(string root, SimulatedDisk disk) => Task.CompletedTask;

    /// <summary>Throws unless what the power failure has left is usable, and has all that was acknowledged.</summary>
    public abstract Task CheckAsync(string root);
}

/// <summary>Cuts the power at each sync of a workload in turn, and after the last one, and checks what may be left.</summary>
/// <param name="create">Creates the workload for each run.</param>
/// <param name="skips">The syncs that have no effect, or null.</param>
internal sealed class CrashPoints(Func<DiskWorkload> create, Predicate<SyncRequest>? skips = null)
{
    /// <summary>How many random choices of unsynced changes are tried at each point.</summary>
    private const int Samples = 12;

    private readonly HashSet<UInt128> _checked = [];

    /// <summary>Describes the first loss. Returns null if there is none.</summary>
    public async Task<string?> FindLossAsync()
    {
        for (int syncs = 0; ; syncs++)
        {
            string scratch = Directory.CreateTempSubdirectory("jobnode").FullName;
            try
            {
                // It only keeps the syncs of preparations and checks from the real disk.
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

    private static UInt128 HashOf(string folder, string acknowledged)
    {
        var hash = new XxHash128();
        hash.Append(Encoding.UTF8.GetBytes(acknowledged));
        foreach (string path in Directory.GetFileSystemEntries(folder, "*", SearchOption.AllDirectories).Order())
        {
            hash.Append(Encoding.UTF8.GetBytes(path[folder.Length..]));
            hash.Append(File.Exists(path) ? File.ReadAllBytes(path) : []);
        }

        return hash.GetCurrentHashAsUInt128();
    }

    private async Task<(string? Loss, bool IsFinished)> TryAsync(string scratch, int syncs)
    {
        DiskWorkload workload = create();
        string root = Directory.CreateDirectory(Path.Combine(scratch, "disk")).FullName;
        await workload.PrepareAsync(root);
        using var disk = new SimulatedDisk(root) { Skips = skips };
        disk.CutPowerAfter(syncs);
        try
        {
            await workload.RunAsync(root, disk);
        }
        catch (IOException) when (!disk.HasPower)
        {
            // This is where the workload ends.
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

        async Task<string?> CheckAsync(string when)
        {
            string left = Path.Combine(scratch, "left");
            for (int sample = 0; sample <= Samples; sample++)
            {
                disk.CopySurvivors(left, sample == 0 ? null : new Random((syncs * Samples) + sample));
                if (_checked.Add(HashOf(left, workload.Acknowledged))
                    && await Record.ExceptionAsync(() => workload.CheckAsync(left)) is { } error)
                {
                    return $"{when} (sample {sample}; acknowledged: {workload.Acknowledged}): {error}";
                }

                Directory.Delete(left, recursive: true);
            }

            return null;
        }
    }
}
