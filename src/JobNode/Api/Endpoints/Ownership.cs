using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Api.Endpoints;

/// <summary>The one rule for whose jobs a request is about. Lists, pulls and bulk changes all use it.</summary>
internal static class Ownership
{
    /// <summary>A preference as in RFC 7240. Older nodes ignore it, whereas they would reject a new parameter.</summary>
    public const string PreferHeader = "Prefer";
    public const string AppliedHeader = "Preference-Applied";
    public const string OwnJobs = "own-jobs";

    /// <summary>Returns the client that a request asks for or is confined to, or null for all clients.</summary>
    /// <param name="http">The request.</param>
    /// <param name="client">Its "client" parameter.</param>
    /// <param name="ignorePreference">True if the request names jobs, or asks for all clients.</param>
    /// <exception cref="ProblemException">A confined caller asks for another client.</exception>
    public static Owner? Parse(HttpContext http, string? client, bool ignorePreference = false)
    {
        Caller caller = Caller.Of(http);
        string? name = string.IsNullOrEmpty(client) ? null : Client.Normalize(client);
        if (caller.IsConfined && name is not null && name != caller.Name)
        {
            throw Forbid(caller, "These jobs belong");
        }

        return name is not null || caller.IsConfined ? new Owner { Name = name ?? caller.Name }
            : !ignorePreference && PrefersOwnJobs(http.Request) ? new Owner { Name = caller.Name, IsPreference = true }
            : null;
    }

    /// <summary>
    /// Returns the owner's name, or null for all clients. A preference lapses if the caller has no jobs to prefer, which is the
    /// case for operators and consumers.
    /// </summary>
    /// <param name="owner">The result of <see cref="Parse"/>.</param>
    /// <param name="tables">The current state.</param>
    /// <param name="batches">The keys of the selected batch, or null.</param>
    /// <param name="response">Gets a header if the preference applies.</param>
    public static string? Resolve(Owner? owner, JobTables tables, UInt128[]? batches, HttpResponse response)
    {
        if (owner is not { IsPreference: true })
        {
            return owner?.Name;
        }

        if (!(batches ?? [0]).Any(batch => tables.HasJobsOf(owner.Name, batch) || tables.Senders.Has(owner.Name, batch)))
        {
            return null;
        }

        response.Headers[AppliedHeader] = OwnJobs;
        return owner.Name;
    }

    /// <summary>Refuses a request for the jobs of another client.</summary>
    /// <param name="caller">Who asked.</param>
    /// <param name="subject">Such as "These jobs belong".</param>
    public static ProblemException Forbid(Caller caller, string subject) => new(Problems.Forbidden(caller.IsConfined
        ? $"This token has the scope own, which confines it to the jobs of {caller.Name}: omit the other clients."
        : $"{subject} to another client: this change needs a token with the admin scope."));

    private static bool PrefersOwnJobs(HttpRequest request) =>
        request.Headers.GetCommaSeparatedValues(PreferHeader).Contains(OwnJobs, StringComparer.OrdinalIgnoreCase);
}
