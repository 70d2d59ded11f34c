using System.Security.Cryptography;
using System.Text;

namespace JobNode.Chaos.Load;

/// <summary>Computes the expected results with .NET's SHA-512 and SHA-256, independently of jobnode's code.</summary>
internal static class Oracle
{
    /// <summary>Returns the data of a job: its text, padded with zeros.</summary>
    public static byte[] Body(SentJob job)
    {
        byte[] bytes = new byte[Math.Max(job.Text.Length, job.Length)];
        Encoding.ASCII.GetBytes(job.Text, bytes);
        return bytes;
    }

    /// <summary>Returns the first digest of a job's chain, in hex.</summary>
    public static string Digest(SentJob job) =>
        Convert.ToHexStringLower(job.IsSha256 ? SHA256.HashData(Body(job)) : SHA512.HashData(Body(job)));

    /// <summary>
    /// Sets the expected result of every job. Each chain is computed only once for all jobs with the same data and function,
    /// so a hundred long jobs take no more time than the longest.
    /// </summary>
    public static void Compute(IEnumerable<SentJob> jobs) => Parallel.ForEach(
        jobs.GroupBy(job => (job.Text, job.Length, job.IsSha256)),
        new ParallelOptions { MaxDegreeOfParallelism = 2 },
        group =>
        {
            using var hash = IncrementalHash.CreateHash(group.Key.IsSha256 ? HashAlgorithmName.SHA256 : HashAlgorithmName.SHA512);
            hash.AppendData(Body(group.First()));
            byte[] digest = hash.GetHashAndReset();
            ulong done = 1;
            foreach (SentJob job in group.OrderBy(job => job.Iterations))
            {
                for (; done < job.Iterations; done++)
                {
                    hash.AppendData(digest);
                    hash.GetHashAndReset(digest);
                }

                job.Expected = Convert.ToHexStringLower(digest);
            }
        });
}
