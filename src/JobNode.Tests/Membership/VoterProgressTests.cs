using JobNode.Membership.Voters;
using JobNode.Raft.Replication;

namespace JobNode.Tests.Membership;

public sealed class VoterProgressTests
{
    /// <summary>Each letter is a second in which the voter stored entries (s), a message failed (f), both happened (b), it was
    /// loading its data (l), or a message was in flight (.).</summary>
    [Theory]
    [InlineData("sfff", 3)]
    [InlineData("sfffs", 0)]
    [InlineData("bbbb", 0)] // A lossy link.
    [InlineData("s.........", 0)] // A long snapshot.
    [InlineData("s...f...f..", 8)] // Snapshots that do not fit on its disk.
    [InlineData("sffllllllll", 2)] // A restart.
    [InlineData("sfllfllfll", 3)] // A crash at the end of each load.
    public void Time_counts_against_a_voter_once_a_message_has_failed(string seconds, int stall) =>
        Assert.Equal(TimeSpan.FromSeconds(stall), Play(seconds).Stall);

    [Fact]
    public void A_voter_that_never_finishes_loading_is_not_excused_for_ever() =>
        Assert.Equal(TimeSpan.FromSeconds(7), Play(new string('l', (int)VoterProgress.MaxLoadTime.TotalSeconds + 7)).Stall);

    [Theory]
    [InlineData("s..", true)]
    [InlineData("s...", false)]
    [InlineData("slll", false)]
    [InlineData("fffs", true)]
    public void Only_recent_progress_shows_that_a_voter_is_storing(string seconds, bool isStoring) =>
        Assert.Equal(isStoring, Play(seconds).IsStoring);

    private static VoterProgress Play(string seconds)
    {
        var progress = new VoterProgress(TimeSpan.Zero);
        ReplicationCounts counts = default;
        foreach (char second in seconds)
        {
            counts = new(counts.Stored + (second is 's' or 'b' ? 1 : 0), counts.Failed + (second is 'f' or 'b' or 'l' ? 1 : 0));
            progress.Advance(TimeSpan.FromSeconds(1), counts, isLoading: second == 'l');
        }

        return progress;
    }
}
