using JobNode.Storage;

namespace JobNode.Cli;

/// <summary>The files given on the command line, with directories expanded recursively.</summary>
internal sealed class InputFiles
{
    public const string StandardInput = "-";

    // Symlinks are skipped because they can form cycles.
    private static readonly EnumerationOptions SkipLinks = new()
    {
        AttributesToSkip = FileAttributes.ReparsePoint,
        IgnoreInaccessible = false,
    };

    /// <exception cref="CliException">A path does not exist, or no files were found.</exception>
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

    /// <summary>In argument order; sorted within each directory.</summary>
    public List<string> Files { get; } = [];

    /// <summary>One message for each entry that could not be sent.</summary>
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
                    Errors.Add($"{path} no longer exists{EncodingHint(path)}.");
                }
                else if (IsStream(path))
                {
                    Errors.Add($"{path} is a pipe, socket or device. To read from it, pass it as an argument.");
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
