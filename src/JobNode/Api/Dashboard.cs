using System.IO.Compression;
using System.Net;
using System.Text;
using System.Text.RegularExpressions;
using JobNode.Hashing;
using JobNode.Security;
using JobNode.Settings;
using Microsoft.AspNetCore.Http.HttpResults;
using Microsoft.Net.Http.Headers;

namespace JobNode.Api;

/// <summary>
/// Serves the dashboard from the embedded files in Dashboard/. The HTML, CSS and modules are bundled into one compressed
/// response: separate requests can take seconds each on a slow link, and during a rolling upgrade a proxy could mix files from
/// two versions.
/// </summary>
internal static partial class Dashboard
{
    /// <summary>A web worker, which must be served as a separate file.</summary>
    private static readonly Lazy<Asset> _worker = new(() => new("text/javascript", ReadResource("chain.js"), "'none'", "'none'"));

    /// <param name="routes">The node's routes.</param>
    /// <param name="manualUrl">See <see cref="Manual.Url"/>. The page links to nothing else.</param>
    public static void MapDashboard(this IEndpointRouteBuilder routes, string? manualUrl)
    {
        // The page is built on first use, because most nodes never serve it.
        var page = new Lazy<Asset>(() => BuildPage(manualUrl));
        foreach ((string path, Lazy<Asset> asset) in ((string, Lazy<Asset>)[])[("/", page), ("/dashboard/chain.js", _worker)])
        {
            // OPTIONS is for health checkers.
            routes.MapMethods(path, ["GET", "HEAD", "OPTIONS"], (HttpContext http) => asset.Value.Serve(http))
                .Allow(Audience.Public).ExcludeFromDescription();
        }
    }

    private static Asset BuildPage(string? manualUrl)
    {
        var modules = new StringBuilder("\n");
        AddModule("page", [], modules);
        string script = $"{modules}";
        string style = LayoutRegex().Replace(ReadResource("page.css"), "");
        string functions = string.Concat(HashFunction.All.Select(function =>
            $"<option value={function.Name}{(function == HashSetting.Default ? " selected" : "")}>{function.Title}</option>"));
        string page = LayoutRegex().Replace(ReadResource("page.html"), "")
            .Replace("data-manual=\"\"", $"data-manual=\"{WebUtility.HtmlEncode(manualUrl)}\"", StringComparison.Ordinal)
            .Replace("<!-- functions -->", functions, StringComparison.Ordinal)
            .Replace("<link rel=\"stylesheet\" href=\"dashboard/page.css\">", $"<style>{style}</style>", StringComparison.Ordinal)
            .Replace(" src=\"dashboard/page.js\"></script>", $">{script}</script>", StringComparison.Ordinal);
        return new Asset("text/html", page, CspHash(script), CspHash(style));
    }

    /// <summary>Appends a module after its imports, wrapped in an IIFE that returns its exports.</summary>
    private static void AddModule(string name, HashSet<string> visited, StringBuilder script)
    {
        string text = LayoutRegex().Replace(ReadResource($"{name}.js"), "");
        foreach (Match import in ImportRegex().Matches(text))
        {
            if (visited.Add(import.Groups["module"].Value))
            {
                AddModule(import.Groups["module"].Value, visited, script);
            }
        }

        string exports = string.Join(", ", ExportRegex().Matches(text).Select(export => export.Groups["name"].Value));
        text = ImportRegex().Replace(text, import => import.Groups["names"] is { Success: true } names
            ? $"const {names.Value} = ${import.Groups["module"].Value};"
            : "");
        script.Append($"const ${name} = (() => {{\n{ExportRegex().Replace(text, "${what}")}return {{ {exports} }};\n}})();\n");
    }

    /// <summary>Returns the Content-Security-Policy hash source that allows an inline script or style.</summary>
    private static string CspHash(string text) =>
        $"'sha512-{Convert.ToBase64String(HashFunction.Sha512.Hash(Encoding.UTF8.GetBytes(text)).Bytes)}'";

    private static string ReadResource(string file)
    {
        using Stream stream = typeof(Dashboard).Assembly.GetManifestResourceStream($"JobNode.Api.Dashboard.{file}")!;
        using var reader = new StreamReader(stream);
        return reader.ReadToEnd();
    }

    /// <summary>Indentation and whole-line comments, a fifth of the compressed page. So no string may span lines.</summary>
    [GeneratedRegex(
        @"^ *(//.*|/\*([^*]|\*(?!/))*\*/|<!--.*-->)\n|^ +",
        RegexOptions.ExplicitCapture | RegexOptions.Multiline,
        InputParser.RegexTimeoutMs)]
    private static partial Regex LayoutRegex();

    [GeneratedRegex(
        """^import (?:(?<names>\{[^}]+\}) from )?"\./(?<module>\w+)\.js";$""",
        RegexOptions.ExplicitCapture | RegexOptions.Multiline,
        InputParser.RegexTimeoutMs)]
    private static partial Regex ImportRegex();

    [GeneratedRegex(
        @"^export (?<what>(const|class) (?<name>\w+))",
        RegexOptions.ExplicitCapture | RegexOptions.Multiline,
        InputParser.RegexTimeoutMs)]
    private static partial Regex ExportRegex();

    /// <summary>A static file, precompressed and served with an ETag.</summary>
    /// <param name="contentType">The media type.</param>
    /// <param name="text">The content.</param>
    /// <param name="scriptSrc">The CSP <c>script-src</c> value.</param>
    /// <param name="styleSrc">The CSP <c>style-src</c> value.</param>
    private sealed class Asset(string contentType, string text, string scriptSrc, string styleSrc)
    {
        private readonly (byte[] Bytes, EntityTagHeaderValue Tag) _plain = Tag(Encoding.UTF8.GetBytes(text));
        private readonly (byte[] Bytes, EntityTagHeaderValue Tag) _gzipped = Tag(Gzip(text));

        public PushStreamHttpResult Serve(HttpContext http)
        {
            // The page may run only its own scripts and call only its own node, and cannot be framed.
            IHeaderDictionary headers = http.Response.Headers;
            headers.ContentSecurityPolicy =
                $"default-src 'none'; script-src {scriptSrc}; style-src {styleSrc}; worker-src 'self'; connect-src 'self'; "
                + "img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
            headers.XContentTypeOptions = "nosniff";
            headers["Referrer-Policy"] = "no-referrer";
            headers.CacheControl = "no-cache";
            headers.Vary = "Accept-Encoding";
            bool acceptsGzip =
                http.Request.Headers.AcceptEncoding.ToString().Contains("gzip", StringComparison.OrdinalIgnoreCase);
            headers.ContentEncoding = acceptsGzip ? "gzip" : default;
            (byte[] bytes, EntityTagHeaderValue etag) = acceptsGzip ? _gzipped : _plain;
            return TypedResults.Stream(WriteAsync, $"{contentType}; charset=utf-8", entityTag: etag);

            Task WriteAsync(Stream _)
            {
                http.Response.ContentLength = bytes.Length;
                return http.Response.WriteSlicesAsync(bytes);
            }
        }

        private static (byte[] Bytes, EntityTagHeaderValue Tag) Tag(byte[] bytes) =>
            (bytes, new($"\"{HashFunction.Sha512.Hash(bytes).ToString()[..16]}\""));

        private static byte[] Gzip(string text)
        {
            using var output = new MemoryStream();
            using (var gzip = new GZipStream(output, CompressionLevel.SmallestSize))
            {
                gzip.Write(Encoding.UTF8.GetBytes(text));
            }

            return output.ToArray();
        }
    }
}
