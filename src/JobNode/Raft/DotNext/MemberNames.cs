using DotNext.Net.Cluster;
using JobNode.Storage;
using Microsoft.AspNetCore.Connections;

namespace JobNode.Raft.DotNext;

internal static class MemberNames
{
    /// <summary>Returns the <see cref="VoterName"/> of a DotNext member. Unlike Authority, Host does not allocate.</summary>
    public static string NameOf(IClusterMember member)
    {
        Uri uri = ((UriEndPoint)member.EndPoint).Uri;
        return uri.IsDefaultPort ? uri.Host : uri.Authority;
    }
}
