using JobNode.Storage;

namespace JobNode.Cli;

/// <summary>The files that a command line names, with all those below its directories.</summary>
internal sealed class NamedFiles
{
    public const string StandardInput = "-";

    // Links are skipped because they may form loops.
    private static readonly EnumerationOptions NoLinks = new()
    {
        AttributesToSkip = FileAttributes.ReparsePoint,
        IgnoreInaccessible = false,
    };

    /// <exception cref="CliFailure">A name does not exist, or there are no files at all.</exception>
    public NamedFiles(IEnumerable<string> names)
    {
        foreach (string name in names)
        {
            if (Directory.Exists(name))
            {
                int first = Files.Count;
                AddFolder(name);
                Files.Sort(first, Files.Count - first, StringComparer.Ordinal);
            }
            else
            {
                Files.Add(name == StandardInput || File.Exists(name) ? name : throw new CliFailure(
                    ExitCode.Usage, $"{name} does not exist{WhyMissing(name)}. Nothing was sent."));
            }
        }

        if (Files.Count + Problems.Count == 0)
        {
            throw new CliFailure(ExitCode.Usage, "there are no files to send.");
        }
    }

    /// <summary>In the order in which they were named, and sorted within a directory.</summary>
    public List<string> Files { get; } = [];

    /// <summary>What cannot be sent from a directory, and why.</summary>
    public List<string> Problems { get; } = [];

    /// <summary>Whether the content can be read only once, as from a pipe.</summary>
    public static bool IsStream(string file) => file == StandardInput || !UnixFile.Of(file).IsRegular;

    private static string WhyMissing(string name) =>
        name.Contains('\uFFFD', StringComparison.Ordinal) ? ", or its name is not UTF-8: rename it" : "";

    private void AddFolder(string folder)
    {
        try
        {
            foreach (string path in Directory.EnumerateFileSystemEntries(folder, "*", NoLinks))
            {
                if (Directory.Exists(path))
                {
                    AddFolder(path);
                }
                else if (!File.Exists(path))
                {
                    Problems.Add($"{path} has gone{WhyMissing(path)}.");
                }
                else if (IsStream(path))
                {
                    Problems.Add($"{path} is a pipe, socket or device. To send what comes out of it, name it itself.");
                }
                else
                {
                    Files.Add(path);
                }
            }
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            Problems.Add($"{folder} cannot be read{WhyMissing(folder)}: {error.Message}");
        }
    }
}
