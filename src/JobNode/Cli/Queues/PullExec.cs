using System.CommandLine;
using System.Diagnostics;
using System.Text;
using System.Text.Json;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client.Consuming;
using JobNode.Platform;
using JobNode.Settings;

namespace JobNode.Cli.Queues;

/// <summary><c>jobnode pull --follow --exec</c>: runs a command per result and acknowledges the result on success.</summary>
/// <remarks>
/// It leases one result at a time, and leaves the rest to other consumers. If the command fails, the lease is left to expire and
/// the result is redelivered.
/// </remarks>
internal sealed class PullExec(
    PullVerb pull, PullNotices notices, PullOptions options, ParseResult parsed, ApiClient api)
{
    private readonly Retries _retries = Retries.ForConsumer(parsed, api);
    private readonly TimeSpan _lease = TimeSpan.FromSeconds(options.LeaseSeconds ?? 60);
    private readonly ProcessStartInfo _shell = Shell.Prepare(options.Command!);

    public async Task RunAsync(CancellationToken cancellation)
    {
        var delays = new RedeliveryDelays(_lease, api.Time);
        long remaining = options.Count ?? long.MaxValue;
        while (remaining > 0 && !cancellation.IsCancellationRequested)
        {
            string key = PullVerb.NewKey();
            List<PulledJob> jobs;
            try
            {
                jobs = await _retries.RunAsync(() => PullAsync(key, _lease, "10s", cancellation), cancellation);
            }
            catch (OperationCanceledException)
            {
                return;
            }

            foreach (PulledJob job in jobs)
            {
                long startedAt = api.Time.GetTimestamp();
                int code = await RunCommandAsync(job, key);
                if (code == 0)
                {
                    delays.Forget(job.Id);
                    await _retries.RunAsync(() => AcknowledgeAsync(job.Id, key), CancellationToken.None);
                    notices.Pulled++;
                    remaining--;
                }
                else
                {
                    TimeSpan delay = delays.AddFailure(job.Id, api.Time.GetElapsedTime(startedAt));
                    await PostponeAsync(job, key, code, delay, cancellation);
                }
            }
        }
    }

    /// <summary>Reports a result whose command has failed, and extends its lease if the other results need the time.</summary>
    private async Task PostponeAsync(PulledJob job, string key, int code, TimeSpan delay, CancellationToken cancellation)
    {
        string failure = $"the command exited with {code} for {job.Name ?? job.Id}, so it will be redelivered";
        if (delay <= _lease)
        {
            parsed.WriteNotice($"{failure}.");
            return;
        }

        parsed.WriteNotice($"{failure} in {HumanFormat.Duration(delay.TotalSeconds)}, to give the other results a turn.");
        try
        {
            await _retries.RunAsync(() => PullAsync(key, delay, "0", cancellation), cancellation);
        }
        catch (OperationCanceledException)
        {
            // The command is ending, so the result may as well return after its ordinary lease.
        }
    }

    /// <returns>The exit code.</returns>
    private async Task<int> RunCommandAsync(PulledJob job, string key)
    {
        _shell.RedirectStandardInput = true;
        _shell.Environment["JOB_ID"] = job.Id;
        _shell.Environment["JOB_RESULT"] = job.Result;
        _shell.Environment["JOB_ITERATIONS"] = $"{job.Iterations}";
        _shell.Environment["JOB_COMPLETED_AT"] = job.CompletedAt;
        _shell.Environment["JOB_NAME"] = job.Name ?? "";
        _shell.Environment["JOB_DELIVERIES"] = $"{job.Deliveries}";
        using Process command = Process.Start(_shell)!;

        // A second Ctrl-C exits immediately and kills the child.
        bool isExiting = false;
        AppDomain.CurrentDomain.ProcessExit += OnProcessExit;
        await using var renewal = new LeaseRenewal(RenewAsync, _lease, api.Time, parsed.WriteNotice);
        try
        {
            await using Stream input = command.StandardInput.BaseStream;
            await input.WriteAsync(Encoding.UTF8.GetBytes(JsonSerializer.Serialize(job, ApiJson.Default.PulledJob) + "\n"));
        }
        catch (IOException)
        {
            // The child exited without reading its input.
        }

        await command.WaitForExitAsync();
        AppDomain.CurrentDomain.ProcessExit -= OnProcessExit;
        if (isExiting)
        {
            // Returning from Main would replace the pending exit code with 0.
            await Task.Delay(Timeout.InfiniteTimeSpan, TimeProvider.System, CancellationToken.None);
        }

        return command.ExitCode;

        Task<List<PulledJob>> RenewAsync(CancellationToken token) =>
            _retries.RunAsync(() => PullAsync(key, _lease, "0", token), token);

        void OnProcessExit(object? sender, EventArgs exit)
        {
            isExiting = true;
            command.Kill(entireProcessTree: true);
        }
    }

    /// <summary>Leases one result. Reusing the key of an earlier pull renews that lease.</summary>
    private async Task<List<PulledJob>> PullAsync(string key, TimeSpan lease, string wait, CancellationToken cancellation)
    {
        // Reading the status also refreshes the list of failover nodes.
        (ClusterStatus status, _) = await api.GetStatusAsync(cancellation);
        string json = await pull.PullAsync(1, key, cancellation, $"&lease={Math.Ceiling(lease.TotalSeconds)}s&wait={wait}");
        List<PulledJob> jobs = ApiClient.Deserialize(json, ApiJson.Default.ListPulledJob);
        if (jobs.Count == 0)
        {
            await notices.WhileIdleAsync(status, cancellation);
        }

        return jobs;
    }

    private Task<string> AcknowledgeAsync(string id, string key) => api.SendAsync(
        HttpMethod.Post,
        "/ack",
        CancellationToken.None,
        key,
        new StringContent($"[\"{id}\"]", Encoding.UTF8, "application/json"));
}
