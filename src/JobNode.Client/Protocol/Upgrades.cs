namespace JobNode.Client.Protocol;

/// <summary>Which versions may run beside this one, as nodes of its cluster or as the cluster of its CLI.</summary>
internal static class Upgrades
{
    /// <summary>The floor. When it rises, FloorTests names the copies that must follow.</summary>
    public const string Oldest = "0.35";

    /// <summary>What everything says that meets an older node.</summary>
    public const string Advice = $"Stop all nodes and start them with this version, or upgrade the cluster to {Oldest} first.";

    public static bool IsTooOld(string? version) =>
        Version.TryParse(version, out Version? parsed) && parsed < new Version(Oldest);

    /// <summary>Returns a clause about an older node, followed by the advice.</summary>
    /// <param name="version">Null if the node does not say.</param>
    public static string DescribeOld(string? version = null) =>
        $"it runs {(version is null ? "a jobnode" : $"jobnode {version}, which is")} older than {Oldest}. {Advice}";
}
