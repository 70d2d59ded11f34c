using System.Reflection;
using System.Text;
using JobNode.Api;
using JobNode.Api.Parsing;
using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Testing;

namespace JobNode.Tests.Api;

public sealed class ProblemTests
{
    [Fact]
    public async Task A_problem_is_json_with_a_stable_type_readable_quotes_and_a_line_feed()
    {
        var http = new DefaultHttpContext();
        http.Response.Headers[ClusterHeaders.Node] = "a:5000";
        http.Response.Body = new MemoryStream();
        await Problems.TopInvalid("\"top\" is 0").ExecuteAsync(http);

        Assert.Equal(400, http.Response.StatusCode);
        Assert.Equal("application/problem+json", http.Response.ContentType);
        Assert.Equal(
            """
            {"type":"/problems/top-invalid","title":"Top invalid","status":400,"detail":"\"top\" is 0","node":"a:5000"}

            """,
            Encoding.UTF8.GetString(((MemoryStream)http.Response.Body).ToArray()));
    }

    [Fact]
    public void A_disk_failure_is_a_retryable_error_rather_than_a_bad_request() => Assert.Equal(
        503, ProblemException.ToProblem(new LogFailedException(new IOException("full")), new DefaultHttpContext())?.Status);

    [Fact]
    public void A_bug_is_not_blamed_on_the_body()
    {
        var http = new DefaultHttpContext { Request = { Headers = { ContentEncoding = "gzip" } } };
        Exception[] bugs = [new InvalidOperationException("a bug"), new IOException("a bug"), new InvalidDataException("a bug")];
        Assert.All(bugs, bug => Assert.Null(ProblemException.ToProblem(bug, http)));
    }

    [Fact]
    public void Problem_types_are_unique()
    {
        Problem[] all = [.. typeof(Problems).GetMethods(BindingFlags.Public | BindingFlags.Static)
            .Where(method => method.ReturnType == typeof(Problem))
            .Select(method => (Problem)method.Invoke(null, [.. method.GetParameters().Select(Example)])!)];
        Assert.Equal(all.Length, all.DistinctBy(problem => problem.Name).Count());
    }

    [Fact]
    public async Task Only_server_errors_are_logged_and_control_characters_in_the_path_are_escaped()
    {
        var log = new FakeLogCollector();
        await HandleAsync(RequestBody.Truncated("Unexpected end of request content."));
        await HandleAsync(new OperationCanceledException());
        Assert.Empty(log.Lines);

        await HandleAsync(new InvalidOperationException("a bug"));
        Assert.Contains(" /%1B%5B2J%0A ", Assert.Single(log.Lines), StringComparison.Ordinal);

        Task HandleAsync(Exception error) => ProblemException.HandleAsync(
            new DefaultHttpContext
            {
                Request = { Path = "/\u001b[2J\n" },
                RequestServices = new ServiceCollection().AddSingleton(log.For<ProblemException>()).BuildServiceProvider(),
            },
            _ => throw error);
    }

    private static object Example(ParameterInfo parameter) =>
        parameter.ParameterType == typeof(string) ? "x" : Convert.ChangeType(1, parameter.ParameterType);
}
