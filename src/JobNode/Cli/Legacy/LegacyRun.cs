// Needed for runs of 'jobnode enqueue' that versions up to 0.13 began.
using System.CommandLine;
using System.Runtime.InteropServices;
using JobNode.Api;
using JobNode.Api.Legacy;
using JobNode.Cli.Files;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Client.Api;
using JobNode.Hashing;
using JobNode.Hashing.Messages;
using JobNode.Protocol;
using JobNode.Raft.Legacy;

namespace JobNode.Cli.Legacy;

/// <summary>Gives each file the part of its <see cref="ContentKeys"/> that the node cannot derive.</summary>
internal sealed class LegacyRun(ParseResult parsed, ApiClient api, JobOptions options, InputFiles inputs)
{
    /// <summary>Several files are probed, because one may have been edited.</summary>
    private const int MaxProbes = 3;

    /// <summary>The number of files with each digest. The key is only the start of the digest, to save memory.</summary>
    private readonly Dictionary<ulong, int> _copies = new(options.Function == HashFunction.Sha512 ? inputs.Files.Count : 0);
    private readonly Dictionary<int, string> _keys = [];
    private bool _hasProbed;

    /// <summary>Derives the keys of these files. Call it with every file once, in order, before the file is sent.</summary>
    public async Task AddAsync(List<HashedFile> files, CancellationToken cancellation)
    {
        if (options.Function == HashFunction.Sha512)
        {
            foreach (HashedFile file in files)
            {
                if (inputs.Files[file.Index].IsStream)
                {
                    continue;
                }

                string? suffix = CountCopy(file);
                if (suffix is not null)
                {
                    _keys[file.Index] = $"{file.Digest}{suffix}";
                }
            }
        }
        else if (options.Function == HashFunction.Sha256 && options is { IsAgain: false, Key: null } && !_hasProbed)
        {
            _hasProbed = true;
            await ResumeSha256Async(cancellation);
        }
    }

    /// <summary>Returns the line field "legacyKey", or null if it is not needed.</summary>
    public string? KeyOf(int index) => _keys.GetValueOrDefault(index);

    /// <summary>Counts a file as a copy of its content.</summary>
    /// <returns>The suffix of its key: null for the first copy, then -2, -3 and so on.</returns>
    private string? CountCopy(HashedFile file)
    {
        ref int copies = ref CollectionsMarshal.GetValueRefOrAddDefault(_copies, BitConverter.ToUInt64(file.Digest.Bytes), out _);
        copies++;
        return copies > 1 ? $"-{copies}" : null;
    }

    /// <summary>A SHA-256 run needs each file's SHA-512 too. That is computed only if a few files show such a run.</summary>
    private async Task ResumeSha256Async(CancellationToken cancellation)
    {
        bool exists = await parsed.RetryAsync(() => ExistsAsync(cancellation), cancellation);
        if (!exists)
        {
            return;
        }

        parsed.WriteNotice("continuing a run that jobnode 0.13 began, which takes one more pass over the files.");
        foreach (HashedFile file in await HashAsync([.. Enumerable.Range(0, inputs.Files.Count)], cancellation))
        {
            string? suffix = CountCopy(file);
            _keys[file.Index] = $"{file.Digest}{suffix}";
        }
    }

    private async Task<bool> ExistsAsync(CancellationToken cancellation)
    {
        // Nodes up to 0.16 cannot say whether the cluster has any such runs.
        if (await FindAsync(OldRuns.Path, cancellation) == "false")
        {
            return false;
        }

        int[] probes = await ChooseProbesAsync(cancellation);
        foreach (HashedFile file in await HashAsync(probes, cancellation))
        {
            CallerView caller = await api.GetAsync("/caller", ApiJson.Default.CallerView, cancellation);
            var job = new Job
            {
                ClientName = caller.Name,
                Batch = Batches.Normalize(options.Batch ?? ""),
                Hash = options.Function.Kind,
                Iterations = options.Iterations,
                Priority = (uint)options.Priority,
                HasProof = options.HasProof,
                LegacyKey = file.Digest.ToString(),
            };
            if (await FindAsync($"/jobs/key:{ContentKeys.Of(job)[0]}", cancellation) is not null)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Returns the indexes of the smallest files that are named like a job with the same settings.</summary>
    private async Task<int[]> ChooseProbesAsync(CancellationToken cancellation)
    {
        string path = new JobSelection { Batch = options.Batch }.AppendTo("/jobs?limit=1000");
        JobPage page = await api.GetAsync(path, ApiJson.Default.JobPage, cancellation, ownJobs: true);
        HashSet<string> names =
        [
            .. page.Jobs
                .Where(job => job.Hash == options.Function.Name && job.Iterations == options.Iterations)
                .Select(job => Path.GetFileName(job.Name ?? "")),
        ];
        if (names.Count == 0)
        {
            return [];
        }

        return
        [
            .. inputs.Files.Index()
                .Where(file => names.Contains(Path.GetFileName(file.Item.Name)))
                .OrderBy(file => file.Item.Size)
                .Take(MaxProbes)
                .Select(file => file.Index),
        ];
    }

    /// <returns>The response, or null for a 404.</returns>
    private async Task<string?> FindAsync(string path, CancellationToken cancellation)
    {
        try
        {
            return await api.SendAsync(HttpMethod.Get, path, cancellation);
        }
        catch (Client.JobNodeException failure) when (failure.Problem?.Status == StatusCodes.Status404NotFound)
        {
            return null;
        }
    }

    /// <summary>Returns the SHA-512 of the files that can be read, in order. The run itself reports the others.</summary>
    private async Task<IEnumerable<HashedFile>> HashAsync(int[] indexes, CancellationToken cancellation)
    {
        int[] files = Array.FindAll(indexes, index => !inputs.Files[index].IsStream);
        if (files.Length == 0)
        {
            return [];
        }

        var hasher = new FileHasher(HashFunction.Sha512, files.Length, i => inputs.Files[files[i]].Open());
        List<HashedFile> hashed = await hasher.Start(cancellation).ReadAllAsync(cancellation).ToListAsync(cancellation);
        return hashed
            .Where(file => file.Error is null)
            .Select(file => file with { Index = files[file.Index] })
            .OrderBy(file => file.Index);
    }
}
