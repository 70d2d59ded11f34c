using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using Microsoft.Net.Http.Headers;

namespace JobNode.Api.Parsing;

/// <summary>
/// One part of a multipart form, which becomes a job, a setting or an error. The only parts that are ignored are those that an
/// HTML form adds: a file input without a file, and a short text field with an unrelated name.
/// </summary>
/// <param name="Name">The field's name.</param>
/// <param name="FileName">Null for a text field.</param>
/// <param name="IsPlainText">Whether the headers are those of a text input or a button.</param>
/// <param name="Body">The content.</param>
internal sealed record FormPart(string Name, string? FileName, bool IsPlainText, PipeReader Body)
{
    private const int MaxTextBytes = 4096;
    private const string PlainText = "text/plain";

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
            && encoding.Trim('"').ToLowerInvariant() is "base64" or "quoted-printable" or "uuencode" or "x-uuencode")
        {
            throw new ProblemException(Problems.MultipartMalformed(
                $"A file in the form is encoded as {encoding}: configure your HTTP client to send the raw bytes."));
        }

        (string name, string? file, bool isPlain) = PartDisposition.Parse(GetHeader(HeaderNames.ContentDisposition));
        string type = GetHeader(HeaderNames.ContentType) is { Length: > 0 } given ? given : PlainText;
        if (file is null && type.StartsWith("multipart/", StringComparison.OrdinalIgnoreCase))
        {
            throw new ProblemException(Problems.MultipartMalformed(
                $"The field \"{Query.Excerpt(name)}\" holds several files: send each as its own field, such as -F a=@file1 "
                + "-F b=@file2."));
        }

        return new FormPart(name, file, isPlain && type.StartsWith(PlainText, StringComparison.OrdinalIgnoreCase), form);

        string? GetHeader(string name)
        {
            string? found = null;
            foreach ((string key, string value) in headers)
            {
                if (key.Equals(name, StringComparison.OrdinalIgnoreCase))
                {
                    // Two dispositions are two parts that lack a boundary between them.
                    found = found is null || found == value || name != HeaderNames.ContentDisposition ? found ?? value
                        : throw new InvalidDataException($"A part has two {name} headers");
                }
            }

            return found;
        }
    }

    /// <summary>
    /// Handles the part if it is a setting or an unrelated HTML form field. Returns false if it holds job data.
    /// </summary>
    /// <param name="fields">Receives the setting; null if jobs were already enqueued and it is too late.</param>
    public async Task<bool> TryReadSettingAsync(JobFields? fields)
    {
        if (FileName is not null
            || (JobField.FormNames.FindInForm(Name) is var name && name is not null && JobField.Named(name).IsData))
        {
            return false;
        }

        string value = await ReadTextAsync();
        if (name is null && (!IsPlainText || value.Contains('\0', StringComparison.Ordinal)))
        {
            throw new ProblemException(Problems.MultipartMalformed(
                $"The field \"{Query.Excerpt(Name)}\" is neither a setting nor plain text. If it is a file, send it with a file "
                + $"name, {Problems.EnqueueExample}."));
        }

        // HTML forms submit blank inputs as empty fields. Treat those as unset.
        if (name is not null && value.Length > 0)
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
