using JobNode.Jobs;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Queries;
using JobNode.Tests.Support;

namespace JobNode.Tests.Jobs.Queries;

public sealed class EnqueueTimeIndexTests
{
    [Theory]
    [Seeds(6, quick: 1, First = 0)]
    public void It_behaves_like_a_sorted_set_under_random_inserts_and_removals(int seed)
    {
        var random = new Random(seed);
        var jobs = new Table<JobRecord>();
        var order = new EnqueueTimeIndex(jobs);
        var model = new SortedDictionary<EnqueueTime, int>();
        for (int step = 1; step <= 60; step++)
        {
            // Usually append, as an enqueue does; sometimes insert anywhere, as a snapshot restore does.
            int ms = random.Next(4) == 0 ? random.Next(step) : step;
            for (int left = random.Next(1_500); left > 0; left--)
            {
                var job = new JobRecord { Id = (UInt128)random.NextInt64() + 1, EnqueuedMs = ms };
                int slot = jobs.Add(job);
                order.Add(slot);
                model.Add(new EnqueueTime((ulong)ms, job.Id), slot);
            }

            RemoveSome(random, jobs, order, model);
            string where = $"seed {seed}, step {step}";
            Assert.True(model.Values.SequenceEqual(order.Scan(default, isBackward: false)), where);
            var from = new EnqueueTime((ulong)random.Next(step + 2), (UInt128)random.NextInt64());
            Assert.True(
                model.Where(job => job.Key.CompareTo(from) >= 0).Select(job => job.Value)
                    .SequenceEqual(order.Scan(from, isBackward: false)),
                where);
            Assert.True(
                model.Where(job => job.Key.CompareTo(from) < 0).Select(job => job.Value).Reverse()
                    .SequenceEqual(order.Scan(from, isBackward: true)),
                where);
        }
    }

    private static void RemoveSome(
        Random random, Table<JobRecord> jobs, EnqueueTimeIndex order, SortedDictionary<EnqueueTime, int> model)
    {
        KeyValuePair<EnqueueTime, int>[] all = [.. model];
        if (random.Next(2) == 0)
        {
            random.Shuffle(all);
        }

        foreach ((EnqueueTime time, int slot) in all.Take(random.Next(1_500)))
        {
            order.Remove(slot);
            jobs.Remove(slot);
            model.Remove(time);
        }
    }
}
