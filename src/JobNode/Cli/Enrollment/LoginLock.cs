using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Client.Http;
using JobNode.Platform;
using JobNode.Storage;

namespace JobNode.Cli.Enrollment;

/// <summary>Lets one command at a time change a user's login. Scripts that start together may each log in.</summary>
internal static class LoginLock
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    /// <returns>Null if the place cannot be written. A login there may still work, and an attempt to save says why not.</returns>
    public static async Task<IDisposable?> TakeAsync(ParseResult parsed, SavedLogin login, CancellationToken cancellation)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                DurableFile.CreateDirectory(Path.GetDirectoryName(login.Root)!);
                return File.OpenHandle(
                    $"{login.Root}.lock", FileMode.OpenOrCreate, FileAccess.Write, FileShare.None, FileOptions.DeleteOnClose);
            }
            catch (IOException error) when (FileSystem.Current.IsLocked(error))
            {
                if (attempt == 1)
                {
                    parsed.WriteNotice("waiting for another login or logout to finish.");
                }
            }
            catch (Exception error) when (error is IOException or UnauthorizedAccessException)
            {
                return null;
            }

            await Task.Delay(RetryDelay, parsed.Time, cancellation);
        }
    }
}
