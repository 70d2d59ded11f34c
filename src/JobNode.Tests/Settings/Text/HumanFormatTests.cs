using JobNode.Settings.Text;

namespace JobNode.Tests.Settings.Text;

public sealed class HumanFormatTests
{
    [Theory]
    [InlineData("A", 3, "and", "A")]
    [InlineData("A B", 3, "and", "A and B")]
    [InlineData("A B C", 3, "and", "A, B and C")]
    [InlineData("A B C", 3, "or", "A, B or C")]
    [InlineData("A B C D", 2, "and", "A, B and 2 more")]
    public void A_list_has_one_conjunction(string names, int max, string conjunction, string expected) =>
        Assert.Equal(expected, HumanFormat.List(names.Split(' '), max, conjunction));

    [Theory]
    [InlineData(0, "about 5 s")]
    [InlineData(21, "about 20 s")]
    [InlineData(54, "about 50 s")]
    [InlineData(55, "about 1 min")]
    [InlineData(17 * 60, "about 15 min")]
    [InlineData(56 * 60, "about 1 h")]
    [InlineData(1.4 * 3600, "about 1.5 h")]
    [InlineData(3.3 * 3600, "about 3 h")]
    [InlineData(23 * 3600, "about 1 day")]
    [InlineData(1.25 * 86_400, "about 1.5 days")]
    [InlineData(137 * 86_400, "about 150 days")]
    [InlineData(360 * 86_400, "about 1 year")]
    [InlineData(1e9, "about 30 years")]
    [InlineData(double.PositiveInfinity, "over 100 years")]
    public void An_estimate_is_rounded_to_a_coarse_step(double seconds, string expected) =>
        Assert.Equal(expected, HumanFormat.Estimate(seconds));

    [Theory]
    [InlineData(0.99, "less than a second")]
    [InlineData(1.05, "1 s")]
    [InlineData(90, "90 s")]
    [InlineData(179, "2 min")]
    [InlineData(5399, "89 min")]
    [InlineData(5400, "1.5 h")]
    [InlineData(172_799, "47.9 h")]
    [InlineData(2.99 * 86_400, "2 days")]
    [InlineData(3 * 86_400, "3 days")]
    [InlineData(1099.9 * 86_400, "1099 days")]
    public void A_lower_bound_is_rounded_down(double seconds, string expected) =>
        Assert.Equal(expected, HumanFormat.DurationFloor(seconds));

    [Fact]
    public void An_estimate_that_jitters_by_five_percent_shows_at_most_two_texts()
    {
        for (double seconds = 1; seconds < 1e10; seconds *= 1.01)
        {
            var texts = Enumerable.Range(100, 6).Select(percent => HumanFormat.Estimate(seconds * percent / 100));
            Assert.InRange(texts.Distinct(StringComparer.Ordinal).Count(), 1, 2);
        }
    }
}
