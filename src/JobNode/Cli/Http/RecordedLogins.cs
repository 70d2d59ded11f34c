using System.Net.NetworkInformation;
using JobNode.Cli.Enrollment;
using JobNode.Client.Http;
using JobNode.Platform;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Cli.Http;

/// <summary>Adds the logins of this machine's recorded nodes to the saved ones, so that commands work in any directory.</summary>
internal sealed class RecordedLogins(Variables variables, StateFolders folders)
{
    private readonly string? _named = variables.Find("JOBNODE_DATA_DIR");

    /// <summary>For a command that has found no login, and then fails at the default address. It may be null.</summary>
    public string? Hint
    {
        get
        {
            if (Records is [var only] && only.Node?.Locate() is Presence.Lost or Presence.Replaced)
            {
                return $"But {RecordAdvice.Describe(only, folders)}";
            }

            return Records.Select(file => file.Node?.Directory).OfType<string>().ToArray() is [_, ..] directories
                ? $"This machine's records name {HumanFormat.List(directories)}. To use such a node, set JOBNODE_DATA_DIR to it."
                : null;
        }
    }

    /// <summary>Whether a node without a record may have the default address, or may be starting there.</summary>
    public Func<bool> HasOtherDefault { get; init; } = () => DataDirectory.Exists("jobnode-data")
        || IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners().Any(open => open.Port == HostPort.DefaultApiPort);

    private RecordFile[] Records => field ??=
    [
        .. RecordFile.List(folders).Where(file => file.IsTrusted && IsMeant(file))
            .OrderByDescending(file => File.GetLastWriteTimeUtc(file.FullName))
            .DistinctBy(file => file.Node?.Listen),
    ];

    /// <summary>Returns the logins to try, in order.</summary>
    /// <param name="port">That of the node which the command names, or null.</param>
    public IEnumerable<SavedLogin> Find(int? port)
    {
        foreach (SavedLogin saved in SavedLogin.Find(variables.Find).Where(saved => saved.IsOfUser || !IsDisplaced(saved)))
        {
            yield return saved;
        }

        RecordFile? chosen = ChooseDefault();
        foreach (RecordFile file in Records.Where(file => port is null ? file == chosen : file.Port == port))
        {
            if (file.Node?.Locate() == Presence.Present)
            {
                yield return SavedLogin.OfNode(file.Node.Directory);
            }
        }
    }

    /// <summary>Call this before a command without a login goes to the default address.</summary>
    /// <exception cref="CliException">A recorded node is meant, so whatever answers there without TLS is another.</exception>
    public void RequireNone()
    {
        if (ChooseDefault() is not { } file || (_named is null && file.Port != HostPort.DefaultApiPort))
        {
            return;
        }

        string problem = file.Node?.Locate() == Presence.Hidden
            ? $"this machine's node has its data in {file.Node.Directory}, which this user may not read. Use sudo, or run "
                + "'jobnode login' with an invitation from 'jobnode invite client'."
            : $"{RecordAdvice.Describe(file, folders)} To forget that node, delete {Shell.Quote(file.FullName)}.";
        throw new CliException(ExitCode.Unreachable, problem);
    }

    private bool IsMeant(RecordFile file) =>
        _named is null || (file.Node is { } node && FullPaths.AreSame(node.Directory, _named));

    /// <summary>Whether a directory that was merely found has the address of a node that lives elsewhere.</summary>
    private bool IsDisplaced(SavedLogin found) => Records.Select(file => file.Node).OfType<NodeRecord>().Any(node =>
        SavedLogin.OfNode(node.Directory) is var recorded && !FullPaths.AreSame(recorded.Root, found.Root)
        && node.Locate() == Presence.Present && recorded.ReadNodes().SequenceEqual(found.ReadNodes()));

    /// <summary>The node on the default port, or else the only one. A script's own bare node comes before the latter.</summary>
    private RecordFile? ChooseDefault()
    {
        if (Array.FindAll(Records, file => file.Port == HostPort.DefaultApiPort) is [var usual])
        {
            return usual;
        }

        return Records is [var only] && (_named is not null || !HasOtherDefault()) ? only : null;
    }
}
