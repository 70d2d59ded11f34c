using System.CommandLine;
using System.Text;
using JobNode.Cli.Output;
using JobNode.Hashing.Chains;
using JobNode.Platform;

namespace JobNode.Cli.Chains;

/// <summary>Hands a finished lock to the user, so that a failed write loses none of its work.</summary>
internal static class LockOutput
{
    /// <summary>Deletes the progress only once the lock is safe.</summary>
    public static void Deliver(ParseResult parsed, TimeLock created, OutputFile? output, ProgressFile? progressFile)
    {
        if (output is null)
        {
            Print(parsed, created, progressFile);
        }
        else
        {
            Write(output, created, progressFile!);
        }

        progressFile?.DeleteDurably();
    }

    private static void Print(ParseResult parsed, TimeLock created, ProgressFile? progressFile)
    {
        string json = created.ToJson();
        try
        {
            parsed.WriteDurably(Encoding.ASCII.GetBytes(json + "\n"));
        }
        catch (IOException error)
        {
            // The lock may have taken days to compute, so fall back to stderr.
            parsed.Error.WriteLine(json);
            string advice = progressFile is null ? "" : $" Once you have saved it, delete {progressFile.FilePath}.";
            throw new IOException(
                $"the lock could not be written, so it is printed here: {error.Message.TrimEnd('.')}.{advice}", error);
        }
    }

    private static void Write(OutputFile output, TimeLock created, ProgressFile progressFile)
    {
        try
        {
            output.Write(Encoding.ASCII.GetBytes(created.ToJson() + "\n"));
        }
        catch (CliException error)
        {
            throw new CliException($"{error.Message} To keep the work that is done, repeat the command with "
                + Shell.Flag("--progress-file", progressFile.FilePath));
        }
    }
}
