using JobNode.Client.Security.Enrollment;
using JobNode.Client.Settings;
using JobNode.Platform;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Cli.Enrollment;

/// <summary>Keeps a command from taking the ports or the directory of a recorded node with other data, or with none.</summary>
internal sealed class RecordCheck(NodeOptions options, NodeVerb verb)
{
    private readonly NodeRecord _wanted = RecordWriter.Describe(options);

    /// <summary>False if the command has only inherited its ports from the record.</summary>
    public bool NamesPorts { get; init; } = true;

    /// <summary>Call this before anything is created in the data directory.</summary>
    /// <returns>A notice if a new cluster takes the place of a deleted node.</returns>
    /// <exception cref="CliException">The place is taken. That is no usage error: a service must try again, since its disk may
    /// only be mounted late.</exception>
    public string? RequireFree()
    {
        RecordFile[] rivals = [.. RecordFile.List(options.StateFolders).Where(IsRival).OrderByDescending(file => file.IsTrusted)];
        bool isRecorded = rivals.Any(file => file.IsTrusted && file.Node?.SharesDirectory(_wanted) == true);
        RecordFile[] objecting = Array.FindAll(rivals, file => (file.IsTrusted || !isRecorded) && !Allows(file));
        if (objecting is not [var first, ..])
        {
            return verb == NodeVerb.Init && Array.Find(rivals, IsDiscarded)?.Node is { } deleted
                ? $"the earlier node on port {deleted.Listen.Port} was deleted with {deleted.Directory}. This is a new cluster."
                : null;
        }

        string records = HumanFormat.List([.. objecting.Select(file => Shell.Quote(file.FullName))]);
        string second = isRecorded ? "" : " A second node needs its own --data-dir, --listen and --cluster-listen.";
        string message =
            $"{RecordAdvice.Describe(first, options.StateFolders)}{SuggestJoin(first)} To forget that node and start afresh in "
            + $"{_wanted.Directory}, stop it, and delete {records}.{second}";
        throw new CliException(message) { IsComplete = true };
    }

    /// <summary>An open node at the default address would get this machine's jobs, whichever interface the other has.</summary>
    private bool IsRival(RecordFile file) => file.Excludes(_wanted)
        || (verb == NodeVerb.Serve && !_wanted.IsEnrolled && file.Port == HostPort.DefaultApiPort
            && _wanted.Listen == new HostPort("127.0.0.1", file.Port));

    private bool Allows(RecordFile file)
    {
        if (!file.IsTrusted)
        {
            // Anybody may have planted it. So it only prevents a new cluster, as anybody can by holding the port.
            return file.Node is null || verb == NodeVerb.Join || _wanted.IsEnrolled || options.Peers.Count > 0
                || DataDirectory.HasState(_wanted.Directory);
        }

        if (file.Node is not { } node)
        {
            return _wanted.IsEnrolled || verb == NodeVerb.Join;
        }

        if (node.SharesDirectory(_wanted))
        {
            return AllowsInPlace(node) || (verb == NodeVerb.Init && IsDiscarded(file));
        }

        return AllowsElsewhere(node) || IsDiscarded(file);
    }

    private bool IsDiscarded(RecordFile file) =>
        NamesPorts && file.Node?.Cluster != _wanted.Cluster && RecordWriter.IsLeftover(file, options.StateFolders);

    /// <summary>An invitation says which cluster is meant. Data without credentials is a restored backup, or awaits a new CA.
    /// </summary>
    private bool AllowsInPlace(NodeRecord node) => verb switch
    {
        NodeVerb.Join => true,
        NodeVerb.Init when !_wanted.IsEnrolled => DataDirectory.HasState(_wanted.Directory),
        _ => node.Cluster == _wanted.Cluster,
    };

    private bool AllowsElsewhere(NodeRecord node)
    {
        Presence presence = node.Locate();
        bool hasMoved = node.Cluster == _wanted.Cluster && presence != Presence.Present;
        bool isGone = presence == Presence.Lost && !Directory.Exists(node.Directory);
        return hasMoved || (verb == NodeVerb.Join && isGone);
    }

    private string SuggestJoin(RecordFile file) =>
        verb == NodeVerb.Join && file.Node is { } node && node.Locate() != Presence.Lost
            ? $" To join it again, run {new NodeCommands(options.StateFolders, node.Directory).Quote("join INVITATION")}."
            : "";
}

internal enum NodeVerb
{
    Serve,
    Init,
    Join,
}
