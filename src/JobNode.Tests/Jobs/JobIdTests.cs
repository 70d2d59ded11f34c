using JobNode.Jobs;

namespace JobNode.Tests.Jobs;

public sealed class JobIdTests
{
    private const string Id = "0198c0de-0000-7000-8000-00000000abcd";

    [Fact]
    public void New_ids_are_unique_UUIDs_of_version_7_that_sort_by_time()
    {
        var now = new DateTimeOffset(2026, 12, 21, 11, 0, 0, TimeSpan.Zero);
        JobId[] ids = [.. Enumerable.Range(0, 10_000).Select(us => JobId.Create(now.AddMicroseconds(us)))];
        Assert.Equal(ids, ids.Order());
        Assert.All(ids, id => Assert.Matches("^01a29842-.{4}-7.{3}-[89ab].{3}-.{12}$", id.ToString()));
        Assert.Equal(10_000, Enumerable.Range(0, 10_000).Select(_ => JobId.Create(now)).Distinct().Count());
    }

    [Theory]
    [InlineData(Id)]
    [InlineData("0198C0DE-0000-7000-8000-00000000ABCD")]
    [InlineData("0198c0de0000700080000000" + "0000abcd")]
    [InlineData("{0198C0DE-0000-7000-8000-00000000ABCD}")]
    [InlineData(" \"0198c0de-0000-7000-8000-00000000abcd\"\r\n")]
    public void An_id_is_parsed_in_all_common_formats(string text)
    {
        Assert.True(JobId.TryParse(text, out JobId id));
        Assert.Equal(Id, id.ToString());
    }

    [Theory]
    [InlineData("")]
    [InlineData("0198c0de-0000-7000-8000-00000000abc")]
    [InlineData("0198c0de 0000 7000 8000 00000000abcd")]
    public void Malformed_ids_are_rejected(string text) => Assert.False(JobId.TryParse(text, out _));
}
