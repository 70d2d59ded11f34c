using JobNode.Cli.Queues;
using JobNode.Client;

namespace JobNode.Cli.Http;

/// <summary>Gives a failed request its exit code, and the advice that applies only to the command line.</summary>
internal static class ApiErrors
{
    /// <summary>A proxy that limits the rate of requests need not say for how long.</summary>
    private static readonly TimeSpan DefaultRetryAfter = TimeSpan.FromSeconds(1);

    public static CliException Translate(JobNodeException failure)
    {
        string message = failure.Kind switch
        {
            "job-id-invalid" => $"that is not a job ID. {ShortIds.Advice}",

            // The CLI never sends an invalid parameter to a node of its own version.
            "parameter-invalid" =>
                $"{failure.Node} runs an earlier version of jobnode, which does not support this: upgrade it. "
                + $"({failure.Problem!.Detail})",
            _ => failure.Message,
        };
        int code = failure switch
        {
            { Status: StatusCodes.Status503ServiceUnavailable } => ExitCode.NoLeader,
            { Kind: JobNodeException.Unreachable } => ExitCode.Unreachable,
            _ => ExitCode.Failed,
        };
        return new CliException(code, message)
        {
            Problem = failure.Problem,
            Status = failure.Status,
            Node = failure.Node,
            RetryAfter = RetryAfterOf(failure),
        };
    }

    public static async Task<T> WithExitCodeAsync<T>(this Task<T> request)
    {
        await ((Task)request).WithExitCodeAsync();
        return await request;
    }

    public static async Task WithExitCodeAsync(this Task request)
    {
        try
        {
            await request;
        }
        catch (JobNodeException failure)
        {
            throw Translate(failure);
        }
    }

    private static TimeSpan? RetryAfterOf(JobNodeException failure) => failure switch
    {
        { IsGatewayError: true } => failure.RetryAfter ?? DefaultRetryAfter,
        { Status: StatusCodes.Status429TooManyRequests or StatusCodes.Status503ServiceUnavailable } => failure.RetryAfter,
        _ => null,
    };
}
