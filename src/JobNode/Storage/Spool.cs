using System.IO.Pipelines;
using JobNode.Runtime;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Storage;

/// <summary>Passes data from a fast writer to a slow reader through a temporary file, so that the writer never waits.</summary>
internal static class Spool
{
    private const int ChunkBytes = 1 << 16;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);

    /// <summary>Creates a file that is already deleted, so that not even a crash leaves it behind.</summary>
    /// <returns>The file, or null if the directory takes no new file.</returns>
    public static FileStream? TryCreate(string directory)
    {
        string path = Path.Combine(directory, $"spool-{Guid.NewGuid():N}");
        try
        {
            var file = new FileStream(path, FileMode.CreateNew, FileAccess.ReadWrite, FileShare.Delete, bufferSize: 0);
            File.Delete(path);
            return file;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>Runs the writer on its own thread, and copies the file to the destination as it grows.</summary>
    public static async Task CopyAsync(
        Action<Stream> write, FileStream file, PipeWriter destination, TimeProvider time, CancellationToken token)
    {
        SafeFileHandle handle = file.SafeFileHandle;
        Task writing = DedicatedThread.RunAsync(() => write(file));
        try
        {
            long offset = 0;
            while (!writing.IsCompleted || (writing.IsCompletedSuccessfully && offset < RandomAccess.GetLength(handle)))
            {
                int read = await RandomAccess.ReadAsync(handle, destination.GetMemory(ChunkBytes), offset, token);
                offset += read;
                destination.Advance(read);
                await destination.FlushAsync(token);
                if (read == 0)
                {
                    await Task.Delay(PollInterval, time, token);
                }
            }
        }
        finally
        {
            await writing;
        }
    }
}
