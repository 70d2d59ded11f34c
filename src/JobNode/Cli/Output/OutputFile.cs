using System.CommandLine;
using System.Text;
using JobNode.Client.Platform;
using JobNode.Platform;
using JobNode.Settings.Text;
using JobNode.Storage;

namespace JobNode.Cli.Output;

/// <summary>The file of <c>--output</c>. It appears whole and synced, or not at all.</summary>
/// <remarks>What is already there may have taken weeks to compute, so by default only an empty file is replaced.</remarks>
internal sealed class OutputFile
{
    private const string TempSuffix = ".jobnode-output";

    private readonly ParseResult _parsed;
    private readonly string _directory;
    private readonly bool _isSecret;

    private OutputFile(ParseResult parsed, string name, bool isSecret)
    {
        _parsed = parsed;
        Name = name;
        _isSecret = isSecret;
        byte[] directory = FileSystem.Current.Resolve(Encoding.UTF8.GetBytes(Path.Join(Path.GetDirectoryName(name), ".")))
            ?? throw new CliException($"cannot write {name}: its directory is missing or out of reach. Create or mount it.");
        _directory = Path.GetFullPath(Encoding.UTF8.GetString(directory));
        FullPath = Path.Join(_directory, Path.GetFileName(name));
    }

    /// <summary>The path as the user has typed it.</summary>
    public string Name { get; }

    /// <summary>The same from every working directory, and through every link.</summary>
    public string FullPath { get; }

    public bool HasContent => Status is { Type: FileType.Regular, Size: > 0 };

    private FileStatus Status => FileSystem.Current.Stat(Encoding.UTF8.GetBytes(FullPath), followsLinks: false);

    /// <param name="parsed">A command that has <see cref="Verb.Output"/>.</param>
    /// <param name="isSecret">Whether only the file's owner may read it.</param>
    /// <returns>Null if the command writes to standard output.</returns>
    public static OutputFile? Of(ParseResult parsed, bool isSecret = false) =>
        parsed.OutputPath is { } path ? new OutputFile(parsed, path, isSecret) : null;

    /// <summary>Tries the steps of <see cref="Write"/>, so that a command fails before it does any work.</summary>
    /// <inheritdoc cref="Write"/>
    public void Check(Action? checkReplacement = null) => WithTempPath(tempPath =>
    {
        RequireReplaceable(checkReplacement);
        using PendingFile file = CreatePending(tempPath);
        if (_isSecret && !FileSystem.Current.IsPrivate(file.Stream))
        {
            _parsed.WriteWarning($"warning: the file system of {Name} lets other users read the secret.");
        }

        // Only an attempt shows whether a file can be replaced: it may be a mount point, or another user's file in /tmp.
        if (Status is { Type: FileType.Regular, Size: 0 })
        {
            file.Commit();
            return;
        }

        DurableFile.Sync(file.Stream);
        DurableFile.SyncDirectory(_directory);
    });

    /// <summary>Progress that is saved under this name would be in the way at the end.</summary>
    public void RequireOtherThan(string progressPath)
    {
        if (FullPaths.AreSame(FullPath, progressPath))
        {
            throw new CliException(ExitCode.Usage, $"{Name} is where the progress is saved. Choose another --output.");
        }
    }

    /// <param name="content">The whole file.</param>
    /// <param name="checkReplacement">Runs if the file has content, and throws if that must stay.</param>
    /// <exception cref="CliException">The file cannot be written, or another one is in its way.</exception>
    public void Write(byte[] content, Action? checkReplacement = null) => WithTempPath(tempPath =>
    {
        using PendingFile file = CreatePending(tempPath);
        file.Stream.Write(content);
        file.Commit(beforeRename: () => RequireReplaceable(checkReplacement));
        DeleteLeftovers();
    });

    public bool HoldsSecret(byte[] secret) =>
        HasContent && Status.Size == secret.Length && secret.SequenceEqual(TextFile.ReadBytes(FullPath, FileLimit.Secret));

    /// <summary>Completes the write of an earlier command, which may have been killed before its last sync.</summary>
    /// <returns>False if the file system cannot sync files.</returns>
    public bool Persist()
    {
        using FileStream file = UserFile.OpenRead(FullPath);
        return DurableFile.Persist(file.SafeFileHandle, FullPath);
    }

    /// <param name="reason">Why the file stays, as the rest of a sentence about it.</param>
    public CliException Refuse(string reason) =>
        new($"{Name} {reason}, so it is not replaced. Move it away, or choose another --output.");

    private void RequireReplaceable(Action? checkReplacement)
    {
        if (Status.Type is not (FileType.Regular or FileType.Unknown))
        {
            bool isRequired = _parsed.CommandResult.Command is Verb { Output.Required: true };
            string rest = isRequired ? "such as that of a link's target" : "or omit it to use standard output";
            throw new CliException($"{Name} is a directory, link, pipe or device. Give --output a file's name, {rest}.");
        }

        if (Status.IsSameRegularFile(FileSystem.Current.Stat(StandardStream.Error)))
        {
            throw new CliException($"this command's messages are redirected to {Name}. Choose another --output.");
        }

        if (!HasContent)
        {
            return;
        }

        if (checkReplacement is null)
        {
            throw Refuse("already exists and is not empty");
        }

        checkReplacement();
    }

    /// <summary>Unless it is a secret, the new file has the permissions of the one that it replaces.</summary>
    private PendingFile CreatePending(string tempPath)
    {
        if (_isSecret || Status.Type != FileType.Regular)
        {
            return new PendingFile(FullPath, tempPath, _isSecret ? FileVisibility.Private : FileVisibility.Public);
        }

        using FileStream old = UserFile.OpenRead(FullPath);
        FileVisibility visibility = FileSystem.Current.IsPrivate(old) ? FileVisibility.Private : FileVisibility.Public;
        var file = new PendingFile(FullPath, tempPath, visibility);
        FileSystem.Current.CopyMode(FullPath, file.Stream);
        return file;
    }

    /// <summary>A command that was killed before its rename has left a copy, perhaps of a secret.</summary>
    private void DeleteLeftovers()
    {
        foreach (string path in Directory.GetFiles(_directory, $"*{TempSuffix}"))
        {
            bool isCopy = Path.ChangeExtension(path[..^TempSuffix.Length], extension: null) == FullPath;
            if (isCopy && FileSystem.Current.Stat(path).Owner == Status.Owner)
            {
                File.Delete(path);
            }
        }
    }

    /// <summary>The name is random, so that other users of the directory cannot put anything in its way.</summary>
    private void WithTempPath(Action<string> write)
    {
        string tempPath = $"{FullPath}.{Guid.NewGuid():N}{TempSuffix}";
        try
        {
            write(tempPath);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or ArgumentOutOfRangeException)
        {
            // .NET reports EFBIG as an argument that is out of range.
            string reason = error is ArgumentOutOfRangeException
                ? "it would exceed the maximum file size ('ulimit -f')"
                : error.Message.Replace(tempPath, FullPath, StringComparison.Ordinal).TrimEnd('.');
            throw new CliException($"cannot write {Name}: {reason}. Fix that, or choose another --output.");
        }
    }
}
