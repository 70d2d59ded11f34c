using JobNode.Hashing.Chains;

namespace JobNode.Settings.Text;

/// <summary>
/// A kind of file that is read into memory, and its maximum size. People pass the wrong file, such as the archive instead of its
/// lock, and that may be larger than the machine's memory.
/// </summary>
/// <param name="Noun">What was expected, with its article.</param>
/// <param name="MaxBytes">The limit, in whole KiB or MiB. It is far above any real file of the kind.</param>
/// <param name="Advice">What to do instead, without a final period.</param>
internal sealed record FileLimit(string Noun, int MaxBytes, string Advice)
{
    public static FileLimit Secret { get; } = new(
        "a secret to lock",
        TimeLock.MaxSecretBytes,
        "Encrypt the file, and lock the key: age-keygen -o key.txt; age -e -i key.txt -o FILE.age FILE; "
        + "jobnode lock key.txt --for 30d -o lock.json");

    /// <summary>A lock takes under 200 bytes per chain, and has up to <see cref="TimeLock.MaxChains"/>.</summary>
    public static FileLimit Lock { get; } =
        new("a lock", 8 << 20, "Specify the file that 'jobnode lock' wrote, not the one that its secret encrypts");

    /// <summary>A check saves about 160 bytes for each piece that it has started, and GPUs may start all of a list.</summary>
    public static FileLimit Progress { get; } =
        new("a file of saved progress", 64 << 20, "Move it away to start from the beginning");

    public static FileLimit Proof { get; } =
        new("a proof", 16 << 20, "Specify the data that was sent as FILE, and then the text from 'jobnode proof ID'");

    public static FileLimit SavedProof { get; } =
        Proof with { Advice = "Restore it, or save it again with 'jobnode results' and --proofs" };

    public static FileLimit DigestList { get; } =
        new("a list of digests", 16 << 20, "Specify a text file with one hex digest per line, or verify a list in parts");

    /// <summary>The limit allows for about six million files.</summary>
    public static FileLimit Sums { get; } = new("a list of sums", 1 << 30, "Specify the list, or split it into parts");

    public static FileLimit Paths { get; } = new("a list of files", 1 << 30, "Specify a text file with one path per line");

    public static FileLimit Tokens { get; } = new("a token file", 16 << 20, "Specify a text file with one token per line");

    public static FileLimit Invitation { get; } = new("an invitation", 64 << 10, "Specify a text file with only that");

    public static FileLimit Certificates { get; } =
        new("a certificate or key file", 4 << 20, "Specify a file in PEM, DER or PKCS#12");

    public string Size => MaxBytes < 1 << 20 ? $"{MaxBytes >> 10} KiB" : $"{MaxBytes >> 20} MiB";
}

/// <summary>A file can be read, but is not of the kind that its <see cref="FileLimit"/> describes.</summary>
internal sealed class FileContentException(string path, string fault)
    : IOException($"{(path == "-" ? "standard input" : path)} {fault}")
{
    public static FileContentException TooLarge(string path, FileLimit limit) =>
        new(path, $"is too large: {limit.Noun} has at most {limit.Size}. {limit.Advice}");

    public static FileContentException NotText(string path, FileLimit limit, string reason) =>
        new(path, $"cannot be read as {limit.Noun}: {reason}");
}
