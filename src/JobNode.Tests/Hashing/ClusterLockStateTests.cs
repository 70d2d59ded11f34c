using System.Text;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Settings.Text;

namespace JobNode.Tests.Hashing;

public sealed class ClusterLockStateTests
{
    private static readonly Digest512 Right = DigestOf(1);
    private static readonly Digest512 Wrong = DigestOf(2);

    private ClusterLockState _state = new([DigestOf(8), DigestOf(9)], iterations: 5, quarantines: ["earlier"]);

    [Fact]
    public void A_chain_is_confirmed_by_two_results_in_a_row_each_from_a_job_of_its_own()
    {
        HashSet<string> keys = [_state.KeyOf(1)];
        foreach (Digest512 result in (Digest512[])[Wrong, Right, Wrong, Right, Right])
        {
            Assert.False(_state.IsConfirmed(0));
            Assert.True(keys.Add(_state.KeyOf(0)));
            Record(0, result);
        }

        Assert.Equal([1], _state.Unconfirmed);
        Assert.Equal((Right, 2), (_state.Ends[0], _state.JobsLeft));
    }

    [Fact]
    public void After_a_quarantine_only_a_later_job_confirms_a_chain()
    {
        Record(0, Wrong);
        Record(0, Wrong);
        Record(1, Wrong);
        Assert.False(_state.AddQuarantines(["earlier"]));
        Assert.True(_state.IsConfirmed(0));

        Assert.True(_state.AddQuarantines(["faulty"]));
        Record(1, Wrong);
        Assert.Equal([0, 1], _state.Unconfirmed);

        Array.ForEach([0, 0, 1, 1], chain => Record(chain, Right));
        Assert.False(_state.AddQuarantines(["faulty"]));
        Assert.Empty(_state.Unconfirmed);
        Assert.Equal([Right, Right], _state.Ends);
    }

    [Fact]
    public void A_command_that_resumes_after_a_second_quarantine_does_not_take_a_job_from_before_it()
    {
        Record(0, Wrong);
        Record(0, Wrong);
        var resumed = ClusterLockState.Parse($"{_state}")!;

        _state.AddQuarantines(["first"]);
        resumed.AddQuarantines(["first", "second"]);

        Assert.NotEqual(_state.KeyOf(0), resumed.KeyOf(0));
    }

    [Fact]
    public void The_largest_lock_and_its_progress_can_be_read_again()
    {
        var starts = new Digest512[TimeLock.MaxChains];
        string json = TimeLock.Create(new byte[TimeLock.MaxSecretBytes], starts, starts, iterations: 5).ToJson();

        Assert.InRange(Encoding.Unicode.GetByteCount(json.ReplaceLineEndings("\r\n")), 0, 8 << 20);
        Assert.InRange($"{new ClusterLockState(starts, 5, [])}".Length, 0, FileLimit.Progress.MaxBytes);
        Assert.Null(ClusterLockState.Parse($"{_state}".Replace(" 5 ", " 6 ")));
    }

    private static Digest512 DigestOf(byte number) => Digest512.From([.. Enumerable.Repeat(number, Digest512.SizeBytes)]);

    /// <summary>Every step passes through the progress file.</summary>
    private void Record(int chain, Digest512 end)
    {
        _state.Record(chain, end);
        _state = ClusterLockState.Parse($"{_state}")!;
    }
}
