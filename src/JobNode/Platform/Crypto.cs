using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace JobNode.Platform;

/// <summary>.NET's cryptography is part of Windows and macOS. On Linux it is OpenSSL, which may not be installed.</summary>
internal static class Crypto
{
    /// <summary>Checks for OpenSSL up front, because .NET aborts the process if it is missing on first use.</summary>
    /// <exception cref="IOException">OpenSSL is missing. The message names the package to install.</exception>
    public static void RequireTls()
    {
        if (OperatingSystem.IsLinux()
            && !NativeLibrary.TryLoad("libssl.so.3", out _) && !NativeLibrary.TryLoad("libssl.so.1.1", out _))
        {
            throw new IOException(
                "TLS needs OpenSSL (libssl.so.3), which is not installed; install it with: "
                + "apt-get install libssl3 (Debian, Ubuntu), dnf install openssl-libs (Fedora, Amazon Linux), "
                + "apk add libssl3 (Alpine)");
        }
    }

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
