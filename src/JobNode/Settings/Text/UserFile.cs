using System.Text;
using JobNode.Platform;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Settings.Text;

/// <summary>Opens a file that a user names, for reading, even if another program has locked it.</summary>
internal static class UserFile
{
    /// <summary>The stream is unbuffered, so that it can be disposed while a read from a pipe is blocked.</summary>
    /// <param name="path">The file path, or "-" for standard input.</param>
    /// <exception cref="IOException">The file cannot be opened. The message names the remedy.</exception>
    public static FileStream OpenRead(string path) => new(Open(path), FileAccess.Read, bufferSize: 0);

    private static SafeFileHandle Open(string path)
    {
        if (path == "-")
        {
            return FileSystem.Current.Open(StandardStream.Input);
        }

        if (Directory.Exists(path))
        {
            throw new IOException($"{path} is a directory: specify a file in it");
        }

        try
        {
            return FileSystem.Current.OpenRead(Encoding.UTF8.GetBytes(path));
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new IOException(
                error switch
                {
                    FileNotFoundException => $"{path} does not exist: check the path",
                    UnauthorizedAccessException =>
                        $"the user {Environment.UserName} may not read {path}: change its owner or permissions",
                    _ => $"{path} cannot be read: {error.Message}",
                },
                error);
        }
    }
}
