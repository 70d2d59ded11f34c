using JobNode.Client.Http;
using JobNode.Client.Platform;
using JobNode.Client.Settings;

namespace JobNode.Client.Security.Enrollment;

/// <summary>What a machine remembers about an enrolled node, outside its data directory. Nothing in it is secret.</summary>
/// <param name="Directory">The full path of the data directory.</param>
/// <param name="Cluster">The fingerprint of the CA, which outlasts a restore. It is empty without credentials.</param>
/// <param name="IsComputeOnly">Whether its invitation was for a compute-only node.</param>
/// <param name="Listen">The API's listen address.</param>
/// <param name="ClusterListen">The listen address for other nodes.</param>
/// <param name="Machine">See <see cref="StateFolders.MachineId"/>.</param>
/// <param name="Mount">The mount point of the directory. It is empty in a record of 0.27.</param>
internal sealed record MachineRecord(
    string Directory, string Cluster, bool IsComputeOnly, HostPort Listen, HostPort ClusterListen, string Machine, string Mount)
{
    public bool IsEnrolled => Cluster.Length > 0;

    public bool IsMounted => Mount == MountOf(Directory);

    /// <summary>Whether the directory is gone although its disk is mounted.</summary>
    public bool IsDeleted => !Path.Exists(Directory) && Locate() == Presence.Lost && IsMounted;

    /// <summary>The directory comes last, since its name may have line breaks.</summary>
    public string Text => $"cluster {Cluster}\nkind {(IsComputeOnly ? "compute-only" : "node")}\nlisten {Listen}\n"
        + $"cluster-listen {ClusterListen}\nmachine {Machine}\nmount {Mount}\ndata-dir {Directory}\n";

    /// <summary>Ignores the fields that a later version has added.</summary>
    /// <returns>Null if the text is damaged.</returns>
    public static MachineRecord? Parse(string text)
    {
        if (text.Split("\ndata-dir ", 2) is not [var head, [.. var directory, '\n']]
            || !Path.IsPathFullyQualified(directory)
            || text.Contains('\0'))
        {
            return null;
        }

        var fields = head.Split('\n').Select(line => line.Split(' ', 2)).ToLookup(parts => parts[0], parts => parts[^1]);
        if (Read("cluster") is not { Length: > 0 } cluster
            || !HostPort.TryParse(Read("listen"), null, out HostPort listen, out _)
            || !HostPort.TryParse(Read("cluster-listen"), null, out HostPort clusterListen, out _))
        {
            return null;
        }

        return new(directory, cluster, Read("kind") == "compute-only", listen, clusterListen, Read("machine"), Read("mount"));

        string Read(string name) => fields[name].FirstOrDefault("");
    }

    public static string MountOf(string directory) => FullPaths.MountPointOf(directory).ReplaceLineEndings("?");

    public bool SharesDirectory(MachineRecord other) => FullPaths.AreSame(Directory, other.Directory);

    /// <summary>Whether the two could not run at the same time.</summary>
    public bool Excludes(MachineRecord other) =>
        SharesDirectory(other) || Occupies(other.Listen) || Occupies(other.ClusterListen);

    /// <summary>Looks for the node in its directory.</summary>
    public Presence Locate()
    {
        string ca = SavedLogin.OfNode(Directory).CaPath;
        if (!UserFiles.MayRead(FullPaths.NearestExisting(ca)))
        {
            return Presence.Hidden;
        }

        if (!File.Exists(ca))
        {
            return Presence.Lost;
        }

        return SavedLogin.OfNode(Directory).ReadCluster() == Cluster ? Presence.Present : Presence.Replaced;
    }

    private bool Occupies(HostPort address) => address.Port != 0 && new[] { Listen, ClusterListen }.Any(own =>
        own.Port == address.Port && (own.IsWildcard || address.IsWildcard || own.Host == address.Host));
}

internal enum Presence
{
    Present,

    /// <summary>This user may not look into the directory.</summary>
    Hidden,

    /// <summary>The directory is gone, or has no credentials.</summary>
    Lost,

    /// <summary>The directory has the credentials of another cluster.</summary>
    Replaced,
}
