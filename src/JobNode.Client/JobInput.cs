using System.Security.Cryptography;

namespace JobNode.Client;

/// <summary>The data of one job, and its name. The data is hashed locally, so only its digest is sent.</summary>
public sealed class JobInput
{
    private readonly Func<HashAlgorithmName, CancellationToken, ValueTask<byte[]>> _hash;

    private JobInput(string? name, Func<HashAlgorithmName, CancellationToken, ValueTask<byte[]>> hash)
    {
        Name = name;
        _hash = hash;
    }

    internal string? Name { get; }

    /// <summary>Creates a job's input from bytes.</summary>
    /// <param name="data">The bytes.</param>
    /// <param name="name">A name for finding the job later.</param>
    public static JobInput FromBytes(ReadOnlyMemory<byte> data, string? name = null) =>
        new(name, (algorithm, _) => ValueTask.FromResult(CryptographicOperations.HashData(algorithm, data.Span)));

    /// <summary>Creates a job's input from a stream, which is read from its position to its end, and left open.</summary>
    /// <param name="data">The stream.</param>
    /// <param name="name">A name for finding the job later.</param>
    public static JobInput FromStream(Stream data, string? name = null)
    {
        ArgumentNullException.ThrowIfNull(data);
        return new(name, (algorithm, cancellation) => CryptographicOperations.HashDataAsync(algorithm, data, cancellation));
    }

    /// <summary>Creates a job's input from a file, which is opened when the job is enqueued.</summary>
    /// <param name="path">The file.</param>
    /// <param name="name">A name for finding the job later; by default, the file's name.</param>
    public static JobInput FromFile(string path, string? name = null)
    {
        ArgumentException.ThrowIfNullOrEmpty(path);
        return new(name ?? Path.GetFileName(path), (algorithm, cancellation) => HashFileAsync(path, algorithm, cancellation));
    }

    /// <summary>Computes the job's first iteration.</summary>
    internal ValueTask<byte[]> HashAsync(HashAlgorithmName algorithm, CancellationToken cancellation) =>
        _hash(algorithm, cancellation);

    private static async ValueTask<byte[]> HashFileAsync(string path, HashAlgorithmName algorithm, CancellationToken cancellation)
    {
        var file = new FileStream(
            path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete, bufferSize: 1 << 16);
        await using (file.ConfigureAwait(false))
        {
            return await CryptographicOperations.HashDataAsync(algorithm, file, cancellation).ConfigureAwait(false);
        }
    }
}
