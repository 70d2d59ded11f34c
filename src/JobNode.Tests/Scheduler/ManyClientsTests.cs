namespace JobNode.Tests.Scheduler;

public sealed class ManyClientsTests
{
    private const int Clients = 5_000;

    /// <summary>Every tenth client has five times the backlog, and sends all of it first.</summary>
    [Fact]
    public void Five_thousand_clients_get_equal_shares()
    {
        var cluster = new SimulatedCluster();
        cluster.Join(threads: 8, lanes: 64, chainRate: 5e6, fullRate: 2e8);
        foreach (int client in Enumerable.Range(0, Clients).OrderBy(client => client % 10))
        {
            for (int job = 0; job < (client % 10 == 0 ? 50 : 10); job++)
            {
                cluster.Enqueue(client, 50_000);
            }
        }

        cluster.Run(seconds: 6);

        int[] started = [.. cluster.Jobs.GroupBy(job => job.Client).Select(jobs => jobs.Count(job => job.StartedAt is not null))];
        Assert.Equal(Clients, cluster.Tables.Clients.Count);
        Assert.InRange(started.Min(), 2, 9);
        Assert.InRange(started.Max() - started.Min(), 0, 1);
        Assert.InRange(cluster.Dispatcher.Jobs.All.Count(), 0, 5 * Clients);
    }

    [Fact]
    public void A_client_that_takes_over_the_number_of_a_forgotten_one_is_served()
    {
        var cluster = new SimulatedCluster();
        cluster.Join(threads: 1, lanes: 4, chainRate: 5e6, fullRate: 1e7);
        for (int client = 0; client < 3; client++)
        {
            for (int job = 0; job < 100; job++)
            {
                cluster.Enqueue(client, 1_000);
            }

            cluster.Run(seconds: 10);
            Assert.Equal(0, Assert.Single(cluster.Tables.Clients.All).Number);
            Assert.False(cluster.HasWork);
            cluster.ExpireResults();
        }
    }
}
