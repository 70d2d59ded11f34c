using System.Diagnostics;

namespace JobNode.Soak;

/// <summary>
/// Watches the voters. Once a minute, it prints their figures and backs them up. On slow disks, one backup follows another, and
/// the folder is sent during each. It also restarts them.
/// </summary>
internal sealed class Operator(Voters voters, SoakClient client, Ledger ledger, Folder folder, int minutes)
{
    /// <summary>Garbage and connections vary with the load by up to this much.</summary>
    private const int MaxMemoryGrowthMiB = 32;
    private const int MaxDescriptorGrowth = 16;

    private const double FullAbove = 0.9;

    private static readonly TimeSpan SampleInterval = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan CompactionTimeout = TimeSpan.FromMinutes(1);

    private readonly Stopwatch _watch = Stopwatch.StartNew();
    private readonly List<Sample> _samples = [];
    private long _maxQueueBytes;
    private bool _isBackupDue;
    private bool _isRestartDue;

    /// <summary>The last backup. The voters are sampled while it runs.</summary>
    private Task _backup = Task.CompletedTask;

    public async Task RunAsync(Task end)
    {
        int minute = 1;
        while (!end.IsCompleted)
        {
            await Task.Delay(SampleInterval);
            Usage usage = await voters.CheckAsync();
            _maxQueueBytes = Math.Max(_maxQueueBytes, voters.Queue.MemoryBytes);
            bool isAtLimit = client.Refusal is not null || voters.Fill > FullAbove;
            _samples.Add(new Sample(_watch.Elapsed, usage, _maxQueueBytes, isAtLimit));
            if (_watch.Elapsed.TotalMinutes >= minute)
            {
                Console.WriteLine(
                    $"{minute,3} min: {ledger.Delivered,9:N0} results, {client.Refusals.Values.Sum(),5:N0} refusals, "
                    + $"queue {voters.Queue.MemoryBytes >> 20} of {voters.Queue.RoomBytes >> 20} MiB, "
                    + $"history {voters.Queue.HistorySeconds:0} s, memory {usage.MemoryBytes >> 20} MiB, "
                    + $"disk {usage.DiskBytes >> 20} MiB, {usage.Descriptors} descriptors");
                _isBackupDue = true;

                // A restart would hide a leak, so both are in the first third.
                _isRestartDue |= minute == minutes / 6 || minute == minutes / 3;
                minute++;
            }

            if (_backup.IsCompleted)
            {
                await _backup;
                await MaintainAsync();
            }
        }

        await _backup;
    }

    /// <summary>Prints what the voters have used. Throws if they leak, or if the run has not tested their limits.</summary>
    public async Task JudgeAsync()
    {
        Sample[] loaded = [.. _samples.Where(sample => sample.At.TotalMinutes < minutes)];
        Console.WriteLine(
            $"soak: the voters were at a limit for {loaded.Average(sample => sample.IsAtLimit ? 1.0 : 0):0%} of the time; "
            + $"peak memory {_samples.Max(sample => sample.Usage.MemoryBytes) >> 20} MiB, "
            + $"peak disk {_samples.Max(sample => sample.Usage.DiskBytes) >> 20} MiB");

        // The queue follows the load, and a voter keeps the memory of its largest for reuse.
        RequireLevel(
            "MiB of memory beyond the queue",
            sample => (sample.Usage.MemoryBytes - sample.MaxQueueBytes) >> 20,
            MaxMemoryGrowthMiB);
        RequireLevel("descriptors", sample => sample.Usage.Descriptors, MaxDescriptorGrowth);
        await RequireCompactDisksAsync();
        SoakException.ThrowIf(folder.Repeats == 0, "the folder was never accepted on slow disks, so that remains untested");
        foreach ((string type, int count) in client.Refusals)
        {
            SoakException.ThrowIf(count == 0, $"no job was refused with {type}, so this run has not tested that limit");
        }
    }

    private void RequireLevel(string resource, Func<Sample, long> read, int maxGrowth)
    {
        ILookup<int, long> thirds = _samples.ToLookup(sample => (int)(3 * sample.At.TotalMinutes / minutes), read);
        double middle = thirds[1].Average();
        double last = thirds[2].Average();
        Console.WriteLine($"soak: {resource}: {middle:0} in the second third, {last:0} in the last");
        SoakException.ThrowIf(last > middle + maxGrowth, $"the {resource} do not level off");
    }

    /// <summary>A journal takes minutes to fill before it is compacted, so a trend would say little.</summary>
    private async Task RequireCompactDisksAsync()
    {
        var watch = Stopwatch.StartNew();
        while (voters.FindOvergrownDisk(_maxQueueBytes) is { } disk)
        {
            SoakException.ThrowIf(watch.Elapsed > CompactionTimeout, $"the disks do not level off: {disk}");
            await Task.Delay(SampleInterval);
        }

        Console.WriteLine("soak: each disk is back at a bounded journal and one snapshot");
    }

    private async Task MaintainAsync()
    {
        if (voters.AreDisksSlow)
        {
            _backup = Task.WhenAll(voters.BackUpAsync(), folder.RepeatAsync(after: TimeSpan.FromSeconds(1)));
        }
        else if (_isRestartDue)
        {
            _isRestartDue = false;
            Console.WriteLine("         restarting each voter");
            await voters.RestartEachAsync();
        }
        else if (_isBackupDue)
        {
            _isBackupDue = false;
            _backup = voters.BackUpAsync();
        }
    }

    private sealed record Sample(TimeSpan At, Usage Usage, long MaxQueueBytes, bool IsAtLimit);
}
