using Google.Protobuf;
using JobNode.Protocol;

namespace JobNode.Membership;

/// <summary>Detects state divergence between voters, which only a bug, faulty hardware or a modified file can cause.</summary>
internal static class DigestCheck
{
    /// <summary>Compares the state digests of the reachable voters at the log index that the largest number of them have reported
    /// (the latest, on a tie). Sets <see cref="Member.Divergence"/> and clears the digests.</summary>
    public static void Compare(IReadOnlyCollection<Member> members)
    {
        (KeyValuePair<long, ByteString> State, Member Voter)[] latest = members
            .Where(member => member is { IsVoter: true, IsUnreachable: false })
            .SelectMany(voter => voter.StateDigests.Select(state => (State: state, Voter: voter)))
            .GroupBy(sample => sample.State.Key)
            .MaxBy(sample => (sample.Count(), sample.Key))?.ToArray() ?? [];
        IGrouping<ByteString, Member>[] groups =
            [.. latest.GroupBy(sample => sample.State.Value, sample => sample.Voter).OrderByDescending(voters => voters.Count())];
        foreach (Member member in members)
        {
            member.Divergence = "";
            member.StateDigests.Clear();
        }

        if (groups.Length > 1)
        {
            bool hasMajority = 2 * groups[0].Count() > latest.Length;
            foreach (Member voter in groups.Skip(hasMajority ? 1 : 0).SelectMany(voters => voters))
            {
                voter.Divergence = hasMajority ? "fromMost" : "fromOthers";
            }
        }
    }
}
