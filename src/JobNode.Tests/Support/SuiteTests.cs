namespace JobNode.Tests.Support;

public sealed class SuiteTests
{
    [Theory]
    [InlineData(1, null, null, "1, 2, system 3, system 4")]
    [InlineData(3, null, null, "1+2, system 3+2")]
    [InlineData(3, null, 9, "1+2, system 3+3, system 6+3, system 9+1")]
    [InlineData(3, null, 1, "1+1")]
    [InlineData(3, 7, 9, "7+1")]
    public void Each_seed_runs_in_exactly_one_suite(int groupSize, int? onlySeed, int? otherCount, string expected)
    {
        IEnumerable<ITheoryDataRow> rows = new SeedsAttribute(4, quick: 2) { GroupSize = groupSize }.Rows(onlySeed, otherCount);

        Assert.Equal(expected, string.Join(", ", rows.Select(Describe)));

        static string Describe(ITheoryDataRow row) => (row.Traits?.Count > 0 ? "system " : "") + string.Join('+', row.GetData());
    }

    [Fact]
    public void A_test_cannot_run_the_published_binary_without_declaring_it() =>
        Assert.Contains("[BinaryTest]", Record.Exception(Needs.Binary)?.Message);

    [Fact]
    public void A_quick_test_cannot_need_root() => Assert.Contains("[SystemTest]", Record.Exception(Needs.Root)?.Message);
}
