using JobNode.Jobs;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft;

namespace JobNode.Api.Endpoints;

/// <summary>What a request does to jobs, as far as permissions differ.</summary>
internal enum JobAction
{
    Read,
    Pull,

    /// <summary>Cancels jobs by their IDs, or a whole batch by its name.</summary>
    CancelByName,

    /// <summary>Any other cancellation, and every pause, resume or priority change.</summary>
    Change,
}

/// <summary>
/// Whose jobs a request is about. It first gets the filter that it asks for (<see cref="OwnerFilter"/>), which
/// <see cref="Authorize"/> then narrows or refuses. The table in docs/concepts.md is the specification, and a test runs it.
/// </summary>
/// <remarks>
/// Clients ask for their own jobs in a header, because nodes ignore an unknown header but reject an unknown parameter.
/// </remarks>
internal static class Ownership
{
    /// <summary>The one rule of permission.</summary>
    public static bool MayReachOthers(Caller caller, JobAction action) =>
        !caller.IsConfined && (action != JobAction.Change || caller.IsOperator);

    /// <summary>Returns the client that a request is restricted to, or null for all clients.</summary>
    /// <param name="caller">Who asks.</param>
    /// <param name="action">What for.</param>
    /// <param name="client">The client that its filter names, or null.</param>
    /// <param name="allClients">Whether it insists on all clients.</param>
    /// <exception cref="ProblemException">It asks for jobs that the caller may not reach.</exception>
    public static string? Authorize(Caller caller, JobAction action, string? client, bool allClients = false) =>
        MayReachOthers(caller, action) ? client
        : !allClients && (client ?? caller.Name) == caller.Name ? caller.Name
        : throw Forbid(caller, "These jobs belong");

    /// <summary>Checks that each job exists and is within the caller's reach.</summary>
    /// <exception cref="ProblemException">One is not.</exception>
    public static void AuthorizeEach(Caller caller, JobAction action, JobId[] ids, ReplicatedJobs jobs)
    {
        foreach (JobId id in ids)
        {
            (bool exists, string? owner) = jobs.Read(
                tables => caller.Find(tables, id) is { } job ? (true, tables.Clients.NameOf(job.Client)) : default);
            if (!exists || (owner != caller.Name && !MayReachOthers(caller, action)))
            {
                throw exists ? Forbid(caller, $"Job {id} belongs") : new ProblemException(Problems.JobUnknown($"{id}"));
            }
        }
    }

    /// <summary>Returns the authorized owner for a pull. A preference is resolved when the pull is applied.</summary>
    public static Owner? OfPull(HttpContext http, string? client)
    {
        Owner? asked = Parse(http, client, ignorePreference: false);
        return Authorize(Caller.Of(http), JobAction.Pull, asked is { IsPreference: false } ? asked.Name : null) is { } name
            ? new Owner { Name = name }
            : asked;
    }

    /// <summary>Returns the client that a selection asks for, or null for all. The result is not authorized yet.</summary>
    public static string? Filter(HttpContext http, ReplicatedJobs jobs, Selection selection, bool ignorePreference = false)
    {
        Owner? asked = Parse(http, selection.Client, ignorePreference || selection.ParseIds() is not null);
        UInt128[] batches = selection.ParseBatch() ?? [0];
        string? client =
            asked is null ? null : jobs.Read(tables => OwnerFilter.Resolve(asked, batches, tables.Batches, tables.Senders));

        // The header suggests that the request could be widened, which a confined caller's cannot.
        if (client is not null && asked!.IsPreference && !Caller.Of(http).IsConfined)
        {
            http.Response.Headers[ApiHeaders.PreferenceApplied] = ApiHeaders.OwnJobs;
        }

        return client;
    }

    public static bool PrefersOwnJobs(HttpRequest request) => Prefers(request, ApiHeaders.OwnJobs);

    public static bool Prefers(HttpRequest request, string preference) =>
        request.Headers.GetCommaSeparatedValues(ApiHeaders.Prefer).Contains(preference, StringComparer.OrdinalIgnoreCase);

    private static Owner? Parse(HttpContext http, string? client, bool ignorePreference) =>
        !string.IsNullOrEmpty(client) ? new Owner { Name = ClientAccount.Normalize(client) }
        : !ignorePreference && PrefersOwnJobs(http.Request) ? new Owner { Name = Caller.Of(http).Name, IsPreference = true }
        : null;

    /// <param name="caller">Who asked.</param>
    /// <param name="subject">Such as "These jobs belong".</param>
    private static ProblemException Forbid(Caller caller, string subject) => new(Problems.Forbidden(caller.IsConfined
        ? $"This token has the scope own, which confines it to the jobs of {caller.Name}: omit the other clients."
        : $"{subject} to another client: this change needs a token with the admin scope."));
}
