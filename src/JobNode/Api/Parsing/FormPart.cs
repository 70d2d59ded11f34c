using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using Microsoft.Net.Http.Headers;

namespace JobNode.Api.Parsing;

/// <summary>One part of a multipart form. Text fields have no file name.</summary>
internal sealed record FormPart(string Name, string? FileName, PipeReader Body)
{
    private const int MaxTextBytes = 4096;

    /// <summary>Browsers send an empty file name and an empty body if no file was chosen.</summary>
    public bool MayBePlaceholder => FileName is "";

    /// <summary>Advances to the next part, skipping the rest of the current one.</summary>
    /// <returns>Null at the end of the form.</returns>
    public static async ValueTask<FormPart?> ReadNextAsync(MultipartPipeReader form)
    {
        if (await form.ReadHeadersAsync() is not { } headers)
        {
            return null;
        }

        if (GetHeader("Content-Transfer-Encoding") is { } encoding
            && encoding.ToLowerInvariant() is "base64" or "quoted-printable")
        {
            throw new ProblemException(Problems.MultipartMalformed(
                $"A file in the form is encoded as {encoding}: configure your HTTP client to send the raw bytes."));
        }

        _ = ContentDispositionHeaderValue.TryParse(
            GetHeader(HeaderNames.ContentDisposition), out ContentDispositionHeaderValue? header);
        string? file = header?.FileNameStar.HasValue == true ? header.FileNameStar.Value
            : header?.FileName.HasValue == true ? header.FileName.Value
            : null;

        // Browsers and curl escape a quote as %22, but leave percent signs alone, so do not URL-decode the name.
        return new FormPart(
            HeaderUtilities.RemoveQuotes(header?.Name ?? default).ToString(),
            file?.Replace("\\\"", "\"", StringComparison.Ordinal).Replace("%22", "\"", StringComparison.Ordinal),
            form);

        string? GetHeader(string name) => headers.Find(line => line.Name.Equals(name, StringComparison.OrdinalIgnoreCase)).Value;
    }

    /// <summary>
    /// Handles the part if it is a setting or an unrelated HTML form field. Returns false if it holds job data.
    /// </summary>
    /// <param name="fields">Receives the setting; null if jobs were already enqueued and it is too late.</param>
    public async Task<bool> TryReadSettingAsync(JobFields? fields)
    {
        if (FileName is not null
            || (JobFields.FormFields.FindInForm(Name) is var name && name is not null && JobFields.IsData(name)))
        {
            return false;
        }

        // HTML forms submit blank inputs as empty fields. Treat those as unset.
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
