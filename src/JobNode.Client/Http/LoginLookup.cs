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
    /// <summary>The container image sets <c>JOBNODE_DATA_DIR</c> to this.</summary>
    public const string ImageData = "/data";

    private readonly string? _data = readVariable("JOBNODE_DATA_DIR");
    private readonly Uri[]? _named = addresses is null ? null : NodeAddress.ParseList(addresses, "https");
    private readonly Uri _default = NodeAddress.Parse(folders.DefaultNode ?? NodeAddress.Default, "https")!;

    /// <summary>False if the user wants no token but the one in the settings, even if that is none.</summary>
    public bool UsesSavedToken { get; init; } = true;

    /// <summary>Says why a recorded node has no login, and what to do.</summary>
    public Func<MachineRecordFile, string> DescribeLoss { get; init; } = file =>
        $"This machine's node on port {file.Port} has no credentials that this user can read. 'jobnode status' says what to do.";

    /// <summary>The container image sets the variable even if no node runs.</summary>
    public bool NamesDataDirectory => _data is not null && (_data != ImageData || HasEntries(_data));

    private MachineRecordFile[] Records => field ??= ReadRecords();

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
            string? reason = ownTrust ?? await FindObjectionAsync(login).ConfigureAwait(false);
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

        return _named is null && ownTrust is null ? await RequireNoRecordAsync(unused).ConfigureAwait(false) : unused;
    }

    /// <summary>Returns the login of this machine's node, whether or not that runs; or null.</summary>
    public async Task<SavedLogin?> FindOfNodeAsync()
    {
        foreach (SavedLogin login in ListPlaces().Where(place => place is { IsOfUser: false, Exists: true }))
        {
            if (await FindObjectionAsync(login).ConfigureAwait(false) is null)
            {
                return login;
            }
        }

        return null;
    }

    private static bool HasEntries(string? directory) =>
        Directory.Exists(directory) && UserFiles.MayRead(directory) && Directory.EnumerateFileSystemEntries(directory).Any();

    private static IEnumerable<SavedLogin> LoginsOf(IEnumerable<MachineRecordFile> records) =>
        records.Where(file => file.Node?.Locate() == Presence.Present).Select(file => SavedLogin.OfNode(file.Node!.Directory));

    /// <summary>Records with one address are of nodes that take turns there, or of cloned machines that share a home.</summary>
    private static bool HaveOneAddress(IEnumerable<MachineRecordFile> records) =>
        !records.DistinctBy(file => file.Node?.Listen).Skip(1).Any();

    /// <summary>The newest comes first. The nodes that scripts have deleted must not hide the machine's own.</summary>
    private MachineRecordFile[] ReadRecords()
    {
        MachineRecordFile[] all =
        [
            .. MachineRecordFile.List(folders).Where(file => file.IsTrusted && IsMeant(file))
                .OrderByDescending(file => file.WrittenAt)
                .DistinctBy(file => file.Node?.Directory),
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
    private MachineRecordFile[] ChooseRecords()
    {
        MachineRecordFile[] onPort = Array.FindAll(Records, file => file.Port == (_named?[0] ?? _default).Port);
        IEnumerable<MachineRecordFile> present = onPort.Where(file => file.Node?.Locate() == Presence.Present);
        if (_named is not null || (onPort.Length > 0 && HaveOneAddress(present)))
        {
            return onPort;
        }

        bool isOnlyNode = Records.Length > 0 && HaveOneAddress(Records);
        return isOnlyNode && (_data is not null || !(HasEntries(folders.DefaultData) || IsDefaultOpen())) ? Records : [];
    }

    private bool IsMeant(MachineRecordFile file) =>
        _data is null || (file.Node is { } node && FullPaths.AreSame(node.Directory, _data));

    private bool IsDefaultOpen() => folders.DefaultNode is not null && new NodeProbe(_default, time).IsOpen();

    private bool IsOwn(string path) => UserFiles.Inspect(path) is { } entry && folders.TrustedUsers.Contains(entry.Owner);

    private async Task<string?> FindObjectionAsync(SavedLogin login)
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

        // A record may be stale, so the node that answers decides.
        string[] nodes = login.ReadNodes();
        SavedLogin[] recorded = [.. LoginsOf(Records.Where(file => _data is null && SharesAddress(file.Node)))];
        if (recorded.Length == 0)
        {
            return null;
        }

        return await new NodeProbe(NodeAddress.OverHttps(nodes)[0], time).IsNodeOfAsync(login).ConfigureAwait(false) switch
        {
            false => "another node answers at its address",
            null when !Array.Exists(recorded, other => FullPaths.AreSame(other.Root, login.Root)) =>
                "this machine has recorded another node at its address",
            _ => null,
        };

        bool SharesAddress(MachineRecord? node) => node is not null && nodes.SequenceEqual(
            NodeAddress.Split(UserFiles.ReadPublic(Path.Combine(SavedLogin.OfNode(node.Directory).Root, SavedLogin.NodesFile))));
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

        NodeProbe[] probes = Array.ConvertAll(_named, node => new NodeProbe(node, time));
        if (login.IsOfUser)
        {
            bool[] found = await Task.WhenAll(probes.Select(probe => probe.IsInClusterAsync(login))).ConfigureAwait(false);
            return found.Contains(true);
        }

        return probes is [var only] && await only.IsNodeOfAsync(login).ConfigureAwait(false) == true;
    }

    private async Task<ConnectionSettings> UseAsync(SavedLogin login, ConnectionSettings settings)
    {
        ConnectionSettings used = login.ApplyTo(settings, _named);
        var probe = new NodeProbe(_default, time);
        bool mayMeanDefault = _named is null && _data is null && used.Nodes.Any(node => node != _default) && IsDefaultOpen();
        if (mayMeanDefault && await probe.IsNodeAsync().ConfigureAwait(false)
            && !await probe.IsInClusterAsync(login).ConfigureAwait(false))
        {
            settings.Warn($"the node at {_default.Authority} is not used. {used.Origin}");
        }

        return UsesSavedToken ? used : used with { Token = settings.Token };
    }

    /// <summary>If a recorded node is meant but has no login, only a node without TLS can still be used in its place.</summary>
    private async Task<ConnectionSettings> RequireNoRecordAsync(ConnectionSettings settings)
    {
        if (ChooseRecords() is [var meant, ..] && (_data is not null || meant.Port == _default.Port))
        {
            var probe = new NodeProbe(_default, time);
            if (_data is not null || !IsDefaultOpen() || !await probe.IsPlainNodeAsync().ConfigureAwait(false))
            {
                throw new JobNodeException(JobNodeException.Unreachable, WithReason(DescribeLoss(meant)));
            }

            if (LoginsOf([meant]).FirstOrDefault() is { } stopped)
            {
                string notice = $"this machine's node in {meant.Node!.Directory} is not running, and another answers at "
                    + $"{_default.Authority}, without TLS.";
                if (settings.Token is not null && settings.Token == stopped.ReadToken())
                {
                    throw new JobNodeException(JobNodeException.Unreachable, $"{notice} It does not get that node's token.");
                }

                settings.Warn($"{notice} That one is used.");
            }

            // The user's token may be for the recorded node, so this one gets it only if it asks for one.
            return settings.Token is { } token
                ? settings with { Token = null, ReadToken = settings.ReadToken ?? (() => token) }
                : settings;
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
