namespace JobNode.Jobs;

/// <summary>What users and operators have stored in a cluster, and would lose with its log.</summary>
[Flags]
internal enum Holdings
{
    None = 0,

    /// <summary>Jobs in any state, including the history that is retained.</summary>
    Jobs = 1,

    Pauses = 2,
    Tokens = 4,

    /// <summary>The last stored token has been removed, but the API stays closed.</summary>
    TokenRequirement = 8,

    Settings = 16,

    /// <summary>The CA of <c>jobnode init</c>, with its invitations and enrolled nodes.</summary>
    Authority = 32,
}
