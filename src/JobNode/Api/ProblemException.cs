using System.IO.Pipelines;
using JobNode.Api.Parsing;
using JobNode.Forwarding;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Settings.Text;
using JobNode.Storage;

namespace JobNode.Api;

/// <summary>Ends the request with a problem response.</summary>
internal sealed partial class ProblemException(Problem problem) : Exception(problem.Detail)
{
    public Problem Problem => problem;

    /// <summary>Middleware that turns exceptions and bare errors into problems, and releases the request's memory.</summary>
    public static async Task HandleAsync(HttpContext http, RequestDelegate next)
    {
        PipeReader body = http.Request.BodyReader;
        try
        {
            await next(http);
            http.ReleaseMemory();
        }
        catch (Exception error)
        {
            http.ReleaseMemory();
            Problem? problem = ToProblem(error, http);
            bool isAborted = http.RequestAborted.IsCancellationRequested || error is OperationCanceledException;
            if (problem is null && !isAborted)
            {
                var logger = http.RequestServices.GetRequiredService<ILogger<ProblemException>>();
                LogBug(logger, error, Printable.WithoutSecrets(http.Request.Path.ToUriComponent()));
                problem = Problems.Internal();
            }

            if (problem is null || http.Response.HasStarted)
            {
                // Abort so that the client cannot mistake a partial response for a complete one.
                http.Abort();
                return;
            }

            await problem.ExecuteAsync(http);
        }

        bool isBareError = http.Response is { HasStarted: false, StatusCode: >= 400, ContentLength: null, ContentType: null };
        if (isBareError && ListenerKind.Of(http) == ListenerKind.Api)
        {
            await Problems.WriteForStatusAsync(http);
        }

        if (http.Response.HasStarted && http.Response.StatusCode >= StatusCodes.Status400BadRequest)
        {
            await http.DrainBodyAsync(body);
        }
    }

    /// <summary>The answer to a request that has waited for a leader in vain.</summary>
    public static Problem NoQuorum(HttpContext http)
    {
        Condition condition = http.RequestServices.GetRequiredService<NodeConditions>().Current;

        // The advice for a missing quorum is long, and meant for the operator.
        if (condition.Kind == ConditionKind.NoQuorum && (http.IsJobRoute() || http.Request.Path == "/login"))
        {
            return Problems.NoQuorum("'jobnode status' has the remedy.");
        }

        bool isCause = !condition.Traits.IsReady && condition.Kind != ConditionKind.NoLeader;
        return Problems.NoQuorum(isCause ? condition.Reason : null);
    }

    /// <returns>Null if the exception indicates a bug or the client has disconnected.</returns>
    public static Problem? ToProblem(Exception error, HttpContext http) => error switch
    {
        ProblemException rejected => rejected.Problem,
        NoQuorumException { MayHaveCommitted: true } => Problems.OutcomeUnknown(),
        NoQuorumException => NoQuorum(http),
        LogFailedException => Problems.OutcomeUnknown(),
        _ => null,
    };

    [LoggerMessage(1, LogLevel.Error, "The request to {Path} failed", EventName = "LogBug")]
    private static partial void LogBug(ILogger logger, Exception error, string path);
}
