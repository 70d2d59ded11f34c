using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Jobs.Sharing;

namespace JobNode.Cli.Queues;

/// <summary>
/// Decides whose jobs a command with several requests is about. A node decides "your own, if you have any" anew for each request,
/// so one job that arrives or expires would silently switch a running command. This class asks once, and then names the clients
/// in every request.
/// </summary>
internal sealed class JobScope(ParseResult parsed, ApiClient api, JobSelection selection)
{
    private bool _isFixed = !selection.PrefersOwnJobs;
    private bool _hasWarned;

    public JobSelection Selection { get; private set; } = selection;

    /// <summary>Whether the default is the caller's own jobs even if it has none.</summary>
    public bool IsOwnOnly { get; init; }

    /// <summary>The same, but only for a caller with a token that may enqueue, whose first job may be yet to come.</summary>
    public bool IsOwnOnlyForProducers { get; init; }

    /// <summary>Fixes the scope on the first call that reaches the leader.</summary>
    public async Task<JobSelection> FixAsync(CancellationToken cancellation)
    {
        if (_isFixed)
        {
            return Selection;
        }

        try
        {
            CallerView caller = await api.GetAsync("/caller", ApiJson.Default.CallerView, cancellation);
            if (!caller.OwnJobsOnly)
            {
                bool isOwn = IsOwnOnly || (IsOwnOnlyForProducers && IsProducer(caller)) || await HasJobsAsync(cancellation);
                Selection = Selection with
                {
                    Client = isOwn ? caller.Name : null,
                    IsAllClients = !isOwn,
                    IsDefaultScope = true,
                };
            }
        }
        catch (JobNodeException failure) when (!failure.IsTransient && !IsOwnOnly)
        {
            // The command's own request explains the refusal better.
        }

        _isFixed = true;
        return Selection;
    }

    /// <summary>Warns once if the command covers all clients although no flag asks for that.</summary>
    /// <remarks>Call it after the command has found jobs.</remarks>
    public void WarnOfOtherClients()
    {
        if (!_hasWarned && Selection is { IsDefaultScope: true, IsAllClients: true })
        {
            _hasWarned = true;
            parsed.WriteNotice("this command covers the jobs of all clients, as it does if you have none"
                + $"{(Selection.Batch is null ? "" : " in the batch")} when it starts. --client NAME would restrict it.");
        }
    }

    /// <summary>An open cluster ignores the token that is sent, so only the caller's name shows whether it has one.</summary>
    private static bool IsProducer(CallerView caller) => caller.May.Contains("enqueue") && !ClientAccount.IsAddress(caller.Name);

    private async Task<bool> HasJobsAsync(CancellationToken cancellation)
    {
        // Only the response header matters, so the list ends at the first job in any state.
        bool hasJobs = false;
        await api.SendAsync(
            HttpMethod.Get,
            new JobSelection { Batch = Selection.Batch }.AppendTo("/jobs?limit=1"),
            cancellation,
            ownJobs: true,
            onHeaders: headers => hasJobs = headers.Contains(ApiHeaders.PreferenceApplied));
        return hasJobs;
    }
}
