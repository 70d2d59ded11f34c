using System.CommandLine;
using System.Text;
using JobNode.Platform;
using JobNode.Settings.Text;
using JobNode.Storage;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Cli.Output;

/// <summary>Prints a lock, a secret or a proof, which the shell has usually redirected to a file.</summary>
internal static class RedirectedOutput
{
    private const int MaxNoticeBytes = 200;

    /// <summary>Whether standard output is a regular file.</summary>
    public static bool PrintsToFile(this ParseResult parsed) =>
        parsed.Out == Console.Out && FileSystem.Current.Stat(StandardStream.Output).Type == FileType.Regular;

    /// <summary>Whether standard error is a regular file.</summary>
    public static bool PrintsErrorsToFile(this ParseResult parsed) =>
        parsed.Error == Console.Error && FileSystem.Current.Stat(StandardStream.Error).Type == FileType.Regular;

    /// <summary>Writes to the file of <c>--output</c>, or to standard output if that is null.</summary>
    /// <returns>Whether the bytes are now synced in a regular file. A file that has been deleted does not count.</returns>
    public static bool WriteResult(this ParseResult parsed, OutputFile? destination, byte[] bytes)
    {
        if (destination is not null)
        {
            destination.Write(bytes);
            return true;
        }

        if (!parsed.PrintsToFile())
        {
            parsed.WriteOrThrow(bytes);
            return false;
        }

        FileSystem files = FileSystem.Current;
        FileStatus output = files.Stat(StandardStream.Output);
        string? path = files.Resolve(StandardStream.Output) is { } resolved ? Encoding.UTF8.GetString(resolved) : null;
        if (path is not null && output.Size is > 0 and <= MaxNoticeBytes
            && output.IsSameRegularFile(files.Stat(StandardStream.Error)))
        {
            RemoveNohupNotice(path);
        }

        parsed.WriteOrThrow(bytes);
        using SafeFileHandle file = files.Open(StandardStream.Output);
        return DurableFile.Persist(file, path) && path is not null;
    }

    /// <summary>Writes to standard error, whose usual writer hides failures.</summary>
    public static bool TryWriteError(this ParseResult parsed, byte[] bytes)
    {
        try
        {
            if (parsed.Error != Console.Error)
            {
                parsed.Error.Write(Encoding.UTF8.GetString(bytes));
            }
            else
            {
                StandardOutput.Open(StandardStream.Error).Write(bytes);
            }

            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <summary>
    /// With <c>2&gt;&amp;1</c>, nohup writes "nohup: ignoring input" to the file, in the user's language, and that would become
    /// part of a secret. The file is emptied only if it holds nothing else.
    /// </summary>
    private static void RemoveNohupNotice(string path)
    {
        try
        {
            ReadOnlySpan<byte> content = TextFile.ReadBytes(path, FileLimit.Secret);
            ReadOnlySpan<byte> program = content[..Math.Max(0, content.IndexOf(": "u8))];
            bool isFromNohup = program.SequenceEqual("nohup"u8) || program.EndsWith("/nohup"u8);
            if (isFromNohup && content.IndexOf((byte)'\n') == content.Length - 1)
            {
                using var stream = new FileStream(FileSystem.Current.Open(StandardStream.Output), FileAccess.Write);
                stream.SetLength(0);

                // A FileStream keeps its own position, and moves the descriptor's only when it hands that out.
                _ = stream.SafeFileHandle;
            }
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The file may belong to another user, as under sudo. The result must still be written.
        }
    }
}
