using JobNode.Jobs;

namespace JobNode.Hashing.Chains;

/// <summary>Ties a lock's progress to its secret: a salted hash of that secret, in two lines before the saved state.</summary>
/// <remarks>
/// Whatever tells the right secret from a wrong one also tests guesses. With the lock, the progress reveals the secret anyway.
/// But it may leak without the lock, so the hash is stretched as a password's is.
/// </remarks>
internal sealed record SecretTie(Digest512 Salt, Digest512 Hash)
{
    private const string Header = "jobnode-lock-tie 1";
    private const int Iterations = 250_000;

    /// <param name="secret">The plaintext.</param>
    /// <param name="salt">Random, and new for each progress.</param>
    public static SecretTie Create(ReadOnlySpan<byte> secret, Digest512 salt)
    {
        Digest512 hash = HashFunction.Sha512.Hash([.. salt.Bytes, .. secret]);
        for (int done = 1; done < Iterations; done++)
        {
            hash = HashFunction.Sha512.Hash(hash.Bytes);
        }

        return new(salt, hash);
    }

    /// <summary>Returns null unless the progress begins with an intact tie.</summary>
    public static SecretTie? Find(string progress) =>
        progress.Split('\n', 3) is [var line, var checksum, _]
        && ChecksummedText.Read($"{line}\n{checksum}", Header) is [[_, _, var salt, var hash]]
            ? new(Digest512.From(Convert.FromHexString(salt)), Digest512.From(Convert.FromHexString(hash)))
            : null;

    public bool Matches(ReadOnlySpan<byte> secret) => Create(secret, Salt) == this;

    public override string ToString() => ChecksummedText.Write([$"{Header} {Salt} {Hash}"]);
}
