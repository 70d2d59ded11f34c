using System.Formats.Tar;
using System.IO.Compression;
using JobNode.Tests.Support;

namespace JobNode.Tests.Storage.Legacy;

/// <summary>The data that earlier versions wrote, which is kept in <c>Formats</c>.</summary>
internal static class FormatSamples
{
    /// <summary>Returns the absolute path of a sample.</summary>
    public static string PathOf(string name) => Repository.PathOf($"src/JobNode.Tests/Storage/Legacy/Formats/{name}");

    /// <summary>Extracts the data directory of a version.</summary>
    public static void Unpack(string version, string directory)
    {
        using var compressed = new GZipStream(File.OpenRead(PathOf($"{version}.tgz")), CompressionMode.Decompress);
        Directory.CreateDirectory(directory);
        TarFile.ExtractToDirectory(compressed, directory, overwriteFiles: false);
    }
}
