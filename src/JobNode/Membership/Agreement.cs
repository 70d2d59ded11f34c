using Google.Protobuf;
using JobNode.Protocol;

namespace JobNode.Membership;

/// <summary>Notices if voters have different states. Only a bug, a faulty machine or a changed file can cause that.</summary>
internal static class Agreement
{
    /// <summary>Compares the voters at the latest log index that most of them have reported, and replaces the states in their
    /// reports by the result.</summary>
    public static void Judge(IReadOnlyCollection<Member> members)
    {
        (KeyValuePair<long, ByteString> State, Member Voter)[] latest = members
            .Where(member => member is { IsVoter: true, IsSilent: false })
            .SelectMany(voter => voter.States.Select(state => (State: state, Voter: voter)))
            .GroupBy(known => known.State.Key)
            .MaxBy(known => (known.Count(), known.Key))?.ToArray() ?? [];
        IGrouping<ByteString, Member>[] opinions =
            [.. latest.GroupBy(known => known.State.Value, known => known.Voter).OrderByDescending(voters => voters.Count())];
        foreach (Member member in members)
        {
            member.Difference = "";
            member.States.Clear();
        }

        if (opinions.Length > 1)
        {
            bool hasMajority = 2 * opinions[0].Count() > latest.Length;
            foreach (Member voter in opinions.Skip(hasMajority ? 1 : 0).SelectMany(voters => voters))
            {
                voter.Difference = hasMajority ? "fromMost" : "fromOthers";
            }
        }
    }
}
