using JobNode.Client.Platform;

namespace JobNode.Client.Security.Enrollment;

/// <summary>
/// A <see cref="MachineRecord"/> in one of the <see cref="StateFolders"/>, named <c>node-PORT-RANDOM</c>. The port outlasts
/// damage to the contents. The random part keeps other users of the folder from putting a file or a link in its way.
/// </summary>
/// <param name="FullName">The path.</param>
/// <param name="Port">The API's port.</param>
/// <param name="Node">Null if the file is damaged.</param>
/// <param name="IsTrusted">False if another user has written it. Its directory is then never opened or suggested.</param>
internal sealed record MachineRecordFile(string FullName, int Port, MachineRecord? Node, bool IsTrusted)
{
    public const int RandomDigits = 8;

    private const int MaxBytes = 8 << 10;

    /// <summary>When the node was enrolled or last started, in UTC.</summary>
    public DateTime WrittenAt => File.GetLastWriteTimeUtc(FullName);

    /// <summary>Returns the records of this machine that this user can see.</summary>
    public static MachineRecordFile[] List(StateFolders folders) =>
    [
        .. folders.ToRead().Where(UserFiles.MayRead)
            .SelectMany(folder => Directory.GetFiles(folder, "node-*").Order().Select(path => Read(folders, folder, path)))
            .OfType<MachineRecordFile>(),
    ];

    public bool Excludes(MachineRecord other) => Node?.Excludes(other) ?? (Port == other.Listen.Port);

    public bool IsIn(string? folder) => folder is not null && FullPaths.AreSame(Path.GetDirectoryName(FullName)!, folder);

    private static MachineRecordFile? Read(StateFolders folders, string folder, string path)
    {
        if (UserFiles.Inspect(path) is not { IsRegular: true } status
            || Path.GetFileName(path).Split('-') is not [_, var digits, { Length: RandomDigits }]
            || !int.TryParse(digits, out int port))
        {
            return null;
        }

        MachineRecord? node = ReadNode(path);
        bool isInHome = folder != folders.Machine && folder != folders.Shared;
        bool isOfOtherMachine = isInHome && node is not null && node.Machine != folders.MachineId;
        return isOfOtherMachine ? null : new MachineRecordFile(path, port, node, folders.Trusts(folder, status.Owner));
    }

    private static MachineRecord? ReadNode(string path)
    {
        try
        {
            return new FileInfo(path).Length > MaxBytes ? null : MachineRecord.Parse(UserFiles.ReadPublic(path));
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // It is reported as damaged, but only to the commands that it concerns.
            return null;
        }
    }
}
