using System.Security.Cryptography;
using System.Text;
using JobNode.Platform;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Security.Enrollment;

/// <summary>
/// A <see cref="NodeRecord"/> in one of the <see cref="StateFolders"/>, named <c>node-PORT-RANDOM</c>. The port outlasts damage
/// to the contents. The random part keeps other users of the folder from putting a file or a link in its way.
/// </summary>
/// <param name="FullName">The path.</param>
/// <param name="Port">The API's port.</param>
/// <param name="Node">Null if the file is damaged.</param>
/// <param name="IsTrusted">False if another user has written it. Its directory is then never opened or suggested.</param>
internal sealed record RecordFile(string FullName, int Port, NodeRecord? Node, bool IsTrusted)
{
    private const int MaxBytes = 8 << 10;
    private const int RandomDigits = 8;

    /// <summary>Returns the records of this machine that this user can see.</summary>
    public static RecordFile[] List(StateFolders folders) =>
    [
        .. folders.ToRead().Where(FileOwner.MayRead)
            .SelectMany(folder => Directory.GetFiles(folder, "node-*").Order().Select(path => Read(folders, folder, path)))
            .OfType<RecordFile>(),
    ];

    /// <summary>Records an enrolled node, in place of those that it excludes.</summary>
    /// <returns>A warning if that has failed. The node works without a record.</returns>
    public static string? Save(NodeOptions options)
    {
        StateFolders folders = options.StateFolders;
        NodeRecord node = NodeRecord.Of(options);
        if (!node.IsEnrolled || folders == StateFolders.None)
        {
            return null;
        }

        RecordFile[] earlier = Array.FindAll(List(folders), file => file.IsTrusted && file.Excludes(node));
        string reason = "this user has no home outside the data directory";
        foreach (string folder in folders.ToWrite(node.Directory))
        {
            RecordFile? current = Array.Find(earlier, file => file.Node == node && file.IsIn(folder));
            try
            {
                folders.Prepare(folder);
                Write(folder, node, current);
            }
            catch (Exception error) when (error is IOException or UnauthorizedAccessException)
            {
                reason = error.Message.TrimEnd('.');
                if (current is null)
                {
                    continue;
                }
            }

            // The user who ran sudo cannot read root's home, and so keeps a copy that is still true.
            return Delete(earlier.Where(file => file != current && !(file.Node == node && file.IsIn(folders.SudoHome))));
        }

        return $"{node.Directory} could not be recorded as this machine's node ({reason}). If it is emptied, 'jobnode serve' "
            + "will start a new, open cluster. Set XDG_STATE_HOME to a writable directory outside it.";
    }

    public bool Excludes(NodeRecord other) => Node?.Excludes(other) ?? (Port == other.Listen.Port);

    private static RecordFile? Read(StateFolders folders, string folder, string path)
    {
        FileStatus status = FileSystem.Current.Stat(Encoding.UTF8.GetBytes(path), followsLinks: false);
        if (status.Type != FileType.Regular
            || Path.GetFileName(path).Split('-') is not [_, var digits, { Length: RandomDigits }]
            || !int.TryParse(digits, out int port))
        {
            return null;
        }

        NodeRecord? node = status.Size > MaxBytes ? null : ReadNode(path);
        bool isInHome = folder != folders.Machine && folder != folders.Shared;
        bool isOfOtherMachine = isInHome && node is not null && node.Machine != folders.MachineId;
        return isOfOtherMachine ? null : new RecordFile(path, port, node, folders.Trusts(folder, status.Owner));
    }

    private static NodeRecord? ReadNode(string path)
    {
        try
        {
            return NodeRecord.Parse(FileSystem.Current.ReadText(path));
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // It is reported as damaged, but only to the commands that it concerns.
            return null;
        }
    }

    /// <summary>An unchanged record keeps its name, but gets a new date, which makes earlier rescue files obsolete.</summary>
    private static void Write(string folder, NodeRecord node, RecordFile? current)
    {
        string name = $"node-{node.Listen.Port}-{RandomNumberGenerator.GetHexString(RandomDigits, lowercase: true)}";
        DurableFile.CreateDirectory(folder);
        DurableFile.Write(Path.Combine(folder, name), file =>
        {
            StateFolders.Publish((FileStream)file);
            file.Write(Encoding.UTF8.GetBytes(node.Text));
        });
        if (current is not null)
        {
            FileSystem.Current.Replace(Path.Combine(folder, name), current.FullName);
        }
    }

    /// <returns>A warning if a file remains, as one of root's does for an ordinary user.</returns>
    private static string? Delete(IEnumerable<RecordFile> outdated)
    {
        string? warning = null;
        foreach (string path in outdated.Select(file => file.FullName))
        {
            try
            {
                File.Delete(path);
            }
            catch (Exception error) when (error is IOException or UnauthorizedAccessException)
            {
                warning = $"{path} is an outdated record of this node ({error.Message.TrimEnd('.')}). Delete it as root.";
            }
        }

        return warning;
    }

    private bool IsIn(string? folder) => folder is not null && FullPaths.AreSame(Path.GetDirectoryName(FullName)!, folder);
}
