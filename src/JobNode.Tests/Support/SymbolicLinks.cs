using System.Text;
using JobNode.Platform;

namespace JobNode.Tests.Support;

internal static class SymbolicLinks
{
    /// <summary>
    /// Returns an existing path without links, for a test in which the cluster compares a typed path with the real one. A Mac's
    /// temporary directory is behind a link.
    /// </summary>
    public static string Resolve(string path) =>
        Encoding.UTF8.GetString(FileSystem.Current.Resolve(Encoding.UTF8.GetBytes(path))!);
}
