using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Platform;

namespace JobNode.Cli;

/// <summary>Makes commands take turns. A file that a killed command has left behind holds nobody up.</summary>
internal static class LockFile
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    /// <summary>Waits for the lock, and prints the notice once if another command has it.</summary>
    /// <exception cref="IOException">The file cannot be created.</exception>
    /// <exception cref="UnauthorizedAccessException">The same.</exception>
    public static async Task<IDisposable> TakeAsync(
        ParseResult parsed, string path, string notice, CancellationToken cancellation)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                return File.OpenHandle(path, FileMode.OpenOrCreate, FileAccess.Write, FileShare.None, FileOptions.DeleteOnClose);
            }
            catch (IOException error) when (FileSystem.Current.IsLocked(error))
            {
                if (attempt == 1)
                {
                    parsed.WriteNotice(notice);
                }
            }

            await Task.Delay(RetryDelay, parsed.Time, cancellation);
        }
    }
}
