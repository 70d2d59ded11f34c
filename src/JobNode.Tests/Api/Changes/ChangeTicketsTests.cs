using JobNode.Api.Changes;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Api.Changes;

public sealed class ChangeTicketsTests
{
    [Theory]
    [InlineData(1, false)]
    [InlineData(2, true)]
    [InlineData(3, true)]
    public void Changes_start_in_the_order_of_their_tickets_and_only_a_slow_one_is_refused(int seed, bool hasDelays)
    {
        var time = new FakeTimeProvider();
        using var changeTickets = new ChangeTickets(time);
        var random = new Random(seed);
        var onTheirWay = new List<(int Place, string Ticket)>();
        var started = new List<int>();
        (int accepted, int refused) = (0, 0);
        for (int place = 0; place < 2_000; place++)
        {
            if (random.Next(10) == 0)
            {
                Send(place, ticket: null);
            }
            else
            {
                onTheirWay.Insert(random.Next(onTheirWay.Count + 1), (place, changeTickets.Issue(term: 1)));
            }

            for (; onTheirWay.Count > 0 && random.Next(2) == 0; onTheirWay.RemoveAt(0))
            {
                Send(onTheirWay[0].Place, onTheirWay[0].Ticket);
                Assert.False(TrySend(-1, onTheirWay[0].Ticket, term: 1));
            }

            time.Advance(hasDelays ? ChangeTickets.Grace / 10 : TimeSpan.Zero);
        }

        Assert.False(TrySend(-1, changeTickets.Issue(term: 1), term: 2));
        time.Advance(ChangeTickets.Grace);
        Assert.Equal(started.Order(), started);
        Assert.Equal((accepted, hasDelays), (started.Count, refused > 0));

        void Send(int place, string? ticket) => _ = TrySend(place, ticket, term: 1) ? accepted++ : refused++;

        bool TrySend(int place, string? ticket, long term) => changeTickets.TryStart(ticket, term, () => Start(place), out _);

        Task<int> Start(int place)
        {
            started.Add(place);
            return Task.FromResult(place);
        }
    }
}
