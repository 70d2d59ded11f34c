using JobNode.Storage;

namespace JobNode.Cli;

/// <summary>The files that a command line names, with all those below its directories.</summary>
internal sealed class InputFiles
{
    public const string StandardInput = "-";

    // Links are skipped because they may form loops.
    private static readonly EnumerationOptions SkipLinks = new()
    {
        AttributesToSkip = FileAttributes.ReparsePoint,
        IgnoreInaccessible = false,
    };

    /// <exception cref="CliException">A name does not exist, or there are no files at all.</exception>
    public InputFiles(IEnumerable<string> names)
    {
        foreach (string name in names)
        {
            if (Directory.Exists(name))
            {
                int first = Files.Count;
                AddDirectory(name);
                Files.Sort(first, Files.Count - first, StringComparer.Ordinal);
            }
            else
            {
                Files.Add(name == StandardInput || File.Exists(name) ? name : throw new CliException(
                    ExitCode.Usage, $"{name} does not exist{EncodingHint(name)}. Nothing was sent."));
            }
        }

        if (Files.Count + Errors.Count == 0)
        {
            throw new CliException(ExitCode.Usage, "there are no files to send.");
        }
    }

    /// <summary>In the order in which they were named, and sorted within a directory.</summary>
    public List<string> Files { get; } = [];

    /// <summary>What cannot be sent from a directory, and why.</summary>
    public List<string> Errors { get; } = [];

    /// <summary>Whether the content can be read only once, as from a pipe.</summary>
    public static bool IsStream(string file) => file == StandardInput || !UnixFile.Of(file).IsRegular;

    private static string EncodingHint(string name) =>
        name.Contains('\uFFFD', StringComparison.Ordinal) ? ", or its name is not UTF-8: rename it" : "";

    private void AddDirectory(string directory)
    {
        try
        {
            foreach (string path in Directory.EnumerateFileSystemEntries(directory, "*", SkipLinks))
            {
                if (Directory.Exists(path))
                {
                    AddDirectory(path);
                }
                else if (!File.Exists(path))
                {
                    Errors.Add($"{path} has gone{EncodingHint(path)}.");
                }
                else if (IsStream(path))
                {
                    Errors.Add($"{path} is a pipe, socket or device. To send what comes out of it, name it itself.");
                }
                else
                {
                    Files.Add(path);
                }
            }
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            Errors.Add($"{directory} cannot be read{EncodingHint(directory)}: {error.Message}");
        }
    }
}
