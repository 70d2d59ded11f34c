using JobNode.Chaos.Load;

namespace JobNode.Tests.Histories;

public sealed class ElectionWatchTests
{
    private const double Open = double.PositiveInfinity;

    [Fact]
    public async Task An_election_lies_between_the_last_answer_of_all_nodes_and_the_first_of_its_winner()
    {
        using var http = new HttpClient();
        await using var watch = new ElectionWatch(http, [], () => 0);
        watch.Note(0, 1, term: 1, isInOffice: true, isComplete: true);
        watch.Note(2, 3, term: 1, isInOffice: false, isComplete: true);

        // The node that does not answer may have been elected.
        watch.Note(4, 5, term: 1, isInOffice: false, isComplete: false);
        watch.Note(6, 7, term: 2, isInOffice: false, isComplete: true);
        Assert.Equal([(0, 1), (2, Open)], watch.Periods);

        watch.Note(8, 9, term: 2, isInOffice: true, isComplete: false);
        watch.Note(10, 11, term: 4, isInOffice: true, isComplete: true);
        watch.Note(12, 13, term: 4, isInOffice: false, isComplete: true);
        Assert.Equal([(0, 1), (2, 11), (12, Open)], watch.Periods);
    }
}
