using JobNode.Api.Limiting;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Limiting;

public sealed class MemoryAllowanceTests
{
    private readonly MemoryAllowance _allowance = new(100);

    [Fact]
    public void Shares_are_granted_in_order_of_arrival_so_that_small_ones_cannot_starve_a_large_one()
    {
        MemoryAllowance.Share holder = Hold(60);
        Task large = Answer().GrowAsync(80);
        Task small = Answer().GrowAsync(10);
        Assert.False(Answer().TryGrow(1));
        Assert.Equal((false, false), (large.IsCompleted, small.IsCompleted));

        holder.Resize(20);
        Assert.Equal((true, false), (large.IsCompleted, small.IsCompleted));
        holder.Dispose();
        Assert.True(small.IsCompleted);
        Assert.Equal((90, 0), _allowance.Load);
    }

    [Fact]
    public void Only_the_oldest_holder_may_exceed_the_capacity()
    {
        MemoryAllowance.Share older = Hold(50);
        Task younger = Hold(50).GrowAsync(120);
        Assert.False(older.TryGrow(80));
        Assert.True(older.GrowAsync(80).IsCompleted);
        Assert.False(younger.IsCompleted);

        older.Dispose();
        Assert.True(younger.IsCompleted);
    }

    [Fact]
    public void Uploads_leave_room_for_answers()
    {
        Hold(80);
        Assert.False(Upload().TryGrow(20));
        Assert.True(Answer().TryGrow(20));
    }

    [Fact]
    public void An_answer_that_fits_overtakes_waiting_uploads_which_keep_their_order()
    {
        MemoryAllowance.Share holder = Hold(70);
        Task large = Upload().GrowAsync(30);
        Task small = Upload().GrowAsync(5);
        Assert.True(Answer().GrowAsync(10).IsCompleted);
        Assert.Equal((false, false), (large.IsCompleted, small.IsCompleted));

        // The answer uses the eighth that uploads leave free, so it does not delay them.
        holder.Resize(58);
        Assert.Equal((true, false), (large.IsCompleted, small.IsCompleted));
    }

    [Fact]
    public void Answers_stop_overtaking_once_only_they_keep_an_upload_out()
    {
        MemoryAllowance.Share holder = Hold(60);
        Task upload = Upload().GrowAsync(40);
        MemoryAllowance.Share overtaker = Answer();
        Assert.True(overtaker.GrowAsync(35).IsCompleted);

        holder.Resize(30);
        Task next = Answer().GrowAsync(30);
        Assert.Equal((false, false), (upload.IsCompleted, next.IsCompleted));
        overtaker.Dispose();
        Assert.Equal((true, true), (upload.IsCompleted, next.IsCompleted));
    }

    [Fact]
    public void A_share_that_gives_up_lets_those_behind_it_proceed()
    {
        Hold(60);
        MemoryAllowance.Share large = Answer();
        _ = large.GrowAsync(80);
        Task small = Answer().GrowAsync(10);
        large.Dispose();
        Assert.True(small.IsCompleted);
        Assert.Equal((70, 0), _allowance.Load);
    }

    [Theory]
    [Seeds(20, quick: 20)]
    public void Requests_that_grow_in_steps_all_finish_and_exceed_the_capacity_by_one_request_at_most(int seed)
    {
        const int Largest = 90;
        var random = new Random(seed);
        List<(MemoryAllowance.Share Share, Task Granted)> requests =
            [.. Enumerable.Range(0, 50).Select(_ => (random.Next(2) == 0 ? Answer() : Upload(), Task.CompletedTask))];
        while (requests.Count > 0)
        {
            int[] running = [.. Enumerable.Range(0, requests.Count).Where(at => requests[at].Granted.IsCompleted)];
            Assert.NotEmpty(running);
            int next = running[random.Next(running.Length)];
            MemoryAllowance.Share share = requests[next].Share;
            switch (random.Next(6))
            {
                case 0:
                    share.Dispose();
                    requests.RemoveAt(next);
                    break;
                case 1:
                    share.Resize(random.NextInt64(share.Bytes + 1));
                    break;
                case 2:
                    share.TryGrow(random.Next(Largest));
                    break;
                default:
                    requests[next] = (share, share.GrowAsync(Math.Min(Largest, share.Bytes + random.Next(40))));
                    break;
            }

            Assert.Equal(requests.Sum(request => request.Share.Bytes), _allowance.Load.UsedBytes);
            Assert.InRange(_allowance.Load.UsedBytes, 0, _allowance.Capacity + Largest);
        }

        Assert.Equal((0, 0), _allowance.Load);
    }

    private MemoryAllowance.Share Answer() => _allowance.CreateShare(isAnswer: true);

    private MemoryAllowance.Share Upload() => _allowance.CreateShare();

    private MemoryAllowance.Share Hold(long bytes)
    {
        MemoryAllowance.Share share = Answer();
        Assert.True(share.TryGrow(bytes));
        return share;
    }
}
