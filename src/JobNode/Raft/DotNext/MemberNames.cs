using DotNext.Net.Cluster;
using JobNode.Storage;
using Microsoft.AspNetCore.Connections;

namespace JobNode.Raft.DotNext;

/// <remarks>
/// Works around: DotNext identifies a member only by its endpoint. Addresses change, so that URI holds the voter's name instead,
/// which <see cref="RaftHttpTransport"/> resolves for each message.
/// </remarks>
internal static class MemberNames
{
    /// <summary>Returns the <see cref="VoterName"/> of a DotNext member. Unlike Authority, Host does not allocate.</summary>
    public static string NameOf(IClusterMember member)
    {
        Uri uri = ((UriEndPoint)member.EndPoint).Uri;
        return uri.IsDefaultPort ? uri.Host : uri.Authority;
    }
}
