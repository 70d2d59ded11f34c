using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using Microsoft.Net.Http.Headers;

namespace JobNode.Api.Parsing;

/// <summary>A field of a form. If it has text, it has no name of a file.</summary>
internal sealed record FormPart(string Name, string? FileName, PipeReader Body)
{
    private const int MaxTextBytes = 4096;

    /// <summary>Whether this is what a browser sends if no file was chosen, provided that it is empty.</summary>
    public bool MayBePlaceholder => FileName is "";

    /// <summary>Skips the rest of the current part.</summary>
    /// <returns>Null at the end of the form.</returns>
    public static async ValueTask<FormPart?> ReadNextAsync(MultipartPipeReader form)
    {
        if (await form.ReadHeadersAsync() is not { } headers)
        {
            return null;
        }

        if (GetHeader("Content-Transfer-Encoding") is { } encoding && encoding.ToLowerInvariant() is "base64" or "quoted-printable")
        {
            throw new ProblemException(Problems.MultipartMalformed(
                $"A file in the form is encoded as {encoding}: let your HTTP client send its bytes as they are."));
        }

        _ = ContentDispositionHeaderValue.TryParse(
            GetHeader(HeaderNames.ContentDisposition), out ContentDispositionHeaderValue? header);
        string? file = header?.FileNameStar.HasValue == true ? header.FileNameStar.Value
            : header?.FileName.HasValue == true ? header.FileName.Value
            : null;

        // Browsers and curl write a quotation mark as %22, and nothing else in this way.
        return new FormPart(
            HeaderUtilities.RemoveQuotes(header?.Name ?? default).ToString(),
            file?.Replace("\\\"", "\"", StringComparison.Ordinal).Replace("%22", "\"", StringComparison.Ordinal),
            form);

        string? GetHeader(string name) => headers.Find(line => line.Name.Equals(name, StringComparison.OrdinalIgnoreCase)).Value;
    }

    /// <summary>Reads the part if it has no data: a setting, or what else a web page has in its form.</summary>
    /// <param name="fields">Gets the setting; null if it is too late for one.</param>
    public async Task<bool> TryReadSettingAsync(JobFields? fields)
    {
        if (FileName is not null || (JobFields.FormFields.FindInForm(Name) is var name && name is not null && JobFields.IsData(name)))
        {
            return false;
        }

        // A field that a web page leaves empty is not set.
        if (name is not null && await ReadTextAsync() is { Length: > 0 } value)
        {
            (fields ?? throw new ProblemException(Problems.MultipartMalformed(
                $"The field \"{name}\" comes too late: put it before the files."))).Set(name, value);
        }

        return true;
    }

    private async Task<string> ReadTextAsync()
    {
        var text = new ArrayBufferWriter<byte>();
        for (bool isEnd = false; !isEnd;)
        {
            ReadResult read = await Body.ReadAsync();
            bool isTooLong = text.WrittenCount + read.Buffer.Length >= MaxTextBytes;
            text.Write(isTooLong ? [] : read.Buffer.ToArray());
            Body.AdvanceTo(read.Buffer.End);
            isEnd = !isTooLong ? read.IsCompleted : throw new ProblemException(Problems.MultipartMalformed(
                $"The field \"{Query.Excerpt(Name)}\" is too long. If it is a file, send it with a file name, "
                + $"{Problems.EnqueueExample}."));
        }

        return Encoding.UTF8.GetString(text.WrittenSpan);
    }
}
