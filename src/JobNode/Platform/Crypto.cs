using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace JobNode.Platform;

/// <summary>The cryptography that differs between systems.</summary>
internal static class Crypto
{
    /// <summary>Returns secret random bytes, also without OpenSSL.</summary>
    public static byte[] GetRandomBytes(int count)
    {
        if (!OperatingSystem.IsLinux())
        {
            return RandomNumberGenerator.GetBytes(count);
        }

        using FileStream random = File.OpenRead("/dev/urandom");
        byte[] bytes = new byte[count];
        random.ReadExactly(bytes);
        return bytes;
    }

    /// <summary>Windows runs handshakes in another process, which cannot use a key that was loaded from PEM.</summary>
    public static X509Certificate2 PrepareForTls(X509Certificate2 certificate) => OperatingSystem.IsWindows()
        ? X509CertificateLoader.LoadPkcs12(certificate.Export(X509ContentType.Pkcs12), password: null)
        : certificate;
}
