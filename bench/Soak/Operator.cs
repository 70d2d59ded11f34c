using System.Diagnostics;

namespace JobNode.Bench.Soak;

/// <summary>Watches the voters. Once a minute, it prints their figures, and backs them up or restarts them.</summary>
internal sealed class Operator(Voters voters, SoakClient client, Ledger ledger, int minutes)
{
    /// <summary>A shorter run may not reach both limits, and is too short to show a leak.</summary>
    private const int MinMinutesToJudge = 15;

    private const double MaxGrowth = 1.25;
    private const double FullAbove = 0.9;

    private static readonly TimeSpan SampleInterval = TimeSpan.FromSeconds(2);

    private readonly Stopwatch _watch = Stopwatch.StartNew();
    private readonly List<Sample> _samples = [];

    public async Task RunAsync(Task end)
    {
        int minute = 1;
        while (!end.IsCompleted)
        {
            await Task.Delay(SampleInterval);
            Usage usage = await voters.CheckAsync();
            _samples.Add(new Sample(_watch.Elapsed, usage, IsAtLimit: client.Refusal is not null || voters.Fill > FullAbove));
            if (_watch.Elapsed.TotalMinutes >= minute)
            {
                Console.WriteLine(
                    $"{minute,3} min: {ledger.Delivered,9:N0} results, {client.Refusals.Values.Sum(),5:N0} refusals, "
                    + $"queue {voters.Queue.MemoryBytes >> 20} of {voters.Queue.RoomBytes >> 20} MiB, "
                    + $"history {voters.Queue.HistorySeconds:0} s, memory {usage.MemoryBytes >> 20} MiB, "
                    + $"disk {usage.DiskBytes >> 20} MiB, {usage.Descriptors} descriptors");
                await MaintainAsync(minute);
                minute++;
            }
        }
    }

    /// <summary>Prints what the voters have used. Throws if they leak, or if the run has not tested their limits.</summary>
    public void Judge()
    {
        Sample[] loaded = [.. _samples.Where(sample => sample.At.TotalMinutes < minutes)];
        Console.WriteLine(
            $"soak: the voters were at a limit for {loaded.Average(sample => sample.IsAtLimit ? 1.0 : 0):0%} of the time; "
            + $"peak memory {_samples.Max(sample => sample.Usage.MemoryBytes) >> 20} MiB, "
            + $"peak disk {_samples.Max(sample => sample.Usage.DiskBytes) >> 20} MiB");
        if (minutes < MinMinutesToJudge)
        {
            Console.WriteLine($"soak: it takes {MinMinutesToJudge} minutes to see whether the descriptors level off");
            return;
        }

        ILookup<int, int> thirds = loaded.ToLookup(
            sample => (int)(3 * sample.At.TotalMinutes / minutes), sample => sample.Usage.Descriptors);
        double middle = thirds[1].Average();
        double last = thirds[2].Average();
        Console.WriteLine($"soak: descriptors: {middle:0} in the second third, {last:0} in the last");
        SoakException.ThrowIf(last > MaxGrowth * middle, "the descriptors do not level off");
        foreach ((string type, int count) in client.Refusals)
        {
            SoakException.ThrowIf(count == 0, $"no job was refused with {type}, so this run has not tested that limit");
        }
    }

    private async Task MaintainAsync(int minute)
    {
        // A restart would hide a leak, so there is none in the second half.
        if (minute == minutes / 4 || minute == minutes / 2)
        {
            Console.WriteLine("         restarting each voter");
            await voters.RestartEachAsync();
        }
        else
        {
            await voters.BackUpAsync(minute % Voters.Count);
        }
    }

    private sealed record Sample(TimeSpan At, Usage Usage, bool IsAtLimit);
}
