using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Tests.Jobs.Collections;

public sealed class SequenceQueueTests
{
    [Fact]
    public void The_leading_items_are_counted_across_gaps_and_tags()
    {
        var queue = new SequenceQueue();
        Assert.Equal(0, queue.CountWhile(_ => true));
        List<int> kept = [];
        for (int slot = 0; slot < 4_096; slot++)
        {
            ulong sequence = queue.Append(slot);
            queue.SetState(sequence, slot % 2 == 0 ? SequenceQueue.Hidden : default);
            if (slot % 7 == 1 || slot is < 1_500 or (> 2_000 and < 3_000))
            {
                queue.Remove(sequence, slot);
            }
            else
            {
                kept.Add(slot);
            }
        }

        for (int end = 0; end <= 4_096; end += 32)
        {
            Assert.Equal(kept.Count(slot => slot < end), queue.CountWhile(slot => slot < end));
        }
    }

    [Fact]
    public void It_behaves_like_a_sorted_dictionary_over_many_chunks()
    {
        for (int seed = 0; seed < 30; seed++)
        {
            var random = new Random(seed);
            var queue = new SequenceQueue();
            var model = new SortedDictionary<ulong, int>();
            for (int step = 0; step < 300; step++)
            {
                int count = random.Next(1, 900);
                for (int i = 0; i < count && random.Next(2) == 0; i++)
                {
                    model.Add(queue.Next, i);
                    queue.Append(i);
                }

                RemoveSome(random, queue, model, count);
                CheckEnds(random, queue, model, $"seed {seed}, step {step}");
            }
        }
    }

    [Fact]
    public void Newer_jobs_can_be_removed_before_an_old_one()
    {
        var queue = new SequenceQueue();
        queue.Append(7);
        for (int i = 0; i < 1_000_000; i++)
        {
            queue.Remove(queue.Append(i), i);
        }

        Assert.True(queue.TryNext(0, out ulong sequence, out int slot));
        Assert.Equal((0UL, 7), (sequence, slot));
        Assert.True(queue.TryPrevious(queue.Next, out sequence, out _));
        Assert.Equal(0UL, sequence);
        Assert.False(queue.TryNext(1, out _, out _));
    }

    [Fact]
    public void The_items_of_a_queue_can_be_restored_in_any_order()
    {
        for (int seed = 0; seed < 100; seed++)
        {
            var random = new Random(seed);
            ulong first = (ulong)random.Next(20_000);
            ulong next = first + (ulong)random.Next(1, 30_000);
            HashSet<ulong> living = [first];
            for (int i = random.Next(200); i > 0; i--)
            {
                living.Add(first + (ulong)random.NextInt64((long)(next - first)));
            }

            ulong[] order = [.. living];
            random.Shuffle(order);
            var queue = new SequenceQueue();
            queue.BeginRestore(first, next);
            foreach (ulong sequence in order)
            {
                Assert.True(queue.Restore(sequence, (int)sequence), $"seed {seed}: cannot restore {sequence}");
            }

            Assert.Equal((living.Count, first, next), (queue.Count, queue.First, queue.Next));
            Assert.All(living, sequence => Assert.Equal((int)sequence, queue.SlotAt(sequence)));
        }
    }

    [Fact]
    public void A_search_crosses_any_gap_and_any_run_of_other_states_in_a_few_steps()
    {
        const ulong Age = 1_000_000_000_000;
        var queue = new SequenceQueue();
        queue.BeginRestore(0, Age);
        Assert.True(queue.Restore(0, slot: 0));
        queue.SetState(0, JobState.Pending);
        for (int slot = 1; slot <= 100_000; slot++)
        {
            queue.SetState(queue.Append(slot), slot < 100_000 ? JobState.Pulled : JobState.Completed);
        }

        ulong cursor = 0;
        Assert.True(queue.TryStep(isBackward: false, ref cursor, out int newest, JobState.Completed));
        Assert.True(queue.TryStep(isBackward: true, ref cursor, out int oldest, JobState.Pending));
        Assert.Equal((0, 100_000), (oldest, newest));
        Assert.InRange(queue.ScanSteps, 1, 30);
    }

    [Theory]
    [InlineData(9)]
    [InlineData(16)]
    [InlineData(27)]
    [InlineData(63)]
    public void Every_filter_finds_what_a_plain_scan_finds_at_any_age(int bits)
    {
        var random = new Random(bits);
        var queue = new SequenceQueue();
        var model = new SortedList<ulong, JobState>();
        queue.BeginRestore(0, (1UL << bits) - 100);
        for (int i = 0; i < 200; i++)
        {
            ulong sequence = (ulong)random.NextInt64((long)queue.Next) >> random.Next(bits);
            Assert.Equal(model.TryAdd(sequence, JobState.None), queue.Restore(sequence, slot: 1));
        }

        while (model.Count > 0)
        {
            ulong sequence = model.Keys[random.Next(model.Count)];
            var state = (JobState)random.Next(6);
            queue.SetState(sequence, state);
            model[sequence] = state;
            int change = random.Next(10);
            if (change == 0)
            {
                queue.Remove(sequence, slot: 1);
                model.Remove(sequence);
            }
            else if (change < 5)
            {
                model.Add(queue.MoveToBack(sequence), state);
                model.Remove(sequence);
            }

            CheckFilter(queue, model, sequence + (ulong)random.Next(2), (JobState)random.Next(5), random.Next(2) == 0);
            CheckFilter(queue, model, (ulong)random.NextInt64() >> random.Next(64), SequenceQueue.Hidden, skipHidden: false);
        }
    }

    private static void CheckFilter(
        SequenceQueue queue, SortedList<ulong, JobState> model, ulong from, JobState state, bool skipHidden)
    {
        ulong?[] matches = [.. model.Where(item => Matches(item.Value)).Select(item => item.Key)];
        bool hasNext = queue.TryNext(from, out ulong next, out _, state, skipHidden);
        Assert.Equal(Array.Find(matches, sequence => sequence >= from), hasNext ? next : null);
        ulong previous = from;
        bool hasPrevious = queue.TryStep(isBackward: true, ref previous, out _, state, skipHidden);
        Assert.Equal(Array.FindLast(matches, sequence => sequence < from), hasPrevious ? previous : null);

        bool Matches(JobState tag) => tag == SequenceQueue.Hidden
            ? !skipHidden && state is JobState.None or JobState.Completed or SequenceQueue.Hidden
            : state == JobState.None || state == tag;
    }

    private static void RemoveSome(Random random, SequenceQueue queue, SortedDictionary<ulong, int> model, int count)
    {
        int kind = random.Next(3);
        for (int i = 0; i < count && model.Count > 0; i++)
        {
            KeyValuePair<ulong, int> gone = kind switch
            {
                0 => model.First(),
                1 => model.ElementAt(random.Next(Math.Min(model.Count, 50))),
                _ => Last(queue),
            };
            queue.Remove(gone.Key, gone.Value);
            Assert.True(model.Remove(gone.Key));
        }
    }

    private static KeyValuePair<ulong, int> Last(SequenceQueue queue)
    {
        Assert.True(queue.TryPrevious(ulong.MaxValue, out ulong sequence, out int slot));
        return new(sequence, slot);
    }

    private static void CheckEnds(
        Random random, SequenceQueue queue, SortedDictionary<ulong, int> model, string where)
    {
        Assert.True(queue.Count == model.Count, where);
        Assert.True(queue.First == (model.Count == 0 ? queue.Next : model.Keys.First()), where);
        ulong from = (ulong)random.NextInt64((long)queue.Next + 2);
        bool found = queue.TryNext(from, out ulong sequence, out int slot);
        KeyValuePair<ulong, int>[] after = [.. model.SkipWhile(item => item.Key < from).Take(1)];
        Assert.True(found == (after.Length == 1), where);
        Assert.True(!found || (after[0].Key, after[0].Value) == (sequence, slot), where);
        bool before = queue.TryPrevious(from, out sequence, out slot);
        KeyValuePair<ulong, int>[] last = [.. model.TakeWhile(item => item.Key < from).TakeLast(1)];
        Assert.True(before == (last.Length == 1), where);
        Assert.True(!before || (last[0].Key, last[0].Value) == (sequence, slot), where);
    }
}
