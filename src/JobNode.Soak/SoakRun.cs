using System.Diagnostics;
using System.Net;
using JobNode.Client.Api;
using JobNode.Harness;

namespace JobNode.Soak;

/// <summary>
/// <c>make soak</c>: three small voters get more work than they have memory and disk for. They may refuse it, but whatever they
/// accept must finish and be pulled.
/// </summary>
internal sealed class SoakRun : IDisposable
{
    private const string OwnJobs = "client=127.0.0.1";
    private const int JobsPerPull = 4096;
    private const int JobsAfterDrain = 1000;
    private const int JobsPerFill = 10_000;
    private const int CrowdSize = 16;

    /// <summary>This many megabytes of ballast fill a disk well before the phase ends.</summary>
    private const int BallastStepsPerPhase = 480;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan CrowdInterval = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan DrainInterval = TimeSpan.FromSeconds(2);

    /// <summary>How long a cluster without load may take for its next result, or to reuse the room of expired jobs.</summary>
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(1);

    private readonly Ledger _ledger = new();
    private readonly Crowd _crowd =
        new(IPAddress.Loopback, $"iterations={Folder.Iterations}&batch={Folder.Batch}", "/jobs?limit=1000");
    private readonly SoakPlan _plan;
    private readonly Voters _voters;
    private readonly SoakClient _client;
    private readonly Cancellations _cancellations;
    private readonly Producer _producer;
    private readonly Folder _folder;
    private readonly WaitProbe _probe;
    private volatile Trouble _trouble;

    private SoakRun(SoakPlan plan, Voters voters)
    {
        _plan = plan;
        _voters = voters;
        _client = new SoakClient(voters);
        _cancellations = new Cancellations(_client, _ledger, plan.History);
        _producer = new Producer(plan, voters, _client, _ledger, _cancellations);
        _folder = new Folder(voters, _client);
        _probe = new WaitProbe(voters, _client);
    }

    /// <returns>The exit code.</returns>
    public static async Task<int> RunAsync(string binary, string directory, Sizing size, SoakPlan plan)
    {
        Console.WriteLine(
            $"soak: seed {plan.Seed}, {plan.Minutes} min, voters of {size.ContainerBytes >> 20} MiB "
            + $"with --retention {plan.Retention.TotalMinutes}m");
        Voters voters = await Voters.StartAsync(binary, directory, size, plan.Retention);
        using var run = new SoakRun(plan, voters);
        try
        {
            await run.RunAsync();
            Console.WriteLine($"soak: seed {plan.Seed} passed: no node failed, and no job was lost, doubled or miscomputed");
            return 0;
        }
        catch (Exception error) when (error is SoakException or InvalidOperationException or IOException or TimeoutException)
        {
            // A client may notice a node's failure first, but only the log has its cause.
            Console.WriteLine($"soak: seed {plan.Seed} FAILED: {error.Message}");
            if (voters.FindFailureInLogs() is { } cause && cause != error.Message)
            {
                Console.WriteLine($"soak: the likely cause is that {cause}");
            }

            return 1;
        }
        finally
        {
            ServerProcess.KillAll();
        }
    }

    public void Dispose()
    {
        _client.Dispose();
        _ledger.Dispose();
    }

    private async Task RunAsync()
    {
        // Even the first backup of a short run must take a while.
        await _folder.CreateAsync();
        for (int jobs = 0; jobs < SoakPlan.CapacityFor(JobKind.Plain) / 3; jobs += JobsPerFill)
        {
            await _producer.SendAsync(JobKind.Plain, JobsPerFill);
        }

        var watcher = new Operator(_voters, _client, _ledger, _folder, _plan.Minutes);
        try
        {
            Task load = LoadAsync();
            await AllOrFirstFailureAsync(load, ConsumeAsync(load), watcher.RunAsync(load));
        }
        finally
        {
            PrintTotals();
        }

        await _voters.CheckAsync();
        await watcher.JudgeAsync();
    }

    private static async Task AllOrFirstFailureAsync(params Task[] tasks)
    {
        await foreach (Task finished in Task.WhenEach(tasks))
        {
            await finished;
        }
    }

    private async Task LoadAsync()
    {
        foreach (Phase phase in _plan.DrawPhases())
        {
            Console.WriteLine($"         {phase}");
            Task playing = PlayAsync(phase);
            await AllOrFirstFailureAsync(playing, _probe.RunAsync(playing), GatherAsync(playing));
        }

        await ReachMemoryLimitAsync();
        Console.WriteLine("         draining");
        await _folder.CancelAsync();
        await DrainAsync();
        await RequireRoomAsync();
        await DrainAsync();
    }

    /// <summary>Sends a crowd of large requests to a random voter, again and again.</summary>
    private async Task GatherAsync(Task end)
    {
        while (!end.IsCompleted)
        {
            Uri voter = _voters.Urls[Random.Shared.Next(Voters.Count)];
            await _crowd.VisitAsync(IPEndPoint.Parse(voter.Authority), CrowdSize);
            SoakException.ThrowIf(_crowd.Answers.ContainsKey("500"), $"requests of the crowd have failed: {_crowd}");
            await Task.WhenAny(end, Task.Delay(CrowdInterval));
        }
    }

    /// <summary>A short run may not have filled the queue. These jobs can be evicted as soon as they are cancelled.</summary>
    private async Task ReachMemoryLimitAsync()
    {
        await _cancellations.PauseAsync();
        var watch = Stopwatch.StartNew();
        while (_client.Refusals[SoakClient.MemoryLow] == 0 && watch.Elapsed < Timeout)
        {
            await _producer.SendAsync(JobKind.ToCancel, JobsPerFill);
            await Task.Delay(PollInterval);
        }
    }

    private async Task PlayAsync(Phase phase)
    {
        Task end = Task.Delay(_plan.PhaseTime);
        _trouble = phase.Trouble;
        _voters.AreDisksSlow = phase.Trouble == Trouble.DisksAreSlow;
        if (phase.Trouble == Trouble.JobsArePaused)
        {
            await _client.ChangeAsync("pause", OwnJobs);
        }

        Task filling = phase.Trouble == Trouble.DisksFill ? FillDisksAsync(end) : Task.CompletedTask;
        await _producer.RunAsync(phase, end);
        await filling;
        if (phase.Trouble == Trouble.JobsArePaused)
        {
            await _client.ChangeAsync("resume", OwnJobs);
            await _folder.PauseAsync();
        }

        _voters.AreDisksSlow = false;
        _trouble = Trouble.None;
    }

    /// <summary>Takes space only while the cluster does not complain, so the disks stay at whatever limit it sets.</summary>
    private async Task FillDisksAsync(Task end)
    {
        List<Ballast> ballasts = [.. _voters.Disks.Select(disk => new Ballast(disk))];
        while (!end.IsCompleted)
        {
            await Task.Delay(_plan.PhaseTime / BallastStepsPerPhase);
            if (_client.Refusal?.Type != SoakClient.DiskLow)
            {
                ballasts.ForEach(ballast => ballast.Grow());
            }
        }

        ballasts.ForEach(ballast => ballast.Dispose());
    }

    private async Task ConsumeAsync(Task end)
    {
        while (!end.IsCompleted)
        {
            List<PulledJob> results = _trouble == Trouble.ConsumerStops ? [] : await _client.PullAsync(JobsPerPull);
            results.ForEach(_ledger.Deliver);
            if (results.Count < JobsPerPull)
            {
                await Task.Delay(PollInterval);
            }
        }
    }

    /// <summary>Also waits for the jobs that nobody expects, since they may be doubles.</summary>
    private async Task DrainAsync()
    {
        await _cancellations.CancelHeldAsync();
        var sinceResult = Stopwatch.StartNew();
        bool isDrained = false;
        while (!isDrained && sinceResult.Elapsed < Timeout)
        {
            long delivered = _ledger.Delivered;
            await Task.Delay(DrainInterval);
            isDrained = _voters.Queue is { Pending: 0, Running: 0, Completed: 0 } && _ledger.CountOwed() == 0;
            if (_ledger.Delivered > delivered)
            {
                sinceResult.Restart();
            }
        }

        _ledger.Check();
        QueueStatus queue = _voters.Queue;
        long left = queue.Pending + queue.Running + queue.Completed;
        SoakException.ThrowIf(!isDrained && left > 0, $"the queue does not drain: {queue}");
        int lost = _ledger.CountOwed();
        SoakException.ThrowIf(lost > 0, $"{lost:N0} accepted jobs are lost: the queue is empty, and their results never came");
    }

    /// <summary>The queue may be full of results that were just pulled, and must first expire.</summary>
    private async Task RequireRoomAsync()
    {
        var watch = Stopwatch.StartNew();
        while (!await _producer.SendAsync(JobKind.Named, JobsAfterDrain))
        {
            SoakException.ThrowIf(
                watch.Elapsed > _plan.History + Timeout,
                $"the cluster accepts no jobs {watch.Elapsed.TotalMinutes:0} minutes after it was drained: {_client.Refusal}");
            await Task.Delay(DrainInterval);
        }

        Console.WriteLine($"         jobs are accepted again after {watch.Elapsed.TotalSeconds:0} s");
    }

    private void PrintTotals()
    {
        Console.WriteLine(
            $"soak: {_producer.Accepted:N0} jobs accepted, {_ledger.Delivered:N0} pulled, {_cancellations.Count:N0} cancelled; "
            + $"{_cancellations.Retries:N0} retries of cancelled jobs, {_producer.LongRequests} long requests");
        Console.WriteLine($"soak: the folder was repeated {_folder.Repeats} times on slow disks; {_probe}");
        IEnumerable<string> refusals = _client.Refusals.Select(refusal => $"{refusal.Value:N0} {refusal.Key}");
        Console.WriteLine($"soak: refused requests: {string.Join(", ", refusals)}");
        Console.WriteLine($"soak: the crowd got {_crowd}");
        Console.WriteLine($"soak: pulls and changes were retried {_client.RetriesForElections} times for a lost leader");
    }
}
