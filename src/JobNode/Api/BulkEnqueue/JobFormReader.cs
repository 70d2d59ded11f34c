using System.Numerics;
using JobNode.Api.Limiting;
using JobNode.Api.Parsing;
using JobNode.Hashing.Messages;
using JobNode.Settings;

namespace JobNode.Api.BulkEnqueue;

/// <summary>Reads a multipart form with a job per file. Its other parts are settings for all of them.</summary>
internal sealed class JobFormReader(
    HttpContext http, JobFields fields, MessageLanes lanes, RequestMemory memory, NodeOptions options)
{
    /// <summary>How many files of a form to hold back before enqueuing, because settings may follow the files.</summary>
    private const int MaxBufferedFiles = 4096;

    private readonly List<(Task<UploadDigest> Digest, string Name)> _files = [];
    private int _jobCount;

    public async IAsyncEnumerable<NewJob[]> ReadChunksAsync()
    {
        // An invalid query is refused before the body is read.
        if (fields.Iterations is not null)
        {
            fields.ToJob(options.MaxIterations);
        }

        var hashes = new FormFileHasher(lanes, memory.Allowance, options.MaxBodyBytes);
        MultipartPipeReader form = http.Request.OpenForm(options);
        bool hasMore = true;
        while (hasMore)
        {
            _files.Clear();
            memory.Settle(0);
            hasMore = await BufferFilesAsync(form, hashes);
            foreach ((Task<UploadDigest> Digest, string Name)[] chunk in _files.Chunk(BulkEnqueueEndpoint.MaxChunkJobs))
            {
                UploadDigest[] digests = await Task.WhenAll(chunk.Select(file => file.Digest));
                yield return [.. chunk.Zip(digests, (file, digest) => NextJob(file.Name, digest))];
            }
        }

        if (_jobCount == 0)
        {
            throw new ProblemException(Problems.BodyFieldMissing(
                "The form has no files. Example: curl \"http://HOST:5000/jobs?iterations=3\" -F a=@file1 -F b=@file2."));
        }
    }

    /// <returns>Whether the form may have more parts.</returns>
    private async Task<bool> BufferFilesAsync(MultipartPipeReader form, FormFileHasher hashes)
    {
        while (_files.Count < MaxBufferedFiles && await FormPart.ReadNextAsync(form) is { } part)
        {
            // Once a job is enqueued, no setting can follow.
            bool maySettingsFollow = _jobCount == 0;
            if (await part.TryReadSettingAsync(maySettingsFollow ? fields : null))
            {
                continue;
            }

            await MistakenBodies.CheckPartAsync(part, http, options);

            // The reservation doubles, so that a slow form waits only a few times.
            long places = BitOperations.RoundUpToPowerOf2((uint)_files.Count + 1);
            await memory.ReserveAsync(places * RequestMemory.BytesPerItem);
            UploadHasher hasher = maySettingsFollow
                ? UploadHasher.ForForm(fields, http.Request)
                : new UploadHasher(Query.ParseHash(fields.Hash));
            (long length, Task<UploadDigest> digest) = await hashes.ReadAsync(part.Body, hasher);
            if (length > 0 || !part.MayBePlaceholder)
            {
                _files.Add((digest, Names.SanitizeFileName(part.FileName ?? "")));
            }
        }

        return _files.Count == MaxBufferedFiles;
    }

    private NewJob NextJob(string fileName, UploadDigest digest)
    {
        _jobCount++;
        return fields.ToUpload(fields.ToJob(options.MaxIterations, part: _jobCount), digest, fileName);
    }
}
