using System.IO.Hashing;
using System.Text;
using JobNode.Platform.Posix;

namespace JobNode.Platform;

/// <summary>The places for what must outlast a data directory. A place that this process lacks is null.</summary>
internal sealed record StateFolders
{
    private const string UsualServiceData = "/var/lib/jobnode";

    private const UnixFileMode PublicFile =
        UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.GroupRead | UnixFileMode.OtherRead;

    public static StateFolders None { get; } = new();

    /// <summary>The package and the image create it. Only root and the service write there, and all users read it.</summary>
    public string? Machine { get; init; }

    /// <summary>All users write there, because the service cannot see their homes. It has the sticky bit.</summary>
    public string? Shared => Machine is null ? null : Path.Combine(Machine, "users");

    /// <summary>This user's own folder, which may not exist yet.</summary>
    public string? Home { get; init; }

    /// <summary>The <see cref="Home"/> of the user who ran sudo.</summary>
    public string? SudoHome { get; init; }

    /// <summary>The owners whose files this process believes. On Windows, every file's owner is 0.</summary>
    public IReadOnlyList<uint> TrustedUsers { get; init; } = [0];

    /// <summary>Tells apart the machines that share a home directory. It is empty if the system has no such ID.</summary>
    public string MachineId { get; init; } = "";

    /// <summary>The data directory of the packaged service, if that is installed.</summary>
    public string? ServiceData { get; init; }

    public static StateFolders OfProcess()
    {
        if (OperatingSystem.IsWindows())
        {
            return new StateFolders { Home = Below(ReadPath("XDG_STATE_HOME") ?? ReadPath("LOCALAPPDATA"), "jobnode") };
        }

        uint self = Libc.GetUser();
        uint caller = self == 0 && uint.TryParse(Environment.GetEnvironmentVariable("SUDO_UID"), out uint user) ? user : self;
        string? home = Below(ReadPath("XDG_STATE_HOME"), "jobnode") ?? InHome(ReadPath("HOME") ?? FileOwner.HomeOf(self));

        // 'sudo -E' and a Mac's sudo keep the variables. A folder that root created there would shut its user out.
        bool isCallersHome = caller != self && home is not null
            && FileSystem.Current.Stat(FullPaths.NearestExisting(home)).Owner.User == caller;
        string? callersHome = caller == self ? null : InHome(FileOwner.HomeOf(caller));
        return new StateFolders
        {
            Machine = "/var/lib/jobnode-state",
            Home = isCallersHome ? InHome(FileOwner.HomeOf(self)) : home,
            SudoHome = isCallersHome ? home : callersHome,
            TrustedUsers = [0, self, caller],
            MachineId = ReadMachineId(),
            ServiceData = File.Exists("/usr/lib/systemd/system/jobnode.service") ? UsualServiceData : null,
        };
    }

    /// <summary>Lets all users read a file, whatever the umask.</summary>
    public static void Publish(FileStream file)
    {
        if (!OperatingSystem.IsWindows())
        {
            File.SetUnixFileMode(file.SafeFileHandle, PublicFile);
        }
    }

    /// <summary>The folders that exist, whether or not this user may read them.</summary>
    public IEnumerable<string> ToRead() =>
        new[] { Machine, Shared, Home, SudoHome }.OfType<string>().Distinct().Where(Directory.Exists);

    /// <summary>The folders to try, in order. A service's home is often its data directory, and so is of no use.</summary>
    public IEnumerable<string> ToWrite(string dataDirectory)
    {
        // Root may be setting up a service without the package, whose user cannot read root's home.
        bool needsMachine = Environment.IsPrivilegedProcess && FullPaths.AreSame(dataDirectory, UsualServiceData);
        IEnumerable<string?> common = needsMachine ? [Machine] : new[] { Machine, Shared }.Where(Directory.Exists);
        return common.Append(Home).OfType<string>().Where(folder => !FullPaths.IsWithin(folder, dataDirectory));
    }

    /// <summary>If this is <see cref="Machine"/> and is missing, creates it for the service's user.</summary>
    public void Prepare(string folder)
    {
        const UnixFileMode Searchable = UnixFileMode.UserExecute | UnixFileMode.GroupExecute | UnixFileMode.OtherExecute;
        if (!OperatingSystem.IsWindows() && folder == Machine && !Directory.Exists(folder))
        {
            Directory.CreateDirectory(folder).UnixFileMode = PublicFile | Searchable;
            FileOwner.Of(FullPaths.NearestExisting(UsualServiceData)).ChownTree(folder);
        }
    }

    /// <summary>Whether no other user can have planted a file of this owner in this folder.</summary>
    public bool Trusts(string folder, FileOwner owner) => folder == Machine || TrustedUsers.Contains(owner.User);

    private static string? ReadPath(string variable) =>
        Environment.GetEnvironmentVariable(variable) is { } path && Path.IsPathFullyQualified(path) ? path : null;

    private static string? InHome(string? home) => Below(home, ".local/state/jobnode");

    private static string? Below(string? parent, string path) => parent is null ? null : Path.Combine(parent, path);

    /// <summary>machine-id(5) asks programs not to reveal the ID itself.</summary>
    private static string ReadMachineId()
    {
        const string IdFile = "/etc/machine-id";
        string id = FileOwner.MayRead(IdFile) ? FileSystem.Current.ReadText(IdFile).Trim() : "";
        return id.Length == 0 ? "" : $"{XxHash32.HashToUInt32(Encoding.UTF8.GetBytes(id)):x8}";
    }
}
