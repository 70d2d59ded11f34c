using JobNode.Chaos.Load;

namespace JobNode.Tests.Histories;

public sealed class ElectionMonitorTests
{
    private const double Open = double.PositiveInfinity;

    [Fact]
    public async Task An_election_lies_between_the_last_answer_of_all_nodes_and_the_first_of_its_winner()
    {
        using var http = new HttpClient();
        await using var watch = new ElectionMonitor(http, [], () => 0);
        watch.Record(0, 1, term: 1, isServing: true, isComplete: true);
        watch.Record(2, 3, term: 1, isServing: false, isComplete: true);

        // The node that does not answer may have been elected.
        watch.Record(4, 5, term: 1, isServing: false, isComplete: false);
        watch.Record(6, 7, term: 2, isServing: false, isComplete: true);
        Assert.Equal([(0, 1), (2, Open)], watch.Intervals);

        watch.Record(8, 9, term: 2, isServing: true, isComplete: false);
        watch.Record(10, 11, term: 4, isServing: true, isComplete: true);
        watch.Record(12, 13, term: 4, isServing: false, isComplete: true);
        Assert.Equal([(0, 1), (2, 11), (12, Open)], watch.Intervals);
    }
}
