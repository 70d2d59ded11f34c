using System.IO.Enumeration;
using System.Text;
using System.Text.Unicode;
using JobNode.Cli.Chains;
using JobNode.Hashing;
using JobNode.Jobs.Sharing;
using JobNode.Platform;
using JobNode.Settings.Text;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Cli.Files;

/// <summary>An argument of the command, or a path in its <see cref="FileList"/>.</summary>
/// <param name="Path">As the user spelled it.</param>
/// <param name="Identity">The absolute path, escaped, however it was spelled. Null for a stream, which is read only once.</param>
internal sealed record InputRoot(byte[] Path, string? Identity);

/// <summary>An argument, or a file below one. It stores no text, because there may be millions.</summary>
/// <param name="Path">Starts with the root's.</param>
/// <param name="Root">The argument.</param>
internal readonly record struct InputFile(byte[] Path, InputRoot Root)
{
    /// <summary>The path, escaped but not shortened.</summary>
    public string Name => StoredName.Escape(Path);

    /// <inheritdoc cref="InputRoot.Identity"/>
    public string? Identity => IsRoot ? Root.Identity : string.Concat(RootPrefix, StoredName.Escape(BelowRoot));

    public bool IsStream => Root.Identity is null;

    public bool IsStandardInput => Path is [(byte)'-'];

    /// <summary>Reading the size takes a system call. It may be wrong for files in /proc.</summary>
    public long Size => FileSystem.Current.Stat(Path).Size;

    private bool IsRoot => Path.Length == Root.Path.Length;

    private ReadOnlySpan<char> RootPrefix => Root.Identity.AsSpan().TrimEnd('/');

    /// <summary>It starts at a slash, which may be the root's last byte.</summary>
    private ReadOnlySpan<byte> BelowRoot => Path.AsSpan(Root.Path[^1] == '/' ? Root.Path.Length - 1 : Root.Path.Length);

    /// <summary>Returns the job's name in UTF-8, usually without allocating.</summary>
    public ReadOnlySpan<byte> EncodeName() =>
        Path.Length <= Limits.MaxNameBytes && StoredName.IsPlain(Path) ? Path : Encoding.UTF8.GetBytes(StoredName.Shorten(Name));

    /// <summary>Returns <see cref="Identity"/> in UTF-8, usually in the buffer. The file must not be a stream.</summary>
    public ReadOnlySpan<byte> EncodeIdentity(Span<byte> buffer)
    {
        if (!IsRoot && StoredName.IsPlain(BelowRoot) && Utf8.TryWrite(buffer, $"{RootPrefix}{BelowRoot}", out int length))
        {
            return buffer[..length];
        }

        return Encoding.UTF8.GetBytes(Identity!);
    }

    public SafeFileHandle Open() =>
        IsStandardInput ? FileSystem.Current.Open(StandardStream.Input) : FileSystem.Current.OpenRead(Path);
}

/// <summary>The files given on the command line or in its list, with directories expanded recursively.</summary>
internal sealed class InputFiles
{
    /// <summary>Further links are only counted, since some folders have thousands.</summary>
    private const int MaxNamedLinks = 3;

    /// <summary>The files that this command writes to. Their sums would be wrong as soon as they were printed.</summary>
    private readonly byte[][] _outputs =
        [.. new[] { StandardStream.Output, StandardStream.Error }.Select(FileSystem.Current.Resolve).OfType<byte[]>()];

    /// <summary>The identity of <c>--proofs</c>, if that exists. The proofs in it are outputs too, but not other files.</summary>
    private readonly string? _proofDirectory;

    private readonly HashSet<(ulong Device, ulong Inode)> _streams = [];
    private readonly string[] _excludes;
    private readonly HashSet<string> _usedExcludes = [];
    private readonly CancellationToken _cancellation;
    private int _links;
    private int _ownProofs;
    private string? _firstOtherProof;

    /// <exception cref="CliException">A path does not exist, or no files were found.</exception>
    public InputFiles(
        string[] arguments, FileList? list, string[] excludes, string? proofDirectory, CancellationToken cancellation)
    {
        _excludes = excludes;
        _proofDirectory = proofDirectory is null ? null : IdentityOf(Encoding.UTF8.GetBytes(proofDirectory));
        _cancellation = cancellation;
        List<InputRoot> roots = ToPaths(arguments).ConvertAll(path => AddRoot(path, list: null));
        string? listIdentity = list is null ? null : AddList(list, roots);
        HasList = list is not null;
        DescribeProofs();
        if (_links > MaxNamedLinks)
        {
            Skipped.Add($"{HumanFormat.Count(_links - MaxNamedLinks, "more symbolic link was", "more symbolic links were")} "
                + "skipped.");
        }

        Skipped.AddRange(excludes.Except(_usedExcludes).Select(pattern => $"--exclude {Shell.Quote(pattern)} matches nothing."));
        if (Files.Count + Errors.Count + Special.Count == 0)
        {
            throw new CliException(ExitCode.Usage, string.Join(' ', Skipped.Take(1).Prepend("there are no files to send.")));
        }

        Source = listIdentity is not null && arguments.Length == 0
            ? new InputSource(listIdentity)
            : new InputSource(roots, file => IsOutput(file) || IsOwnProof(file) || file.Identity == _proofDirectory);

        // A single file or directory cannot lead to a file twice.
        bool hasNoRepeats = HasList || roots is [{ Identity: not null }];
        DistinctFiles = hasNoRepeats
            ? Files.Count(file => !file.IsStream)
            : Files.Where(file => !file.IsStream).DistinctBy(file => TextKey.Of(file.Identity!)).Count();
    }

    /// <summary>The files in the order of the arguments, and sorted within each directory.</summary>
    public List<InputFile> Files { get; } = [];

    /// <summary>The number of files, without streams. A file counts once even if several arguments lead to it.</summary>
    public int DistinctFiles { get; }

    public InputSource Source { get; }

    public bool HasList { get; }

    /// <summary>A message for each file or directory that should have been sent, and could not be read.</summary>
    public List<string> Errors { get; } = [];

    /// <summary>A message for each pipe, socket or device in a directory.</summary>
    public List<string> Special { get; } = [];

    /// <summary>Messages about the entries that were left out on purpose, or perhaps should be.</summary>
    public List<string> Skipped { get; } = [];

    /// <summary>Returns the escaped absolute path without symbolic links, or null if the path leads to no file.</summary>
    public static string? IdentityOf(byte[] path) =>
        FileSystem.Current.Resolve(path) is { } real ? StoredName.Escape(real) : null;

    /// <summary>Returns the identity of the file that a standard stream is redirected to, or null.</summary>
    public static string? IdentityOf(StandardStream stream) =>
        FileSystem.Current.Resolve(stream) is { } real ? StoredName.Escape(real) : null;

    /// <summary>Returns the position after a path's last slash.</summary>
    public static int NameStart(ReadOnlySpan<byte> path) => path.LastIndexOf((byte)'/') + 1;

    /// <summary>
    /// Resolves only a path's directory, as far as that can be entered. So a link that is given as an argument keeps the name
    /// that its sum is printed under, and a file that is out of reach keeps the identity that it will have later.
    /// </summary>
    private static string IdentityInParent(byte[] path)
    {
        int name = NameStart(path);
        while (true)
        {
            if (IdentityOf([.. path[..name], (byte)'.']) is { } parent)
            {
                return parent.TrimEnd('/') + StoredName.Escape([(byte)'/', .. path.AsSpan(name).TrimEnd((byte)'/')]);
            }

            if (name == 0)
            {
                return StoredName.Escape(path);
            }

            name = NameStart(path.AsSpan(0, name - 1));
        }
    }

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

    /// <summary>A path without a status may merely be out of reach. It then fails like any file that cannot be read.</summary>
    private static void RequireExists(byte[] path, FileList? list)
    {
        try
        {
            FileSystem.Current.OpenRead(path).Dispose();
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            if (path.Length == 0)
            {
                throw new CliException(ExitCode.Usage, "the FILE argument is empty. Specify a path. Nothing was sent.");
            }

            if (error is FileNotFoundException or DirectoryNotFoundException)
            {
                throw list?.RefuseMissing(path)
                    ?? new CliException(ExitCode.Usage, $"{StoredName.Escape(path)} does not exist. Nothing was sent.");
            }
        }
    }

    /// <summary>Returns null for a stream.</summary>
    private static string? IdentityOfArgument(byte[] path, FileType type)
    {
        bool isLinkToFile = type == FileType.Regular && FileSystem.Current.Stat(path, followsLinks: false).Type == FileType.Link;
        if (isLinkToFile)
        {
            return IdentityInParent(path);
        }

        if (type is FileType.Directory or FileType.Regular or FileType.Unknown)
        {
            return IdentityOf(path) ?? IdentityInParent(path);
        }

        return null;
    }

    /// <summary>Adds the listed paths to the roots, and their files to <see cref="Files"/>.</summary>
    /// <returns>The list's identity, or null if it is a stream.</returns>
    private string? AddList(FileList list, List<InputRoot> roots)
    {
        byte[] listPath = Encoding.UTF8.GetBytes(list.Path);
        bool isSaved = StatAndClaim(listPath).Type == FileType.Regular && listPath is not [(byte)'-'];
        roots.AddRange(list.ReadPaths().Where(path => !IsInExcludedDirectory(path)).Select(path => AddRoot(path, list)));

        // 'find' prints a directory, and then its files.
        HashSet<UInt128> known = [];
        Files.RemoveAll(file => !file.IsStream && !known.Add(TextKey.Of(file.Identity!)));
        return isSaved ? IdentityOfArgument(listPath, FileType.Regular) : null;
    }

    /// <summary>Returns a path's status. It claims a stream, since two readers would each get some of its bytes.</summary>
    private FileStatus StatAndClaim(byte[] path)
    {
        bool isStandardInput = path is [(byte)'-'];
        FileStatus status = isStandardInput ? FileSystem.Current.StatStandardInput() : FileSystem.Current.Stat(path);
        bool isStream = isStandardInput || status.Type == FileType.Pipe;
        if (isStream && !_streams.Add((status.Device, status.Inode)))
        {
            throw new CliException(
                ExitCode.Usage, $"{StoredName.Escape(path)} is given twice, but can be read only once. Nothing was sent.");
        }

        return status;
    }

    /// <param name="path">The path.</param>
    /// <param name="list">The list that names it, or null for an argument.</param>
    private InputRoot AddRoot(byte[] path, FileList? list)
    {
        _cancellation.ThrowIfCancellationRequested();
        bool isStandardInput = path is [(byte)'-'];
        FileStatus status = StatAndClaim(path);
        if (status.Type == FileType.Unknown && !isStandardInput)
        {
            RequireExists(path, list);
        }

        var root = new InputRoot(path, isStandardInput ? null : IdentityOfArgument(path, status.Type));

        // Any argument but a directory is read like a file, even if it is a link or a pipe.
        bool isDirectory = status.Type == FileType.Directory && !isStandardInput;
        Add(new InputFile(path, root), isDirectory ? FileType.Directory : FileType.Regular);
        return root;
    }

    private void Add(InputFile entry, FileType type)
    {
        if (_excludes.Length > 0 && IsExcluded(entry.Name.TrimEnd('/')))
        {
            return;
        }

        switch (type)
        {
            case FileType.Directory:
                AddDirectory(entry);
                break;
            case FileType.Regular when IsOutput(entry):
                Skipped.Add($"{entry.Name} was skipped, because this command writes to it.");
                break;
            case FileType.Regular or FileType.Unknown when IsOwnProof(entry):
                _ownProofs++;
                break;

            // If the type is unknown, opening the file will say why.
            case FileType.Regular or FileType.Unknown:
                Files.Add(entry);
                _firstOtherProof ??= HasProofName(entry) ? entry.Name : null;
                break;

            // Links can form cycles, or lead out of the directory.
            case FileType.Link:
                _links++;
                if (_links <= MaxNamedLinks)
                {
                    Skipped.Add($"{entry.Name} is a symbolic link, and was skipped. To follow it, pass it as an argument.");
                }

                break;
            default:
                Special.Add($"{entry.Name} is a pipe, socket or device. To read from it, pass it as an argument.");
                break;
        }
    }

    private void AddDirectory(InputFile directory)
    {
        _cancellation.ThrowIfCancellationRequested();
        byte[] prefix = directory.Path[^1] == '/' ? directory.Path : [.. directory.Path, (byte)'/'];
        try
        {
            foreach ((byte[] path, FileType type) in DirectoryListing.Of(directory.Path, prefix))
            {
                Add(directory with { Path = path }, type);
            }
        }
        catch (IOException error)
        {
            Errors.Add($"{directory.Name} cannot be read: {error.Message}.");
        }
    }

    /// <summary>'find' lists the files of a directory that a recursion would not have entered.</summary>
    private bool IsInExcludedDirectory(byte[] path)
    {
        for (int end = 1; end < path.Length && _excludes.Length > 0; end++)
        {
            if (path[end] == '/' && IsExcluded(StoredName.Escape(path.AsSpan(0, end))))
            {
                return true;
            }
        }

        return false;
    }

    private bool IsExcluded(string path)
    {
        string[] matching = Array.FindAll(_excludes, pattern => Matches(pattern, path));
        _usedExcludes.UnionWith(matching);
        return matching.Length > 0;
    }

    /// <summary>A pattern with a slash must match the whole path, and any other only the name. . and .. are no names.</summary>
    private static bool Matches(string pattern, string path)
    {
        // The matcher would take a backslash for an escape.
        ReadOnlySpan<char> expression = pattern.Replace(@"\", @"\\", StringComparison.Ordinal).AsSpan().TrimEnd('/');
        ReadOnlySpan<char> subject = expression.Contains('/') ? path : path.AsSpan(path.LastIndexOf('/') + 1);
        return subject is not ("." or "..") && FileSystemName.MatchesSimpleExpression(expression, subject, ignoreCase: false);
    }

    private void DescribeProofs()
    {
        if (_ownProofs > 0)
        {
            Skipped.Add($"{HumanFormat.Count(_ownProofs, "saved proof was", "saved proofs were")} skipped (--proofs).");
        }

        if (_firstOtherProof is not null)
        {
            Skipped.Add($"saved proofs are sent as files, such as {_firstOtherProof}. To leave them out, add "
                + $"--exclude {Shell.Quote("*" + ProofDirectory.Extension)}.");
        }
    }

    private static bool HasProofName(InputFile file) => ProofDirectory.IsProofName(file.Path.AsSpan(NameStart(file.Path)));

    private bool IsOwnProof(InputFile file) => _proofDirectory is not null && HasProofName(file)
        && file.Identity?.StartsWith($"{_proofDirectory.TrimEnd('/')}/", StringComparison.Ordinal) == true;

    private bool IsOutput(InputFile file)
    {
        foreach (byte[] output in _outputs)
        {
            bool endsWithName = output.AsSpan().EndsWith(file.Path.AsSpan(NameStart(file.Path)));
            if (endsWithName && StoredName.Escape(output) == file.Identity)
            {
                return true;
            }
        }

        return false;
    }
}
