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
/// <param name="FileName">The file's name, or null for a text field.</param>
/// <param name="IsPlainText">Whether the headers are those of a text input or a button.</param>
/// <param name="Body">The content.</param>
internal sealed record FormPart(string Name, string? FileName, bool IsPlainText, PipeReader Body)
{
    private const int MaxTextBytes = 4096;
    private const string PlainText = "text/plain";

    /// <summary>Browsers send an empty file name and an empty body if no file was chosen.</summary>
    public bool MayBePlaceholder => FileName is "";

    /// <summary>Advances to the next part, skipping the rest of the current one.</summary>
    /// <returns>The next part, or null at the end of the form.</returns>
    public static async ValueTask<FormPart?> ReadNextAsync(MultipartPipeReader form)
    {
        if (await form.ReadHeadersAsync() is not { } headers)
        {
            return null;
        }

        if (FindHeader(headers, "Content-Transfer-Encoding") is { } encoding
            && encoding.Trim('"').ToLowerInvariant() is "base64" or "quoted-printable" or "uuencode" or "x-uuencode")
        {
            throw new ProblemException(Problems.MultipartMalformed(
                $"A file in the form is encoded as {encoding}: configure your HTTP client to send the raw bytes."));
        }

        (string name, string? file, bool isPlain) = PartDisposition.Parse(FindHeader(headers, HeaderNames.ContentDisposition));
        string type = FindHeader(headers, HeaderNames.ContentType) is { Length: > 0 } given ? given : PlainText;
        if (file is null && type.StartsWith("multipart/", StringComparison.OrdinalIgnoreCase))
        {
            throw new ProblemException(Problems.MultipartMalformed(
                $"The field \"{Query.Excerpt(name)}\" holds several files: send each as its own field, such as -F a=@file1 "
                + "-F b=@file2."));
        }

        return new FormPart(name, file, isPlain && type.StartsWith(PlainText, StringComparison.OrdinalIgnoreCase), form);
    }

    /// <summary>
    /// Handles the part if it is a setting or an unrelated HTML form field. Returns false if it holds job data.
    /// </summary>
    /// <param name="fields">Receives the setting; null if jobs were already enqueued and it is too late.</param>
    public async Task<bool> TryReadSettingAsync(JobFields? fields)
    {
        if (FileName is not null)
        {
            return false;
        }

        string? name = JobField.FormNames.FindInForm(Name);
        if (name is not null && JobField.Named(name).IsData)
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

        // HTML forms submit blank inputs as empty fields, which count as unset.
        if (name is null || value.Length == 0)
        {
            return true;
        }

        if (fields is null)
        {
            throw new ProblemException(Problems.MultipartMalformed(
                $"The field \"{name}\" comes too late: put it before the files."));
        }

        fields.Set(name, value);
        return true;
    }

    /// <summary>Returns the first value of a header, or null.</summary>
    private static string? FindHeader(List<(string Name, string Value)> headers, string name)
    {
        string? found = null;
        foreach ((string key, string value) in headers)
        {
            if (!key.Equals(name, StringComparison.OrdinalIgnoreCase))
            {
                continue;
            }

            // Two dispositions are two parts that lack a boundary between them.
            found ??= value;
            if (found != value && name == HeaderNames.ContentDisposition)
            {
                throw MultipartPipeReader.Malformed($"A part has two {name} headers");
            }
        }

        return found;
    }

    private async Task<string> ReadTextAsync()
    {
        var text = new ArrayBufferWriter<byte>();
        while (true)
        {
            ReadResult read = await Body.ReadAsync();
            if (text.WrittenCount + read.Buffer.Length >= MaxTextBytes)
            {
                Body.AdvanceTo(read.Buffer.End);
                throw new ProblemException(Problems.MultipartMalformed(
                    $"The field \"{Query.Excerpt(Name)}\" is too long. If it is a file, send it with a file name, "
                    + $"{Problems.EnqueueExample}."));
            }

            text.Write(read.Buffer.ToArray());
            Body.AdvanceTo(read.Buffer.End);
            if (read.IsCompleted)
            {
                return Encoding.UTF8.GetString(text.WrittenSpan);
            }
        }
    }
}
