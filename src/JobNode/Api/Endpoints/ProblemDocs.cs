using JobNode.Security;

namespace JobNode.Api.Endpoints;

/// <summary>Makes problem type URIs resolvable by serving the embedded docs/http.md from its "Errors" heading on.</summary>
internal static class ProblemDocs
{
    public static void MapProblemDocs(this IEndpointRouteBuilder routes)
    {
        routes.MapGet("/problems", Read).Allow(Audience.Public).ExcludeFromDescription();
        routes.MapGet("/problems/{name}", Read).Allow(Audience.Public).ExcludeFromDescription();
    }

    private static IResult Read(HttpContext http)
    {
        using Stream file = typeof(ProblemDocs).Assembly.GetManifestResourceStream("JobNode.Api.http.md")!;
        using var reader = new StreamReader(file);
        string text = reader.ReadToEnd();
        bool isDocumented = text.Contains($"`{http.Request.Path}`", StringComparison.Ordinal) || http.Request.Path == "/problems";
        if (!isDocumented)
        {
            return Problems.PathUnknown();
        }

        return Results.Text(text[text.IndexOf("## Errors", StringComparison.Ordinal)..]);
    }
}
