using System.Runtime.InteropServices;
using System.Text.RegularExpressions;
using JobNode.Harness;
using JobNode.Hashing.Diagnostics;

namespace JobNode.Bench.Peers;

/// <summary>Reads the versions of the programs that jobnode is compared with.</summary>
internal static partial class PeerVersions
{
    /// <summary>The version of the library that <c>jobnode bench hash</c> loads.</summary>
    public static string OfOpenSsl()
    {
        const int VersionString = 6;
        return NativeLibrary.TryLoad(OpenSsl.Library, out _)
            ? Marshal.PtrToStringUTF8(GetOpenSslVersion(VersionString))!
            : "unknown";
    }

    public static async Task<string> OfProgramAsync(string program) => Parse(await Subprocess.RunAsync(program, "--version"));

    public static Task<string> OfPythonAsync() => OfProgramAsync("/usr/bin/python3");

    public static Task<string> OfPythonPackageAsync(string name) =>
        Subprocess.RunAsync("/usr/bin/python3", "-c", $"from importlib.metadata import version; print(version('{name}'))");

    /// <summary>Returns the first dotted number in a text such as "nats-server: v2.10.27".</summary>
    public static string Parse(string text) => DottedNumber().Match(text) is { Success: true } match
        ? match.Value
        : throw new FormatException($"There is no version in \"{text}\".");

    [GeneratedRegex(@"\d+(?:\.\d+)+", RegexOptions.None, matchTimeoutMilliseconds: 10_000)]
    private static partial Regex DottedNumber();

    [LibraryImport(OpenSsl.Library, EntryPoint = "OpenSSL_version")]
    private static partial nint GetOpenSslVersion(int kind);
}
