using JobNode.Client.Platform;
using JobNode.Client.Security.Enrollment;

namespace JobNode.Client.Http;

/// <summary>Finds the login that supplies what a user has not set. Python and JavaScript follow the same rules.</summary>
/// <param name="readVariable">Returns null for a variable that is unset or empty.</param>
/// <param name="folders">Where the nodes of this machine are.</param>
/// <param name="time">The clock.</param>
/// <param name="addresses">Those that the user has named, or null.</param>
internal sealed class LoginLookup(Func<string, string?> readVariable, StateFolders folders, TimeProvider time, string? addresses)
{
    private const string ImageData = "/data";

    private readonly string? _data = readVariable("JOBNODE_DATA_DIR");
    private readonly Uri[]? _named = addresses is null ? null : NodeAddress.ParseList(addresses, "https");
    private readonly Uri _default = NodeAddress.Parse(folders.DefaultNode ?? NodeAddress.Default, "https")!;

    /// <summary>False if the user wants no token but the one in the settings, even if that is none.</summary>
    public bool UsesSavedToken { get; init; } = true;

    /// <summary>Says why a recorded node has no login, and what to do.</summary>
    public Func<RecordFile, string> DescribeLoss { get; init; } = file =>
        $"This machine's node on port {file.Port} has no credentials that this user can read. 'jobnode status' says what to do.";

    /// <summary>The container image sets the variable even if no node runs.</summary>
    public bool NamesDataDirectory => _data is not null && (_data != ImageData || HasEntries(_data));

    private RecordFile[] Records => field ??= ReadRecords();

    /// <summary>Completes the settings with a login, or with the reason why none is used.</summary>
    /// <exception cref="IOException">The login is damaged.</exception>
    /// <exception cref="JobNodeException">A recorded node is meant, but has no login.</exception>
    public async Task<ConnectionSettings> ApplyAsync(ConnectionSettings settings)
    {
        // With another CA, or a handler that has its own, the saved token could reach another cluster.
        string? ownTrust = settings switch
        {
            { HttpClient: not null } => "an HttpClient is given",
            { CaCertificates: not null } => "a CA is given",
            _ => null,
        };
        ConnectionSettings unused = settings;
        foreach (SavedLogin login in ListPlaces().Where(place => place.Exists))
        {
            string? reason = ownTrust ?? FindObjection(login);
            if (reason is null)
            {
                if (await IsForNamedAsync(login).ConfigureAwait(false))
                {
                    return await UseAsync(login, settings).ConfigureAwait(false);
                }

                reason = "none of its nodes answers at that address";
                unused = unused with { FindLogin = () => ApplyAsync(settings) };
            }

            string hint = $"The login in {Path.GetFullPath(login.Root)} is not used, because {reason}.";
            unused = unused with { Origin = unused.Origin ?? hint };
        }

        return _named is null && ownTrust is null ? RequireNoRecord(unused) : unused;
    }

    /// <summary>Returns the login of this machine's node, whether or not that runs; or null.</summary>
    public SavedLogin? FindOfNode() =>
        ListPlaces().FirstOrDefault(login => login is { IsOfUser: false, Exists: true } && FindObjection(login) is null);

    private static bool HasEntries(string? directory) =>
        Directory.Exists(directory) && UserFiles.MayRead(directory) && Directory.EnumerateFileSystemEntries(directory).Any();

    private static IEnumerable<SavedLogin> LoginsOf(IEnumerable<RecordFile> records) =>
        records.Where(file => file.Node?.Locate() == Presence.Present).Select(file => SavedLogin.OfNode(file.Node!.Directory));

    /// <summary>The nodes that scripts have deleted must not hide the machine's own.</summary>
    private RecordFile[] ReadRecords()
    {
        RecordFile[] all =
        [
            .. RecordFile.List(folders).Where(file => file.IsTrusted && IsMeant(file))
                .OrderByDescending(file => file.WrittenAt)
                .DistinctBy(file => file.Node?.Listen),
        ];
        return Array.FindAll(all, file => all.Length == 1 || file.Port == _default.Port || file.Node?.IsDeleted != true);
    }

    private IEnumerable<SavedLogin> ListPlaces()
    {
        if (_data is not null)
        {
            yield return SavedLogin.OfNode(_data);
        }

        if (SavedLogin.OfUser(readVariable) is { } ofUser)
        {
            yield return ofUser;
        }

        if (_data is not null)
        {
            yield break;
        }

        foreach (string directory in new[] { folders.SystemData, folders.DefaultData }.OfType<string>())
        {
            yield return SavedLogin.OfNode(directory);
        }

        foreach (SavedLogin recorded in LoginsOf(ChooseRecords()))
        {
            yield return recorded;
        }
    }

    /// <summary>
    /// Without an address: the node on the default port, or else the only one. A script's own node comes before the latter.
    /// </summary>
    private RecordFile[] ChooseRecords()
    {
        RecordFile[] onPort = Array.FindAll(Records, file => file.Port == (_named?[0] ?? _default).Port);
        if (_named is not null || onPort.Length == 1)
        {
            return onPort;
        }

        return Records.Length == 1 && (_data is not null || !(HasEntries(folders.DefaultData) || IsDefaultOpen())) ? Records : [];
    }

    private bool IsMeant(RecordFile file) => _data is null || (file.Node is { } node && FullPaths.AreSame(node.Directory, _data));

    private bool IsDefaultOpen() => folders.DefaultNode is not null && new NodeProbe(_default, time).IsOpen();

    private bool IsOwn(string path) => UserFiles.Inspect(path) is { } entry && folders.TrustedUsers.Contains(entry.Owner);

    private string? FindObjection(SavedLogin login)
    {
        if (Array.Exists(_named ?? [], node => node.Scheme != Uri.UriSchemeHttps))
        {
            return "the address is not for HTTPS";
        }

        if (login.IsOfUser)
        {
            return _named is null && NamesDataDirectory ? "JOBNODE_DATA_DIR is set" : null;
        }

        string directory = Path.GetDirectoryName(login.Root)!;
        if (_data is null && directory == folders.DefaultData && !(IsOwn(directory) && IsOwn(login.Root)))
        {
            return "it belongs to another user, and JOBNODE_DATA_DIR does not name it";
        }

        string[] nodes = login.ReadNodes();
        bool isDisplaced =
            LoginsOf(Records.Where(file => file.Node is { } node && IsRival(SavedLogin.OfNode(node.Directory)))).Any();
        return isDisplaced ? "this machine has recorded another node at its address" : null;

        bool IsRival(SavedLogin other) => !FullPaths.AreSame(other.Root, login.Root)
            && NodeAddress.Split(UserFiles.ReadPublic(Path.Combine(other.Root, SavedLogin.NodesFile))).SequenceEqual(nodes);
    }

    /// <summary>
    /// Whether the addresses are saved ones, or lead to the login's cluster. A node's own login is for that node alone. This only
    /// chooses: each later connection is verified by itself.
    /// </summary>
    private async Task<bool> IsForNamedAsync(SavedLogin login)
    {
        if (_named?.Except(NodeAddress.OverHttps(login.ReadNodes())).Any() != true)
        {
            return true;
        }

        string?[] subjects =
            await Task.WhenAll(_named.Select(node => new NodeProbe(node, time).FetchSubjectAsync(login))).ConfigureAwait(false);
        if (login.IsOfUser)
        {
            return Array.Exists(subjects, subject => subject is not null);
        }

        return subjects is [{ } only]
            && only == NodeTrust.ReadCertificates(Path.Combine(login.Root, SavedLogin.CertificateFile))[0].Subject;
    }

    private async Task<ConnectionSettings> UseAsync(SavedLogin login, ConnectionSettings settings)
    {
        ConnectionSettings used = login.ApplyTo(settings, _named);
        var probe = new NodeProbe(_default, time);
        bool mayMeanDefault = _named is null && _data is null && used.Nodes.Any(node => node != _default) && IsDefaultOpen();
        if (mayMeanDefault && await probe.IsNodeAsync().ConfigureAwait(false)
            && await probe.FetchSubjectAsync(login).ConfigureAwait(false) is null)
        {
            settings.Warn($"the node at {_default.Authority} is not used. {used.Origin}");
        }

        return UsesSavedToken ? used : used with { Token = settings.Token };
    }

    /// <summary>If a recorded node is meant, whatever answers at the default address without TLS is another.</summary>
    private ConnectionSettings RequireNoRecord(ConnectionSettings settings)
    {
        if (ChooseRecords() is [var meant] && (_data is not null || meant.Port == _default.Port))
        {
            throw new JobNodeException(JobNodeException.Unreachable, WithReason(DescribeLoss(meant)));
        }

        // A node without a record may be starting at the default address, so that is still tried.
        if (Records is [var only] && only.Node?.Locate() != Presence.Present)
        {
            string loss = DescribeLoss(only);
            return settings with { Origin = WithReason(char.ToUpperInvariant(loss[0]) + loss[1..]), HasLostNode = true };
        }

        string directories = string.Join(" and ", Records.Select(file => file.Node?.Directory).OfType<string>());
        string hint = $"This machine's records name {directories}. To use such a node, set JOBNODE_DATA_DIR to it.";
        return directories.Length == 0 ? settings : settings with { Origin = WithReason(hint) };

        string WithReason(string text) => $"{text} {settings.Origin}".TrimEnd();
    }
}
