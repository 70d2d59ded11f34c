using System.Globalization;
using System.IO.Hashing;
using System.Security.Cryptography;
using System.Text;
using JobNode.Client.Platform;
using JobNode.Platform;
using JobNode.Settings.Text;

namespace JobNode.Storage;

/// <summary>Names and finds the backups that a node saves by itself when its files vanish.</summary>
internal sealed class RescueFiles(StateFolders folders, string dataDirectory)
{
    private const string Stem = "jobnode-rescue-";

    private readonly string _directory = FullPaths.Of(dataDirectory);

    /// <summary>The places to try, in order. The temporary directory is none: a service's is deleted when it stops.</summary>
    public IEnumerable<string> Folders => folders.ToWrite(_directory).Append(Path.GetDirectoryName(_directory)).OfType<string>();

    private string Prefix => $"{Stem}{XxHash32.HashToUInt32(Encoding.UTF8.GetBytes(_directory)):x8}-";

    /// <summary>The random part keeps other users of the folder from putting a link in its way.</summary>
    public string CreateName(DateTimeOffset now) => Prefix
        + now.UtcDateTime.ToString("yyyyMMdd'T'HHmmss'Z'", CultureInfo.InvariantCulture)
        + $"-{RandomNumberGenerator.GetHexString(6, lowercase: true)}.backup";

    /// <param name="sinceUtc">When the node last started. It has outlived the earlier ones.</param>
    public RescueFile? FindLast(DateTime sinceUtc) => List(Prefix).Where(path => File.GetLastWriteTimeUtc(path) >= sinceUtc)
        .Select(RescueFile.Read).OfType<RescueFile>().MaxBy(file => file.SavedAt);

    /// <summary>Each may be the only copy of its jobs, so nothing deletes them. They must not fill the disk unnoticed either.
    /// </summary>
    /// <returns>A warning for each folder that has any, of whichever data directory.</returns>
    public IEnumerable<string> DescribeLeftovers() => List(Stem).GroupBy(path => Path.GetDirectoryName(path)!).Select(folder =>
        $"This machine has {HumanFormat.Count(folder.Count(), "backup")} from nodes whose files were deleted while they ran. "
        + $"Once you no longer need their jobs, delete {Path.Combine(Shell.Quote(folder.Key), Stem)}*.backup.");

    private IEnumerable<string> List(string prefix) => Folders.Union(folders.ToRead()).Where(UserFiles.MayRead)
        .SelectMany(folder => Directory.GetFiles(folder, $"{prefix}*.backup").Where(path => IsTrusted(folder, path)));

    private bool IsTrusted(string folder, string path) =>
        FileSystem.Current.Stat(Encoding.UTF8.GetBytes(path), followsLinks: false) is { Type: FileType.Regular } status
        && folders.Trusts(folder, status.Owner.User);
}
