using System.Text;
using JobNode.Api.Parsing;
using JobNode.Client.Api;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Platform;

namespace JobNode.Api;

/// <summary>
/// The random key of one of the <see cref="SecretBatches"/>. Whoever presents it may read and erase that batch's jobs, whatever
/// client they belong to. Nobody else sees their results.
/// </summary>
/// <param name="text">64 hex digits.</param>
internal sealed class SecretKey(string text)
{
    private const int Bytes = 32;
    private const int NameDigits = 32;
    private const string Prefix = $"{ApiHeaders.SecretKey}=";

    /// <summary>The value of the header <c>Prefer</c> that presents the key.</summary>
    public string Preference => Prefix + text;

    /// <summary>The name of its batch, which other clients may see.</summary>
    public string Batch { get; } = BatchOf(text);

    public UInt128 BatchKey { get; } = StoredKeys.OfBatch(BatchOf(text));

    /// <summary>A prefix for the idempotency keys of its jobs, which no other client can guess and take first.</summary>
    public string JobKeyPrefix => Derive("job", text);

    public static string CreateText() => Convert.ToHexStringLower(Crypto.GetRandomBytes(Bytes));

    /// <summary>Returns the key that a request presents, or null.</summary>
    /// <exception cref="ProblemException">The key is malformed.</exception>
    public static SecretKey? Of(HttpRequest request)
    {
        string[] preferences = request.Headers.GetCommaSeparatedValues(ApiHeaders.Prefer);
        if (Array.Find(preferences, each => each.StartsWith(Prefix, StringComparison.OrdinalIgnoreCase)) is not { } preference)
        {
            return null;
        }

        string digits = preference[Prefix.Length..];
        return digits.Length == 2 * Bytes && digits.All(char.IsAsciiHexDigitLower) ? new SecretKey(digits) : throw Missing();
    }

    /// <exception cref="ProblemException">The request has no valid key.</exception>
    public static SecretKey Require(HttpRequest request) => Of(request) ?? throw Missing();

    public bool Opens(JobTables tables, in JobRecord job) => job.IsSecret && tables.Labels.BatchOf(job.Id) == BatchKey;

    private static ProblemException Missing() => new(Problems.ParameterInvalid(
        $"Secret jobs need their key: send \"Prefer: {Prefix}\" and {2 * Bytes} random hex digits, in lower case."));

    private static string BatchOf(string key) => $"lock-{Derive("batch", key)}";

    private static string Derive(string use, string key) =>
        HashFunction.Sha512.Hash(Encoding.ASCII.GetBytes($"jobnode secret {use}\0{key}")).ToString()[..NameDigits];
}
