using System.Text.Json;
using JobNode.Security;
using JobNode.Settings.Text;
using Microsoft.AspNetCore.Http.Metadata;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.Primitives;

namespace JobNode.Api.Parsing;

/// <summary>A set of accepted parameter or field names. Lookups ignore case, hyphens and underscores.</summary>
internal sealed class FieldNames(params IReadOnlyList<string> names)
{
    /// <summary>Libraries such as jQuery add a timestamp under this name to bypass caches.</summary>
    private const string CacheBuster = "_";

    private readonly Dictionary<string, string> _byNormalizedName = names.ToDictionary(Spelling.Canonical);

    /// <summary>
    /// Middleware that rejects unknown and repeated query parameters. If a misspelled filter were ignored, it would select
    /// everything.
    /// </summary>
    public static Task ValidateQueryAsync(HttpContext http, RequestDelegate next)
    {
        if (http.Request.QueryString.HasValue
            && http.GetEndpoint()?.Metadata.GetMetadata<FieldNames>() is { } known
            && !known.MatchesExactly(http.Request.Query))
        {
            known.Validate(http.Request.Query);
        }

        return next(http);
    }

    /// <summary>
    /// Attaches the names of an endpoint's query parameters as metadata, unless it has declared them. Public endpoints accept
    /// any, because health checkers add their own.
    /// </summary>
    public static void AddTo(EndpointBuilder endpoint)
    {
        if (endpoint.Metadata.Any(metadata => metadata is AllowAttribute { Audience: Audience.Public } or FieldNames))
        {
            return;
        }

        var path = (endpoint as RouteEndpointBuilder)?.RoutePattern;
        string[] parameters =
        [
            .. endpoint.Metadata.OfType<IParameterBindingMetadata>()
                .Where(IsFromQuery)
                .Select(parameter => JsonNamingPolicy.CamelCase.ConvertName(parameter.Name)),
        ];
        endpoint.Metadata.Add(new FieldNames(parameters));

        bool IsFromQuery(IParameterBindingMetadata parameter) =>
            parameter.ParameterInfo.ParameterType == typeof(string)
            && path?.GetParameter(parameter.Name) is null
            && !parameter.ParameterInfo.IsDefined(typeof(FromHeaderAttribute), inherit: false);
    }

    /// <summary>
    /// Returns the canonical spelling. <paramref name="kind"/> is "parameter" or "field", for the error message.
    /// </summary>
    /// <exception cref="ProblemException">The name is unknown.</exception>
    public string Find(string input, string kind) => TryFind(input) ?? throw UnknownName(input, kind);

    /// <summary>
    /// Like <see cref="Find"/>, but returns null for a name that is not a likely typo. HTML forms carry unrelated fields, such as
    /// buttons.
    /// </summary>
    public string? FindInForm(string input)
    {
        string? name = TryFind(input);
        if (name is null && Spelling.FindNearest(input, names) is not null)
        {
            throw UnknownName(input, "field");
        }

        return name;
    }

    public string? TryFind(string input) => _byNormalizedName.GetValueOrDefault(Spelling.Canonical(input));

    /// <summary>Fast path: whether every query parameter is a known name that appears exactly once.</summary>
    private bool MatchesExactly(IQueryCollection query)
    {
        int found = 0;
        for (int i = 0; i < names.Count; i++)
        {
            found += query[names[i]].Count == 1 ? 1 : 0;
        }

        return found == query.Count;
    }

    private void Validate(IQueryCollection query)
    {
        foreach ((string name, StringValues values) in query)
        {
            if (name == CacheBuster)
            {
                continue;
            }

            // ASP.NET Core ignores the case of a parameter, but not its hyphens and underscores.
            if (!Find(name, "parameter").Equals(name, StringComparison.OrdinalIgnoreCase))
            {
                throw UnknownName(name, "parameter");
            }

            if (values.Count > 1)
            {
                throw new ProblemException(Problems.ParameterInvalid(
                    $"The parameter \"{name}\" appears {values.Count} times: send it once."));
            }
        }
    }

    /// <summary>Released clients and the dashboard recognize a node that lacks a feature by the words "Unknown parameter" or
    /// "Unknown field" at the start of this message. So those words must not change.</summary>
    private ProblemException UnknownName(string input, string kind) =>
        new(Problems.ParameterInvalid($"Unknown {kind} \"{Query.Excerpt(input)}\": {AdviceFor(input)}"));

    private string AdviceFor(string unknown)
    {
        if (Spelling.FindNearest(unknown, names) is { } nearest)
        {
            return $"did you mean \"{nearest}\"?";
        }

        return names.Count == 0 ? "omit it." : $"omit it, or use one of {string.Join(", ", names)}.";
    }
}
