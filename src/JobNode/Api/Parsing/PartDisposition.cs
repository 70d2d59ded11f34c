using System.Text.RegularExpressions;
using JobNode.Settings;
using Microsoft.Net.Http.Headers;

namespace JobNode.Api.Parsing;

/// <summary>The Content-Disposition of a form's part (RFC 7578, section 4.2).</summary>
/// <param name="Name">The field's name; may be empty for a file.</param>
/// <param name="FileName">The file's name, or null if the part is not a file.</param>
/// <param name="IsPlain">Whether the header is exactly what a browser sends for a text input.</param>
internal readonly partial record struct PartDisposition(string Name, string? FileName, bool IsPlain = false)
{
    /// <summary>
    /// Clients disagree on how to quote a file name, and Postman does not escape its quotes. So any header that mentions a file
    /// name denotes a file, however malformed it is.
    /// </summary>
    /// <exception cref="ProblemException">The header names neither a file nor a field.</exception>
    public static PartDisposition Parse(string? text)
    {
        if (text is null)
        {
            throw MultipartPipeReader.Malformed("A part has no Content-Disposition");
        }

        _ = ContentDispositionHeaderValue.TryParse(text, out ContentDispositionHeaderValue? header);
        string name = HeaderUtilities.RemoveQuotes(header?.Name ?? default).ToString();
        if ((DecodeFileName(header) ?? FindFileName(text)) is { } file)
        {
            // Browsers and curl escape a quote as %22, but leave percent signs alone, so do not URL-decode the name.
            return new(name, file.Replace("\\\"", "\"", StringComparison.Ordinal).Replace("%22", "\"", StringComparison.Ordinal));
        }

        if (header is not { Name.HasValue: true })
        {
            throw MultipartPipeReader.Malformed($"A part has no valid name in its Content-Disposition: {Query.Excerpt(text)}");
        }

        bool isFormData = text.StartsWith("form-data", StringComparison.OrdinalIgnoreCase);
        return new(name, FileName: null, IsPlain: isFormData && header.Parameters.Count == 1);
    }

    private static string? DecodeFileName(ContentDispositionHeaderValue? header)
    {
        try
        {
            return header?.FileNameStar.Value is { Length: > 0 } extended ? extended : header?.FileName.Value;
        }
        catch (NotSupportedException)
        {
            // .NET knows the name's charset, but has disabled it.
            return null;
        }
    }

    /// <summary>Takes the text up to the next parameter, so that quotes and spaces in it need no escaping.</summary>
    private static string? FindFileName(string text)
    {
        if (FileNameRegex().Match(text) is not { Success: true } start)
        {
            return null;
        }

        string value = text[(start.Index + start.Length)..].Trim().TrimEnd(';');
        if (value is not ['"', .. var quoted])
        {
            return value.Split(';')[0].TrimEnd();
        }

        return ClosingQuoteRegex().Match(quoted) is { Success: true } end ? quoted[..end.Index] : quoted;
    }

    [GeneratedRegex(@"filename[*0-9]*\s*=", RegexOptions.IgnoreCase, InputParser.RegexTimeoutMs)]
    private static partial Regex FileNameRegex();

    [GeneratedRegex(@"""\s*(?:;\s*[\w*-]+=|$)", RegexOptions.None, InputParser.RegexTimeoutMs)]
    private static partial Regex ClosingQuoteRegex();
}
