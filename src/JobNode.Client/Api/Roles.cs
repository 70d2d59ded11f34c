namespace JobNode.Client.Api;

/// <summary>A node in a status. Its role is a string, so that a client can read one that a later version adds.</summary>
internal interface IHasRole
{
    string Role { get; }
}

internal static class Roles
{
    public const string Leader = "leader";
    public const string Voter = "voter";
    public const string Worker = "worker";

    public static string Of(bool isLeader, bool isVoter)
    {
        if (isLeader)
        {
            return Leader;
        }

        return isVoter ? Voter : Worker;
    }

    extension(IHasRole node)
    {
        public bool IsLeader => node.Role == Leader;

        /// <summary>Whether it votes, as the leader does too.</summary>
        public bool IsVoter => node.Role != Worker;
    }
}
