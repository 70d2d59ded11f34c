using System.Runtime.InteropServices;
using JobNode.Hashing;
using JobNode.Platform;
using JobNode.Settings;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Cli.Files;

/// <param name="Path">As the user spelled it.</param>
/// <param name="Identity">The absolute path, escaped, however it was spelled. Null for a stream, which is read only once.</param>
internal sealed record InputFile(byte[] Path, string? Identity)
{
    /// <summary>The path, escaped but not shortened.</summary>
    public string Name { get; } = StoredName.Escape(Path);

    public bool IsStream => Identity is null;

    /// <summary>Takes a system call, and may be wrong for files in /proc.</summary>
    public long Size => FileSystem.Current.Stat(Path).Size;

    public SafeFileHandle Open() =>
        Name == InputFiles.StandardInput ? FileSystem.Current.Open(StandardStream.Input) : FileSystem.Current.OpenRead(Path);
}

/// <summary>The files given on the command line, with directories expanded recursively.</summary>
internal sealed class InputFiles
{
    public const string StandardInput = "-";

    /// <summary>The files that this command writes to. Their sums would be wrong as soon as they were printed.</summary>
    private readonly string?[] _outputs = [IdentityOf(StandardStream.Output), IdentityOf(StandardStream.Error)];

    /// <exception cref="CliException">A path does not exist, or no files were found.</exception>
    public InputFiles(string[] arguments)
    {
        List<string> sources = [];
        foreach (byte[] path in ToPaths(arguments))
        {
            FileType type = FileSystem.Current.Stat(path).Type;
            string name = StoredName.Escape(path);
            string? identity = name == StandardInput ? null : type switch
            {
                FileType.Unknown when name.Length == 0 =>
                    throw new CliException(ExitCode.Usage, "the FILE argument is empty. Specify a path. Nothing was sent."),
                FileType.Unknown => throw new CliException(ExitCode.Usage, $"{name} does not exist. Nothing was sent."),
                FileType.Directory => IdentityOf(path) ?? name,
                FileType.Regular => IdentityOfFile(path),
                _ => null,
            };
            sources.Add(identity ?? name);
            int first = Files.Count;
            if (type == FileType.Directory && identity is not null)
            {
                AddDirectory(path, identity);
                CollectionsMarshal.AsSpan(Files)[first..].Sort((a, b) => a.Path.AsSpan().SequenceCompareTo(b.Path));
            }
            else
            {
                Add(new InputFile(path, identity));
            }
        }

        Source = Describe(sources);
        if (Files.Count + Errors.Count + Special.Count == 0)
        {
            throw new CliException(ExitCode.Usage, string.Join(' ', Skipped.Take(1).Prepend("there are no files to send.")));
        }
    }

    /// <summary>In argument order; sorted within each directory.</summary>
    public List<InputFile> Files { get; } = [];

    /// <summary>Names the arguments, however they are spelled.</summary>
    public string Source { get; }

    /// <summary>A message for each file or directory that should have been sent, and was not.</summary>
    public List<string> Errors { get; } = [];

    /// <summary>A message for each pipe, socket or device in a directory.</summary>
    public List<string> Special { get; } = [];

    /// <summary>A message for each entry that was left out on purpose.</summary>
    public List<string> Skipped { get; } = [];

    /// <summary>Returns the escaped absolute path without symbolic links, or null if the path leads to no file.</summary>
    public static string? IdentityOf(byte[] path) =>
        FileSystem.Current.Resolve(path) is { } real ? StoredName.Escape(real) : null;

    /// <summary>The same for the file that a standard stream is redirected to.</summary>
    public static string? IdentityOf(StandardStream stream) =>
        FileSystem.Current.Resolve(stream) is { } real ? StoredName.Escape(real) : null;

    /// <summary>A link that is given as an argument keeps its own name, since its sum is printed under that.</summary>
    private static string IdentityOfFile(byte[] path)
    {
        int name = Array.LastIndexOf(path, (byte)'/') + 1;
        string? identity = FileSystem.Current.Stat(path, followsLinks: false).Type != FileType.Link ? IdentityOf(path)
            : IdentityOf([.. path[..name], (byte)'.']) is { } parent ? Join(parent, path[name..])
            : null;
        return identity ?? StoredName.Escape(path);
    }

    private static string Join(string directory, byte[] name) => directory.TrimEnd('/') + StoredName.Escape([(byte)'/', .. name]);

    private static List<byte[]> ToPaths(string[] arguments)
    {
        try
        {
            return [.. FileSystem.Current.ToPaths(arguments)];
        }
        catch (FileNotFoundException error)
        {
            throw new CliException(ExitCode.Usage, $"{error.Message}. Nothing was sent.");
        }
    }

    private static string Describe(List<string> sources)
    {
        sources.Sort(StringComparer.Ordinal);
        return sources is [var only] && StoredName.Shorten(only) == only ? only : StoredName.Shorten(
            $"{sources[0]}{(sources.Count > 1 ? $" and {sources.Count - 1} more" : "")} "
            + $"({(uint)TextKey.Of(string.Join('\0', sources)):x8})");
    }

    private void Add(InputFile file)
    {
        if (!file.IsStream && _outputs.Contains(file.Identity))
        {
            Skipped.Add($"{file.Name} was skipped, because this command writes to it.");
        }
        else
        {
            Files.Add(file);
        }
    }

    private void AddDirectory(byte[] directory, string identity)
    {
        try
        {
            foreach ((byte[] name, FileType type) in FileSystem.Current.List(directory))
            {
                byte[] path = directory[^1] == '/' ? [.. directory, .. name] : [.. directory, (byte)'/', .. name];
                switch (type == FileType.Unknown ? FileSystem.Current.Stat(path, followsLinks: false).Type : type)
                {
                    case FileType.Directory:
                        AddDirectory(path, Join(identity, name));
                        break;

                    // If the type is still unknown, opening the file will say why.
                    case FileType.Regular or FileType.Unknown:
                        Add(new InputFile(path, Join(identity, name)));
                        break;

                    // Links can form cycles, or lead out of the directory.
                    case FileType.Link:
                        Skipped.Add($"{StoredName.Escape(path)} is a symbolic link, and was skipped. To follow it, pass it as an "
                            + "argument.");
                        break;
                    default:
                        Special.Add(
                            $"{StoredName.Escape(path)} is a pipe, socket or device. To read from it, pass it as an argument.");
                        break;
                }
            }
        }
        catch (IOException error)
        {
            Errors.Add($"{StoredName.Escape(directory)} cannot be read: {error.Message}.");
        }
    }
}
