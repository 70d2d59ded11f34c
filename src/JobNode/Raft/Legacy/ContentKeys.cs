// Needed for runs of 'jobnode enqueue' that versions up to 0.13 began.
using System.Text;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Protocol;
using JobNode.Settings.Text;

namespace JobNode.Raft.Legacy;

/// <summary>
/// The CLI used to key a file by its SHA-512 whatever the job's function, followed by "-N" for the Nth file with that content.
/// The line field "legacyKey" gives this, unless it equals the digest. A file continues the job under such a key if that job has
/// the file's name.
/// </summary>
internal static class ContentKeys
{
    /// <summary>Runs on the leader before a command is logged, and gives a file the key of its earlier job, if any.</summary>
    public static void Resolve(JobTables tables, Command command)
    {
        if (command.EnqueueFile is { Path.Length: > 0 } file)
        {
            if (MayExist(tables, file) && FindKey(tables, file) is { } key)
            {
                file.Key = key.ToBytes();
            }
        }
        else if (command.EnqueueFiles is { Paths.Count: > 0 } files && MayExist(tables, files.Settings))
        {
            files.Rows = JobRow.ToBytes([.. Enumerable.Range(0, files.Count).Select(i => Resolve(tables, files, i))]);
        }
    }

    /// <summary>Returns the key of 0.12 and 0.13, then that of earlier versions, which left out the client and batch.</summary>
    public static string[] Of(Job file)
    {
        var function = HashFunction.Of(file.Hash);
        string settings = $"cli-{file.Iterations}-{file.Priority}{(file.HasProof ? "-proof" : "")}";
        string content = file.LegacyKey.Length > 0 ? file.LegacyKey : Convert.ToHexStringLower(file.Digest.Span);
        string scope = $"{(ulong)TextKey.Of($"{file.ClientName}\0{file.Batch}"):x16}";
        if (function == HashFunction.Sha512)
        {
            return [$"{settings}-{scope}-{content}", $"{settings}-{content}"];
        }

        return file.LegacyKey.Length > 0 ? [$"{settings}-{function.Name}-{scope}-{content}"] : [];
    }

    /// <summary>The key under which a file was sent again after its job had been cancelled.</summary>
    private static string Successor(string key, string cancelledId) => $"{key[..Math.Min(key.Length, 200)]}-{cancelledId}";

    /// <summary>Whether a job with a file's content key is that file's, and not that of a copy or another batch.</summary>
    /// <remarks>The job's name is the path as it was typed, or only its last segment if it was long.</remarks>
    private static bool BelongsTo(Job file, string? client, string batch, string name)
    {
        if (client != file.ClientName || batch != file.Batch)
        {
            return false;
        }

        string[] typed = [.. name.Split('/').Where(segment => segment is not ("" or "." or ".."))];
        if (typed.Length == 0)
        {
            return false;
        }

        return name == AsStored(file.Name) || AsStored(file.Path).Split('/').AsSpan().EndsWith(typed);

        static string AsStored(string path) =>
            string.Concat(Encoding.UTF8.GetString(StoredName.Unescape(path)).Select(c => char.IsControl(c) ? ' ' : c));
    }

    private static JobRow Resolve(JobTables tables, FileJobs files, int index)
    {
        bool hasPath = files.Paths[index].Length > 0;
        if (hasPath && FindKey(tables, files.ToJob(index)) is { } key)
        {
            return files.RowAt(index) with { Key = key };
        }

        return files.RowAt(index);
    }

    /// <summary>Whether the file may have a job under a content key. This check is much cheaper than the search.</summary>
    private static bool MayExist(JobTables tables, Job file)
    {
        if (tables.Clients.Find(file) is not { } account)
        {
            return false;
        }

        if (file.BatchKey.IsEmpty)
        {
            return true;
        }

        return tables.Batches.Find(file.BatchKey.ToUInt128())?.Parts.GetValueOrDefault(account.Number) is { Source: 0 };
    }

    private static UInt128? FindKey(JobTables tables, Job file)
    {
        bool hasCurrentKey = tables.Jobs.Keys.Find(file.Key.ToUInt128()) >= 0;
        if (hasCurrentKey)
        {
            return null;
        }

        foreach (string text in Of(file))
        {
            if (FindLatestKey(tables, file, text) is { } key)
            {
                return key;
            }
        }

        return null;
    }

    /// <summary>Follows a content key through its successors, and returns the last whose job belongs to the file.</summary>
    private static UInt128? FindLatestKey(JobTables tables, Job file, string text)
    {
        UInt128? found = null;
        while (true)
        {
            UInt128 key = TextKey.Of($"enqueue\0{text}");
            if (tables.Jobs.FindByKey(key) is not { } job)
            {
                return found;
            }

            JobLabel label = tables.Labels.Of(job.Id);
            if (BelongsTo(file, tables.Clients.NameOf(job.ClientNumber), label.Batch, label.Name))
            {
                found = key;
            }

            if (job.State != JobState.Cancelled)
            {
                return found;
            }

            text = Successor(text, new JobId(job.Id).ToString());
        }
    }
}
