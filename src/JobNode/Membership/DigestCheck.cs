using Google.Protobuf;
using JobNode.Protocol;

namespace JobNode.Membership;

/// <summary>Notices if voters have different states. Only a bug, a faulty machine or a changed file can cause that.</summary>
internal static class DigestCheck
{
    /// <summary>Compares the voters at the latest log index that most of them have reported, and replaces the states in their
    /// reports by the result.</summary>
    public static void Compare(IReadOnlyCollection<Member> members)
    {
        (KeyValuePair<long, ByteString> State, Member Voter)[] latest = members
            .Where(member => member is { IsVoter: true, IsUnreachable: false })
            .SelectMany(voter => voter.StateDigests.Select(state => (State: state, Voter: voter)))
            .GroupBy(known => known.State.Key)
            .MaxBy(known => (known.Count(), known.Key))?.ToArray() ?? [];
        IGrouping<ByteString, Member>[] factions =
            [.. latest.GroupBy(known => known.State.Value, known => known.Voter).OrderByDescending(voters => voters.Count())];
        foreach (Member member in members)
        {
            member.Divergence = "";
            member.StateDigests.Clear();
        }

        if (factions.Length > 1)
        {
            bool hasMajority = 2 * factions[0].Count() > latest.Length;
            foreach (Member voter in factions.Skip(hasMajority ? 1 : 0).SelectMany(voters => voters))
            {
                voter.Divergence = hasMajority ? "fromMost" : "fromOthers";
            }
        }
    }
}
