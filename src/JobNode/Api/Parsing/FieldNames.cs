using JobNode.Settings;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http.Metadata;
using Microsoft.AspNetCore.Mvc;

namespace JobNode.Api.Parsing;

/// <summary>The names of parameters or fields that something accepts. Case, hyphens and underscores do not matter.</summary>
internal sealed class FieldNames(params IReadOnlyList<string> names)
{
    /// <summary>Libraries add a parameter with this name and the time, so that no cache answers.</summary>
    private const string CacheBuster = "_";

    private readonly Dictionary<string, string> _byNormalizedName = names.ToDictionary(Spelling.Canonical);

    /// <summary>Middleware that refuses parameters that the call does not have. Ignored, a misspelt filter would select
    /// everything.</summary>
    public static Task ValidateQueryAsync(HttpContext http, RequestDelegate next)
    {
        if (http.Request.QueryString.HasValue
            && http.GetEndpoint()?.Metadata.GetMetadata<FieldNames>() is { } known
            && !known.MatchesExactly(http.Request.Query))
        {
            foreach ((string name, Microsoft.Extensions.Primitives.StringValues values) in http.Request.Query)
            {
                if (name is not CacheBuster)
                {
                    if (!known.Find(name, "parameter").Equals(name, StringComparison.OrdinalIgnoreCase))
                    {
                        throw known.UnknownName(name, "parameter");
                    }

                    if (values.Count > 1)
                    {
                        throw new ProblemException(Problems.ParameterInvalid(
                            $"The parameter \"{name}\" is there {values.Count} times: send it once."));
                    }
                }
            }
        }

        return next(http);
    }

    /// <summary>Adds the names of its parameters to an endpoint. Probes accept any, because monitors add their own.</summary>
    public static void AddTo(EndpointBuilder endpoint)
    {
        if (!endpoint.Metadata.OfType<IAllowAnonymous>().Any())
        {
            var path = (endpoint as RouteEndpointBuilder)?.RoutePattern;
            endpoint.Metadata.Add(new FieldNames([.. endpoint.Metadata.OfType<IParameterBindingMetadata>()
                .Where(parameter => parameter.ParameterInfo.ParameterType == typeof(string)
                    && path?.GetParameter(parameter.Name) is null
                    && !parameter.ParameterInfo.IsDefined(typeof(FromHeaderAttribute), inherit: false))
                .Select(parameter => parameter.Name)]));
        }
    }

    /// <summary>Returns the name as it is written here. The error says which kind it is: a parameter or a field.</summary>
    /// <exception cref="ProblemException">There is no such name.</exception>
    public string Find(string input, string kind) => TryFind(input) ?? throw UnknownName(input, kind);

    /// <summary>Like <see cref="Find"/>, but returns null for what else a web page has in its form, such as the name of a
    /// button.</summary>
    public string? FindInForm(string input) => TryFind(input)
        ?? (Spelling.FindNearest(input, names) is null ? null : throw UnknownName(input, "field"));

    public string? TryFind(string input) => _byNormalizedName.GetValueOrDefault(Spelling.Canonical(input));

    /// <summary>Whether all are there once, as they are written here. It is quicker than to look for errors.</summary>
    private bool MatchesExactly(IQueryCollection query)
    {
        int found = 0;
        for (int i = 0; i < names.Count; i++)
        {
            found += query[names[i]].Count == 1 ? 1 : 0;
        }

        return found == query.Count;
    }

    private ProblemException UnknownName(string input, string kind) => new(Problems.ParameterInvalid(
        $"There is no {kind} \"{Query.Excerpt(input)}\" here: "
        + (Spelling.FindNearest(input, names) is { } nearest ? $"write \"{nearest}\"."
            : names.Count == 0 ? "leave it out."
            : $"leave it out, or write one of {string.Join(", ", names)}.")));
}
