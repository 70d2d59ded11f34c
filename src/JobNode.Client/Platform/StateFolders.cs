using System.Buffers.Binary;
using System.Text;
using JobNode.Client.Http;

namespace JobNode.Client.Platform;

/// <summary>Where a machine's nodes are, and what outlasts their data. A place that this process lacks is null.</summary>
internal sealed record StateFolders
{
    public const string UsualServiceData = "/var/lib/jobnode";

    public const UnixFileMode PublicFile =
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

    /// <summary>Whether systemd runs this process as the service, whose directory a drop-in file may have changed.</summary>
    public bool IsInService { get; init; }

    /// <summary>Where a service has its data, with or without the package. Only root can create it.</summary>
    public string? SystemData { get; init; }

    /// <summary>The data directory of a bare <c>jobnode serve</c>.</summary>
    public string? DefaultData { get; init; }

    /// <summary>The address of a bare <c>jobnode serve</c>.</summary>
    public string? DefaultNode { get; init; }

    public static StateFolders OfProcess()
    {
        var defaults = new StateFolders { DefaultData = "jobnode-data", DefaultNode = NodeAddress.Default };
        if (OperatingSystem.IsWindows())
        {
            return defaults with { Home = Below(ReadPath("XDG_STATE_HOME") ?? ReadPath("LOCALAPPDATA"), "jobnode") };
        }

        uint self = UserFiles.CurrentUser;
        uint caller = self == 0 && uint.TryParse(Environment.GetEnvironmentVariable("SUDO_UID"), out uint user) ? user : self;
        string? home = Below(ReadPath("XDG_STATE_HOME"), "jobnode") ?? InHome(ReadPath("HOME") ?? UserFiles.HomeOf(self));

        // 'sudo -E' and a Mac's sudo keep the variables. A folder that root created there would shut its user out.
        bool isCallersHome = caller != self && home is not null
            && UserFiles.Inspect($"{FullPaths.NearestExisting(home)}/.")?.Owner == caller;
        string? callersHome = caller == self ? null : InHome(UserFiles.HomeOf(caller));
        return defaults with
        {
            SystemData = UsualServiceData,
            Machine = "/var/lib/jobnode-state",
            Home = isCallersHome ? InHome(UserFiles.HomeOf(self)) : home,
            SudoHome = isCallersHome ? home : callersHome,
            TrustedUsers = [0, self, caller],
            MachineId = HashMachineId(UserFiles.ReadPublic("/etc/machine-id").Trim()),
            IsInService = UserFiles.ReadPublic("/proc/self/cgroup").Contains("/jobnode.service\n", StringComparison.Ordinal),
            ServiceData = File.Exists("/usr/lib/systemd/system/jobnode.service")
                ? FindServiceData(UserFiles.ReadPublic("/etc/jobnode/jobnode.env"))
                : null,
        };
    }

    /// <summary>Finds the data directory in the text of the service's settings, which only it and root can read.</summary>
    public static string FindServiceData(string settings) => settings.Split('\n')
        .Select(line => line.Split('=', 2, StringSplitOptions.TrimEntries))
        .Where(setting => setting is ["JOBNODE_DATA_DIR", _])
        .Select(setting => setting[1].Trim('"', '\''))
        .LastOrDefault(path => path.StartsWith('/'), UsualServiceData);

    /// <summary>Lets all users read a file, whatever the umask.</summary>
    public static void Publish(FileStream file)
    {
        if (!OperatingSystem.IsWindows())
        {
            File.SetUnixFileMode(file.SafeFileHandle, PublicFile);
        }
    }

    /// <summary>Whether a node with this directory is the service, with or without the package.</summary>
    public bool BelongsToService(string dataDirectory) =>
        IsInService || new[] { ServiceData, SystemData }.OfType<string>().Any(own => FullPaths.AreSame(own, dataDirectory));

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

    /// <summary>Whether no other user can have planted a file of this owner in this folder.</summary>
    public bool Trusts(string folder, uint owner) => folder == Machine || TrustedUsers.Contains(owner);

    /// <summary>The XXH32 of its 32 digits, or empty. machine-id(5) asks programs not to reveal the ID itself.</summary>
    public static string HashMachineId(string id)
    {
        const uint Prime1 = 2654435761;
        const uint Prime2 = 2246822519;
        const uint Prime3 = 3266489917;
        byte[] digits = Encoding.UTF8.GetBytes(id);
        if (digits.Length != 32)
        {
            return "";
        }

        unchecked
        {
            uint[] lanes = [Prime1 + Prime2, Prime2, 0, 0 - Prime1];
            for (int i = 0; i < 8; i++)
            {
                uint word = BinaryPrimitives.ReadUInt32LittleEndian(digits.AsSpan(4 * i));
                lanes[i % 4] = uint.RotateLeft(lanes[i % 4] + (word * Prime2), 13) * Prime1;
            }

            uint mixed = lanes.Zip([1, 7, 12, 18], uint.RotateLeft).Aggregate((uint)digits.Length, (sum, lane) => sum + lane);
            mixed = (mixed ^ (mixed >> 15)) * Prime2;
            mixed = (mixed ^ (mixed >> 13)) * Prime3;
            return $"{mixed ^ (mixed >> 16):x8}";
        }
    }

    private static string? ReadPath(string variable) =>
        Environment.GetEnvironmentVariable(variable) is { } path && Path.IsPathFullyQualified(path) ? path : null;

    private static string? InHome(string? home) => Below(home, ".local/state/jobnode");

    private static string? Below(string? parent, string path) => parent is null ? null : Path.Combine(parent, path);
}
