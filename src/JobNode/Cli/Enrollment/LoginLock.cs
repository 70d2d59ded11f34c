using System.CommandLine;
using JobNode.Client.Http;
using JobNode.Storage;

namespace JobNode.Cli.Enrollment;

/// <summary>Lets one command at a time change a user's login. Scripts that start together may each log in.</summary>
internal static class LoginLock
{
    /// <returns>Null if the place cannot be written. A login there may still work, and an attempt to save says why not.</returns>
    public static async Task<IDisposable?> TakeAsync(ParseResult parsed, SavedLogin login, CancellationToken cancellation)
    {
        try
        {
            DurableFile.CreateDirectory(Path.GetDirectoryName(login.Root)!);
            return await LockFile.TakeAsync(
                parsed, $"{login.Root}.lock", "waiting for another login or logout to finish.", cancellation);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }
}
