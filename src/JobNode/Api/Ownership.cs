using JobNode.Api.Queries;
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft.Applying;

namespace JobNode.Api;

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
/// Decides whose jobs a request is about. The request first gets the filter that it asks for, which <see cref="Authorize"/> then
/// narrows or refuses. The table in docs/security-reference.md is the specification, and a test runs it.
/// </summary>
/// <remarks>
/// Clients ask for their own jobs in a header, because nodes ignore an unknown header but reject an unknown parameter.
/// </remarks>
internal static class Ownership
{
    /// <summary>Whether the caller may do this to other clients' jobs. All checks below rest on this rule.</summary>
    public static bool MayReachOthers(Caller caller, JobAction action) =>
        !caller.IsConfined && (action != JobAction.Change || caller.IsOperator);

    /// <summary>Returns the client that a request is restricted to, or null for all clients.</summary>
    /// <param name="caller">The client that sent the request.</param>
    /// <param name="action">What the request does to the jobs.</param>
    /// <param name="client">The client that the request's filter names, or null.</param>
    /// <param name="allClients">Whether the request insists on all clients.</param>
    /// <exception cref="ProblemException">The request asks for jobs that the caller may not reach.</exception>
    public static string? Authorize(Caller caller, JobAction action, string? client, bool allClients = false)
    {
        if (MayReachOthers(caller, action))
        {
            return client;
        }

        bool namesOtherClient = client is not null && client != caller.Name;
        if (allClients || namesOtherClient)
        {
            throw Forbid(caller, "These jobs belong");
        }

        return caller.Name;
    }

    /// <summary>Checks that each job exists and is within the caller's reach.</summary>
    /// <exception cref="ProblemException">A job is unknown, or out of reach.</exception>
    public static void AuthorizeEach(Caller caller, JobAction action, JobId[] ids, ReplicatedJobs jobs)
    {
        foreach (JobId id in ids)
        {
            (bool exists, string? owner) = jobs.Read(
                tables => caller.Find(tables, id) is { } job ? (true, tables.Clients.NameOf(job.ClientNumber)) : default);
            if (!exists)
            {
                throw new ProblemException(Problems.JobUnknown($"{id}"));
            }

            if (owner != caller.Name && !MayReachOthers(caller, action))
            {
                throw Forbid(caller, $"Job {id} belongs");
            }
        }
    }

    /// <summary>Returns the authorized owner for a pull. A preference is resolved when the pull is applied.</summary>
    public static Owner? OfPull(HttpContext http, string? client)
    {
        Owner? asked = Parse(http, client, ignorePreference: false);
        string? named = asked is { IsPreference: false } ? asked.Name : null;
        string? restrictedTo = Authorize(Caller.Of(http), JobAction.Pull, named);
        return restrictedTo is null ? asked : new Owner { Name = restrictedTo };
    }

    /// <summary>Returns the client that a read asks for, or null for all. The result is not authorized yet.</summary>
    public static string? Filter(HttpContext http, ReplicatedJobs jobs, Selection selection)
    {
        Owner? asked = Parse(http, selection.Client, ignorePreference: selection.ParseIds() is not null);
        UInt128[] batches = selection.ParseBatch() ?? [0];
        if (asked is null)
        {
            return null;
        }

        string? client = jobs.Read(tables => OwnerFilter.Resolve(asked, batches, tables.Batches, tables.Senders));
        return client is null ? null : Apply(http, asked);
    }

    /// <summary>Like <see cref="Filter"/>, but for a change, whose preference holds even if the caller has no jobs.</summary>
    public static string? OfChange(HttpContext http, Selection selection, bool ignorePreference) =>
        Parse(http, selection.Client, ignorePreference || selection.Id is not null) is { } asked ? Apply(http, asked) : null;

    public static bool PrefersOwnJobs(HttpRequest request) => Prefers(request, ApiHeaders.OwnJobs);

    public static bool Prefers(HttpRequest request, string preference) =>
        request.Headers.GetCommaSeparatedValues(ApiHeaders.Prefer).Contains(preference, StringComparer.OrdinalIgnoreCase);

    private static string Apply(HttpContext http, Owner owner)
    {
        // Tell the client that its preference for its own jobs has narrowed the request. Omit the header for a confined caller,
        // because it implies that the request could be widened to all clients.
        if (owner.IsPreference && !Caller.Of(http).IsConfined)
        {
            http.Response.Headers[ApiHeaders.PreferenceApplied] = ApiHeaders.OwnJobs;
        }

        return owner.Name;
    }

    private static Owner? Parse(HttpContext http, string? client, bool ignorePreference)
    {
        if (!string.IsNullOrEmpty(client))
        {
            return new Owner { Name = ClientAccount.Normalize(client) };
        }

        if (!ignorePreference && PrefersOwnJobs(http.Request))
        {
            return new Owner { Name = Caller.Of(http).Name, IsPreference = true };
        }

        return null;
    }

    /// <param name="caller">The client that sent the request.</param>
    /// <param name="subject">The start of the sentence, such as "These jobs belong".</param>
    private static ProblemException Forbid(Caller caller, string subject)
    {
        string detail = caller.IsConfined
            ? $"This token has the scope own, which confines it to the jobs of {caller.Name}: omit the other clients."
            : $"{subject} to another client: this change needs a token with the admin scope.";
        return new ProblemException(Problems.Forbidden(detail));
    }
}
