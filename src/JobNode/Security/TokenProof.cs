using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace JobNode.Security;

/// <summary>
/// The handshake in which two nodes prove that they know the same join token without sending it. The client sends a nonce and an
/// HMAC; the server replies with its own HMAC. With TLS, both cover the server's certificate (channel binding, as in RFC 5929,
/// section 4), so a node without the token cannot relay the challenge to one that has it.
/// </summary>
internal static class TokenProof
{
    public const string Path = "/cluster-handshake";

    public const string NonceHeader = "Jobnode-Nonce";
    public const string Header = "Jobnode-Proof";

    /// <summary>Returns the channel binding: the certificate's SHA-256 hash, or empty without a certificate.</summary>
    public static string BindingOf(X509Certificate? certificate) =>
        certificate?.GetCertHashString(HashAlgorithmName.SHA256) ?? "";

    public static string OfClient(string token, string binding, string nonce) => Sign(token, $"caller {binding} {nonce}");

    public static string OfServer(string token, string binding, string nonce) => Sign(token, $"called {binding} {nonce}");

    public static bool Matches(string expected, string presented) =>
        CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(expected), Encoding.UTF8.GetBytes(presented));

    private static string Sign(string token, string text) =>
        Convert.ToHexString(HMACSHA256.HashData(Encoding.UTF8.GetBytes(token), Encoding.UTF8.GetBytes(text)));
}
