using JobNode.Settings;

namespace JobNode.Security.Enrollment;

/// <summary><c>--compute-only</c> keeps a node from voting, but only its invitation decides what it is trusted with.</summary>
internal static class UnusedSigningKey
{
    public static string? FindWarning(NodeOptions options, string nodeId)
    {
        if (!options.ComputeOnly || NodeCredentials.Of(options)?.ReadIdentity() is not { IsComputeOnly: false })
        {
            return null;
        }

        var commands = new NodeCommands(options.StateFolders, options.DataDirectory);
        return "Despite --compute-only, this node has the CA's key, and its users are admins. To join without the key, run "
            + $"'jobnode members remove {nodeId}' on another machine, {commands.Rejoin(isComputeOnly: true)}.";
    }
}
