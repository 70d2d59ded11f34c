using JobNode.Api.Parsing;

namespace JobNode.Api.Sending;

/// <summary>The parameters of <c>POST /senders</c> that only a run has.</summary>
/// <param name="Id">The random ID that the client chose.</param>
/// <param name="Machine">Identifies the client's machine, or is null.</param>
/// <param name="Replaces">Whether the run supersedes all that its client has in the batch.</param>
/// <param name="HasOwnKeys">Whether a job's idempotency key means something to the client, rather than forcing a new job.</param>
internal sealed record RunOptions(string Id, string? Machine, bool Replaces, bool HasOwnKeys)
{
    /// <returns>Null for a sender without a run.</returns>
    /// <exception cref="ProblemException">A parameter is invalid.</exception>
    public static RunOptions? Parse(string? run, string? machine, string? replace, string? ownKeys)
    {
        bool replaces = Query.ParseBool(replace, "replace", Problems.ParameterInvalid);
        bool hasOwnKeys = string.IsNullOrEmpty(ownKeys) || Query.ParseBool(ownKeys, "ownKeys", Problems.ParameterInvalid);
        if (run is null && replaces)
        {
            throw new ProblemException(Problems.ParameterInvalid("\"replace\" needs a run: send a random ID as \"run\"."));
        }

        return run is null ? null : new RunOptions(run, machine, replaces, hasOwnKeys);
    }
}
