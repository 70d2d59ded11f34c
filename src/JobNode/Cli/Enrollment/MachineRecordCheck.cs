using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Client.Http;
using JobNode.Client.Security.Enrollment;
using JobNode.Client.Settings;
using JobNode.Platform;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Settings.Text;
using JobNode.Storage;
using JobNode.Storage.Legacy;

namespace JobNode.Cli.Enrollment;

/// <summary>
/// Checks <c>serve</c>, <c>init</c> or <c>join</c> against the machine's records: files outside the data directories that say
/// which enrolled nodes this machine has. It refuses only a command that might found a new cluster by accident, as in an emptied
/// or wrong directory. Other conflicts get at most a notice.
/// </summary>
internal sealed class MachineRecordCheck(NodeOptions options, NodeVerb verb)
{
    private readonly MachineRecord _wanted = MachineRecordWriter.Describe(options);

    /// <summary>What is in the command's directory.</summary>
    private enum Contents
    {
        Credentials,

        /// <summary>A log or a restored backup, but no credentials.</summary>
        Data,

        /// <summary>Nothing, but the user has named the directory, or the node knows whom to join.</summary>
        Intended,

        /// <summary>Nothing, and the command may only have been typed in the wrong place.</summary>
        Unnamed,
    }

    /// <summary>Where a node with the command's directory or ports is recorded. The first kind that exists decides.</summary>
    private enum Recorded
    {
        Here,
        Elsewhere,

        /// <summary>See <see cref="MachineRecordWriter.IsLeftover"/>.</summary>
        Leftover,
    }

    private enum Outcome
    {
        Start,
        Inform,
        Refuse,
    }

    public bool NamesDirectory { get; init; }

    /// <summary>False if the command has only inherited its ports from the record.</summary>
    public bool NamesPorts { get; init; }

    private bool IsService => verb == NodeVerb.Serve && options.StateFolders.BelongsToService(_wanted.Directory);

    public static MachineRecordCheck Of(ParseResult parsed, NodeOptions options, NodeVerb verb, bool namesPorts = false)
    {
        IEnumerable<Option<string?>> flags = parsed.CommandResult.Command.Options.OfType<Option<string?>>();
        string? directory = parsed.GetValue(flags.First(flag => flag.Name == "--data-dir"));
        bool isFromImage = directory == LoginLookup.ImageData && parsed.Variables.Find("JOBNODE_DATA_DIR") == directory;
        return new MachineRecordCheck(options, verb)
        {
            NamesDirectory = directory is not null && !isFromImage,
            NamesPorts = namesPorts,
        };
    }

    /// <summary>Call this before anything is created in the data directory.</summary>
    /// <returns>Whether another node that still exists has these ports on record.</returns>
    /// <exception cref="CliException">The record refuses. That is no usage error: a service must try again, since its disk may
    /// only be mounted late.</exception>
    public bool Apply(Action<string> inform)
    {
        // Another user's record comes last, since anybody may have planted it.
        MachineRecordFile[] rivals =
            [.. MachineRecordFile.List(options.StateFolders).Where(IsRival).OrderBy(file => (!file.IsTrusted, Classify(file)))];
        if (rivals is not [var first, ..])
        {
            return false;
        }

        Outcome outcome = Decide(first);
        if (outcome == Outcome.Refuse)
        {
            string message = DescribeRefusal(first, rivals.Where(file => Decide(file) == Outcome.Refuse));
            throw new CliException(message) { IsComplete = true };
        }

        if (outcome == Outcome.Inform)
        {
            // A node without credentials never replaces the record, so each of its starts would say this.
            bool wouldRepeat = verb == NodeVerb.Serve && !_wanted.IsEnrolled && first.IsTrusted;
            string remedy = wouldRepeat ? $" To forget that node, delete {Shell.Quote(first.FullName)}." : "";
            inform(MachineRecordAdvice.Compare(first, _wanted) + remedy);
        }

        return Array.Exists(rivals, file => Classify(file) == Recorded.Elsewhere && file.Node?.IsDeleted != true);
    }

    private Outcome Decide(MachineRecordFile file) => (verb, ReadContents(), Classify(file)) switch
    {
        (_, Contents.Credentials, Recorded.Here) => Outcome.Start,
        (NodeVerb.Join, _, Recorded.Here) => Outcome.Start,
        (NodeVerb.Join, _, _) => Outcome.Inform,
        (NodeVerb.Init, Contents.Data, Recorded.Here) => Outcome.Start,
        (_, _, Recorded.Here) => Outcome.Refuse,
        (_, Contents.Unnamed, Recorded.Elsewhere) => Outcome.Refuse,
        (NodeVerb.Serve, _, Recorded.Leftover) => Outcome.Start,
        _ => Outcome.Inform,
    };

    private Contents ReadContents()
    {
        string path = _wanted.Directory;
        if (_wanted.IsEnrolled)
        {
            return Contents.Credentials;
        }

        if (DataDirectory.HasState(path))
        {
            return Contents.Data;
        }

        bool isNamed = NamesDirectory && !IsService;
        bool knowsCluster = options.Peers.Count > 0 || DataDirectory.KnowsCluster(path) || LegacyDirectory.Is(path);
        return isNamed || (verb == NodeVerb.Serve && knowsCluster) ? Contents.Intended : Contents.Unnamed;
    }

    private Recorded Classify(MachineRecordFile file)
    {
        bool isLeftover = MachineRecordWriter.IsLeftover(file, options.StateFolders);
        if (file is not { IsTrusted: true, Node: { } node } || !node.SharesDirectory(_wanted))
        {
            return isLeftover ? Recorded.Leftover : Recorded.Elsewhere;
        }

        if (_wanted.IsEnrolled)
        {
            return node.Cluster == _wanted.Cluster ? Recorded.Here : Recorded.Elsewhere;
        }

        // Let a script run 'init' again in the directory of its deleted node. It is recognized by its explicit --listen; any
        // other command would only inherit the ports from the record.
        bool startsOver = isLeftover && verb == NodeVerb.Init && NamesPorts;
        return startsOver ? Recorded.Leftover : Recorded.Here;
    }

    private bool IsRival(MachineRecordFile file)
    {
        // A node without credentials at the default address conflicts with any recorded node on that port, even one on another
        // interface: it would receive the jobs that this machine's clients mean for the recorded node.
        bool takesDefault = verb == NodeVerb.Serve && !_wanted.IsEnrolled && file.Port == HostPort.DefaultApiPort
            && _wanted.Listen == new HostPort("127.0.0.1", file.Port);
        return (file.IsTrusted || file.Node is not null) && (file.Excludes(_wanted) || takesDefault);
    }

    private string DescribeRefusal(MachineRecordFile first, IEnumerable<MachineRecordFile> objecting)
    {
        string records = HumanFormat.List([.. objecting.Select(file => Shell.Quote(file.FullName))]);
        if (verb == NodeVerb.Init && Classify(first) == Recorded.Here
            && MachineRecordAdvice.IsDiscarded(first, options.StateFolders))
        {
            return $"this machine's node on port {first.Port} has lost its data in {_wanted.Directory}. To start afresh, delete "
                + $"{records}. If you need that node, or it still runs, see "
                + $"{Manual.Link("docs/machines.md#the-machines-record")}.";
        }

        string naming = Classify(first) == Recorded.Here || IsService
            ? ""
            : " To found another cluster, name its directory with --data-dir.";
        return $"{MachineRecordAdvice.Describe(first, options.StateFolders)}{naming} To forget that node and start afresh in "
            + $"{_wanted.Directory}, stop it, and delete {records}.";
    }
}

internal enum NodeVerb
{
    Serve,
    Init,
    Join,
}
