// Needed for clusters with a node of version 0.13 or older, which accept no digests.
using System.Collections.Concurrent;
using System.CommandLine;
using System.IO.Pipelines;
using System.Net.Http.Headers;
using System.Text;
using JobNode.Api;
using JobNode.Api.Endpoints;
using JobNode.Api.Parsing;
using JobNode.Cli.Files;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Hashing.Messages;
using JobNode.Platform;
using JobNode.Protocol;
using JobNode.Raft.Legacy;
using JobNode.Settings;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Cli.Legacy;

/// <summary>
/// Submits digests until a node refuses them, and from then on uploads the files. It uses the keys that a current node derives,
/// so a run can continue after the upgrade.
/// </summary>
internal sealed class FileUploader(
    ParseResult parsed,
    ApiClient client,
    JobOptions options,
    InputFiles inputs,
    LegacyRun legacy,
    EnqueuedJob?[] jobs,
    Func<List<HashedFile>, CancellationToken, Task> submitDigests) : IDisposable
{
    private const int MaxUploads = 8;

    /// <summary>Temporary copies of the streams, by index. Nodes disconnect an idle upload, and a retry reads again.</summary>
    private readonly ConcurrentDictionary<int, FileStream> _copies = new();

    private volatile bool _uploads;

    /// <summary>A stream can be read only once, so this finds out before the hashing whether one must be uploaded.</summary>
    public async Task ProbeAsync(Task connecting, CancellationToken cancellation)
    {
        if (inputs.Files.Exists(file => file.IsStream))
        {
            await connecting;
            await SubmitAsync([], cancellation);
        }
    }

    /// <summary>Opens a file to be hashed. A stream that will be uploaded is first read to its end.</summary>
    public SafeFileHandle Open(int index)
    {
        if (!_uploads)
        {
            return inputs.Files[index].Open();
        }

        if (inputs.Files[index].IsStream)
        {
            using var stream = new FileStream(inputs.Files[index].Open(), FileAccess.Read);
            var copy = new FileStream(
                Path.GetTempFileName(), FileMode.Open, FileAccess.Write, FileShare.ReadWrite, 0, FileOptions.DeleteOnClose);
            stream.CopyTo(_copies[index] = copy);
        }

        return Reopen(index);
    }

    public async Task SubmitAsync(List<HashedFile> files, CancellationToken cancellation)
    {
        try
        {
            if (!_uploads)
            {
                await submitDigests(files, cancellation);
                return;
            }
        }
        catch (CliException failure) when (failure.NeedsUpgrade)
        {
            parsed.WriteNotice("a node of the cluster is older than 0.14, so the files are uploaded instead of their digests"
                + (options.Batch is null ? "." : ", and the batch may look completed before all of them have arrived."));
            _uploads = true;
        }

        await UploadAsync(files.FindAll(file => jobs[file.Index] is null), cancellation);
    }

    public void Dispose() => _copies.Values.ToList().ForEach(copy => copy.Dispose());

    private Task UploadAsync(List<HashedFile> files, CancellationToken cancellation) => Parallel.ForEachAsync(
        files,
        new ParallelOptions { MaxDegreeOfParallelism = MaxUploads, CancellationToken = cancellation },
        async (file, token) =>
        {
            try
            {
                jobs[file.Index] = await parsed.RetryAsync(() => SendAsync(file, token), token);
            }
            catch (Exception error) when (error is IOException or UnauthorizedAccessException
                or CliException { Problem.Status: 413 or 422 })
            {
                lock (inputs)
                {
                    inputs.Errors.Add($"{inputs.Files[file.Index].Name} was not sent: {error.Message.TrimEnd('.')}.");
                }
            }
        });

    private SafeFileHandle Reopen(int index) => !inputs.Files[index].IsStream ? inputs.Files[index].Open()
        : _copies.TryGetValue(index, out FileStream? copy) ? FileSystem.Current.OpenRead(Encoding.UTF8.GetBytes(copy.Name))
        : throw new IOException("it cannot be read a second time");

    private async Task<EnqueuedJob> SendAsync(HashedFile hashed, CancellationToken cancellation)
    {
        InputFile file = inputs.Files[hashed.Index];
        string? key = options.KeyOf(file, hashed.Index);
        if (key is null)
        {
            Job job = await legacy.DescribeAsync(hashed, cancellation);
            foreach (string candidate in (string[])[.. ContentKeys.Of(job), FileKey.Of(job)])
            {
                JobView? found;
                for (key = candidate; (found = await legacy.FindAsync(key, cancellation)) is { State: "cancelled" };)
                {
                    key = ContentKeys.Successor(key, found.Id);
                }

                // Under its own key, the file is uploaded again: the node then refuses it if it has changed since it was hashed.
                if (found is not null && candidate != FileKey.Of(job)
                    && ContentKeys.BelongsTo(job, found.Client, found.Batch ?? "", found.Name ?? ""))
                {
                    return new EnqueuedJob(found.Id, Replayed: true);
                }
            }
        }

        // Without a length, since the file may grow, and those in /proc report none.
        await using Stream body = PipeReader.Create(new FileStream(Reopen(hashed.Index), FileAccess.Read)).AsStream();
        string name = file.IsStream ? "" : Uri.EscapeDataString(StoredName.Shorten(file.Name));
        var content = new StreamContent(body, 256 << 10);
        content.Headers.ContentType = new MediaTypeHeaderValue("application/octet-stream");
        return await client.TransferAsync(
            HttpMethod.Put,
            $"/enqueue?{options.Query}&name={name}",
            async (response, token) => new EnqueuedJob(
                ApiClient.Deserialize(await response.Content.ReadAsStringAsync(token), ApiJson.Default.EnqueuedJob).Id,
                response.Headers.Contains(JobEndpoints.ReplayedHeader)),
            cancellation,
            content,
            key);
    }
}
