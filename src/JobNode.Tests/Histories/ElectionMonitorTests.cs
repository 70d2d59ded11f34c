using JobNode.Chaos.Load;

namespace JobNode.Tests.Histories;

public sealed class ElectionMonitorTests
{
    private const double Open = double.PositiveInfinity;

    [Fact]
    public async Task An_election_lies_between_the_last_complete_poll_and_the_first_read_that_its_winner_serves()
    {
        using var http = new HttpClient();
        await using var monitor = new ElectionMonitor(http, [], () => 0);
        monitor.Record(0, 1, term: 1, isServing: true, isComplete: true);
        monitor.Record(2, 3, term: 1, isServing: false, isComplete: true);

        // The unreachable node may have been elected.
        monitor.Record(4, 5, term: 1, isServing: false, isComplete: false);
        monitor.Record(6, 7, term: 2, isServing: false, isComplete: true);
        Assert.Equal([(0, 1), (2, Open)], monitor.Intervals);

        monitor.Record(8, 9, term: 2, isServing: true, isComplete: false);
        monitor.Record(10, 11, term: 4, isServing: true, isComplete: true);
        monitor.Record(12, 13, term: 4, isServing: false, isComplete: true);
        Assert.Equal([(0, 1), (2, 11), (12, Open)], monitor.Intervals);
    }
}
