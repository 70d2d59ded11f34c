using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace JobNode.Security;

/// <summary>
/// The handshake in which two nodes prove that they know the same join token, without sending it. The caller sends a nonce and
/// its proof; the node that is called answers with its own. With TLS, both proofs cover the certificate of the node that is
/// called (as in RFC 5929, section 4), so a node without the token cannot pass the question on to one that has it.
/// </summary>
internal static class TokenProof
{
    /// <summary>Up to version 0.9, a cluster port answers 400 here, before it looks for a token.</summary>
    public const string Path = "/cluster-handshake";

    public const string NonceHeader = "Jobnode-Nonce";
    public const string Header = "Jobnode-Proof";

    /// <summary>Identifies a certificate; empty for none.</summary>
    public static string BindingOf(X509Certificate? certificate) =>
        certificate?.GetCertHashString(HashAlgorithmName.SHA256) ?? "";

    public static string OfClient(string token, string binding, string nonce) => Sign(token, $"caller {binding} {nonce}");

    public static string OfServer(string token, string binding, string nonce) => Sign(token, $"called {binding} {nonce}");

    public static bool Matches(string expected, string presented) =>
        CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(expected), Encoding.UTF8.GetBytes(presented));

    private static string Sign(string token, string text) =>
        Convert.ToHexString(HMACSHA256.HashData(Encoding.UTF8.GetBytes(token), Encoding.UTF8.GetBytes(text)));
}
