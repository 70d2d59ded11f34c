using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft.Applying;

namespace JobNode.Api.Changes;

/// <summary>
/// Runs the <see cref="BulkScan"/>s of all clients in turns of one page, so that a small change never waits for the whole of a
/// large one.
/// </summary>
internal sealed class BulkScheduler(ReplicatedJobs jobs, TimeProvider time) : IDisposable
{
    /// <summary>A turn lasts from reading a page until its command is applied. It guards the lists and their scans.</summary>
    private readonly SemaphoreSlim _turn = new(1);
    private readonly List<BulkScan> _scans = [];

    /// <summary>The scans that change their jobs.</summary>
    private readonly List<BulkScan> _changes = [];

    /// <summary>Calls <paramref name="visit"/>, under the state lock, with the slot of each job that the scan finds.</summary>
    public Task CountAsync(BulkScan scan, Action<JobTables, int> visit, CancellationToken token) => RunAsync(
        scan,
        begin: () => Task.CompletedTask,
        step: () => Task.FromResult(jobs.Read(tables =>
        {
            scan.ReadPage(tables).ForEach(slot => visit(tables, slot));
            return true;
        })),
        token);

    /// <param name="scan">Finds the jobs.</param>
    /// <param name="begin">Runs first, and orders this change among the others.</param>
    /// <param name="apply">Changes a page of jobs.</param>
    /// <param name="token">Stops the change between two pages.</param>
    public Task ChangeAsync(BulkScan scan, Func<Task> begin, Func<JobId[], Task> apply, CancellationToken token)
    {
        return RunAsync(scan, BeginAsync, StepAsync, token);

        async Task BeginAsync()
        {
            await begin();
            _changes.ForEach(earlier => earlier.OnStarted(scan));
            _changes.Add(scan);
        }

        async Task StepAsync()
        {
            JobId[] page = jobs.Read<JobId[]>(
                tables => [.. scan.ReadPage(tables).Select(slot => new JobId(tables.Jobs[slot].Id))]);
            foreach (BulkScan later in scan.Overriding)
            {
                JobId[] covered = jobs.Read(tables => later.Covered(tables, page));
                if (covered.Length > 0)
                {
                    page = [.. page.Except(covered)];
                }
            }

            if (page.Length == 0)
            {
                return;
            }

            await apply(page);
            foreach (BulkScan other in _scans.Where(other => other != scan && scan.Kind == ChangeKind.Priority))
            {
                jobs.Read(tables =>
                {
                    other.OnMoved(tables, page);
                    return true;
                });
            }
        }
    }

    public void Dispose() => _turn.Dispose();

    private async Task RunAsync(BulkScan scan, Func<Task> begin, Func<Task> step, CancellationToken token)
    {
        await _turn.WaitAsync(token);
        try
        {
            _scans.Add(scan);
            await begin();
            await step();
            while (!scan.IsDone)
            {
                // The pause also lets other threads take the state lock, which is not fair.
                _turn.Release();
                await Task.Delay(TimeSpan.FromMilliseconds(1), time, CancellationToken.None);
                await _turn.WaitAsync(CancellationToken.None);
                token.ThrowIfCancellationRequested();
                await step();
            }
        }
        finally
        {
            _scans.Remove(scan);
            _changes.Remove(scan);
            _turn.Release();
        }
    }
}
