using System.Text;
using System.Text.Json.Nodes;
using JobNode.Hashing;
using JobNode.Jobs;

namespace JobNode.Tests.Hashing;

public sealed class TimeLockTests
{
    private static readonly JsonNode Known = Vectors.ReadJson("locks.json");
    private static readonly Digest512[] Starts = [.. Known["starts"]!.AsArray().Select(hex => Vectors.ToDigest($"{hex}"))];
    private static readonly Digest512[] Ends = [.. Known["ends"]!.AsArray().Select(hex => Vectors.ToDigest($"{hex}"))];
    private static readonly string Secret = Known.Get<string>("secret");
    private static readonly string Good = Vectors.Read("locks/good.json");

    [Fact]
    public void A_lock_is_the_same_file_that_other_programs_make_of_the_same_starts()
    {
        TimeLock made = TimeLock.Create(Encoding.UTF8.GetBytes(Secret), Starts, Ends, 3000);
        Assert.True(JsonNode.DeepEquals(JsonNode.Parse(Good), JsonNode.Parse(made.ToJson())), made.ToJson());
    }

    [Theory]
    [InlineData("good", null)]
    [InlineData("one-chain-empty-secret", null)]
    [InlineData("damaged", "this lock is damaged")]
    [InlineData("forged-next", "chain 4 of 6 has a wrong end")]
    [InlineData("forged-secret", "the secret in this lock was changed")]
    public void A_lock_opens_or_says_what_is_wrong(string file, string? error)
    {
        string text = Vectors.Read($"locks/{file}.json");
        if (error is null)
        {
            Assert.Equal(file == "good" ? Secret : "", Open(new UnlockState(TimeLock.Parse(text))));
            return;
        }

        var refusal = Assert.Throws<InvalidDataException>(() => Open(new UnlockState(TimeLock.Parse(text))));
        Assert.StartsWith(error, refusal.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("")]
    [InlineData("{}")]
    [InlineData("[1, 2]")]
    [InlineData("null")]
    public void Another_file_is_not_taken_for_a_lock(string text) => AssertRefused("this is not a lock", text);

    [Fact]
    public void A_part_of_a_lock_and_a_lock_for_a_later_version_are_refused()
    {
        AssertRefused("this is not a lock", Good[..^100]);
        AssertRefused("this is not a lock", Good.Replace("jobnode-lock 1", "jobnode-lock 2", StringComparison.Ordinal));
    }

    [Fact]
    public void Every_change_of_a_letter_is_found_before_any_work()
    {
        for (int i = Good.IndexOf("iterations", StringComparison.Ordinal); i < Good.Length; i++)
        {
            if (char.IsAsciiLetterOrDigit(Good[i]))
            {
                string changed = $"{Good[..i]}{(Good[i] == '5' ? '6' : '5')}{Good[(i + 1)..]}";
                Assert.ThrowsAny<InvalidDataException>(() => TimeLock.Parse(changed));
            }
        }
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(63)]
    [InlineData(64)]
    [InlineData(TimeLock.MaxSecretBytes)]
    public void A_secret_of_any_length_comes_back(int length)
    {
        byte[] secret = [.. Enumerable.Range(0, length).Select(i => (byte)i)];
        TimeLock locked = TimeLock.Parse(TimeLock.Create(secret, Starts, Ends, 3000).ToJson());
        Assert.Equal(secret, locked.Decrypt(Ends[^1]));
    }

    [Fact]
    public void A_wrong_end_is_computed_again_before_it_is_an_error()
    {
        var opening = new UnlockState(TimeLock.Parse(Good));
        Assert.Null(opening.CompleteChain([Ends[0]]));
        Assert.Null(opening.CompleteChain([Starts[5]]));
        Assert.Equal((true, new ChainPart(Starts[1], 0, 3000)), (opening.IsRetrying, opening.Remaining));

        // One core still returns a wrong result.
        Assert.Null(opening.CompleteChain([Starts[5], Ends[1]]));
        Assert.Equal((false, new ChainPart(Starts[2], 0, 3000)), (opening.IsRetrying, opening.Remaining));
        Assert.Equal(Secret, Open(opening));
    }

    [Fact]
    public void Opening_goes_on_from_a_saved_place()
    {
        TimeLock locked = TimeLock.Parse(Good);
        var opening = new UnlockState(locked);
        opening.CompleteChain([Ends[0]]);
        opening.Remaining = opening.Remaining with { Digest = Vectors.Compute(opening.Remaining with { Iterations = 1000 }), Done = 1000 };
        UnlockState? later = UnlockState.Parse($"{opening}", locked);
        Assert.Equal(opening.Remaining, later!.Remaining);
        Assert.Equal(4 / 18.0, later.Progress, 6);
        Assert.Equal(Secret, Open(later));
    }

    [Fact]
    public void A_place_in_another_lock_or_a_damaged_one_is_refused()
    {
        TimeLock locked = TimeLock.Parse(Good);
        string place = $"{new UnlockState(locked)}";
        Assert.Null(UnlockState.Parse(place, TimeLock.Parse(Vectors.Read("locks/forged-next.json"))));
        Assert.Null(UnlockState.Parse(place[..^9], locked));
        Assert.Null(UnlockState.Parse("", locked));
    }

    private static string Open(UnlockState opening)
    {
        byte[]? secret = null;
        while (secret is null)
        {
            secret = opening.CompleteChain([Vectors.Compute(opening.Remaining)]);
        }

        return Encoding.UTF8.GetString(secret);
    }

    private static void AssertRefused(string error, string text) => Assert.StartsWith(
        error, Assert.Throws<InvalidDataException>(() => TimeLock.Parse(text)).Message, StringComparison.Ordinal);
}
