using JobNode.Client.Settings;
using JobNode.Settings;
using JobNode.Tests.Support;

namespace JobNode.Tests.Settings;

public sealed class InputParserTests
{
    [Theory]
    [InlineData("0", 0)]
    [InlineData("5000000", 5_000_000)]
    [InlineData(" 5M ", 5_000_000)]
    [InlineData("5 M", 5_000_000)]
    [InlineData("1.5M", 1_500_000)]
    [InlineData("10K", 10_000)]
    [InlineData("2E", 2_000_000_000_000_000_000)]
    [InlineData("1e9", 1_000_000_000)]
    [InlineData("1.234e+09", 1_234_000_000)]
    [InlineData("3.0", 3)]
    [InlineData("2^32", 4_294_967_296)]
    [InlineData(" 10 ** 6 ", 1_000_000)]
    [InlineData("5_000_000", 5_000_000)]
    [InlineData("5,000,000", 5_000_000)]
    [InlineData("5.000.000", 5_000_000)]
    [InlineData("5 000 000", 5_000_000)]
    [InlineData("5\u202F000\u202F000", 5_000_000)]
    [InlineData("5'000", 5_000)]
    public void A_count_is_parsed_in_every_unambiguous_form(string text, ulong expected)
    {
        Assert.True(InputParser.TryParseCount(text, out ulong count, out string? hint), hint);
        Assert.Equal(expected, count);
    }

    [Theory]
    [InlineData("1.000", "could mean 1000 or 1,")]
    [InlineData("1,000", "could mean 1000 or 1,")]
    [InlineData("1.250M", "could mean 1250M or 1.25M,")]
    [InlineData("2,5M", "write 2.5M")]
    [InlineData("", null)]
    [InlineData("-1", null)]
    [InlineData("2.5", null)]
    [InlineData("5x", null)]
    [InlineData("5e", null)]
    [InlineData("5m", null)]
    [InlineData("1 2", null)]
    [InlineData("1:30", null)]
    [InlineData("0x10", null)]
    [InlineData("2^64", null)]
    [InlineData("2^-1", null)]
    [InlineData("2^3^2", null)]
    [InlineData("1k^2", null)]
    [InlineData("99999999999999999999", null)]
    public void An_invalid_or_ambiguous_count_is_rejected(string text, string? expected)
    {
        Assert.False(InputParser.TryParseCount(text, out _, out string? hint));
        AssertHint(expected, hint);
    }

    [Theory]
    [InlineData("500ms", 0.5)]
    [InlineData("90s", 90)]
    [InlineData("10min", 600)]
    [InlineData("10 Minutes", 600)]
    [InlineData("1h30m", 5400)]
    [InlineData("1 h 30 min", 5400)]
    [InlineData("1.5h", 5400)]
    [InlineData("7d", 604_800)]
    [InlineData("2 weeks", 1_209_600)]
    [InlineData("1y", 31_536_000)]
    [InlineData("1yr2w", 32_745_600)]
    [InlineData("100 years", 3_153_600_000)]
    [InlineData("0", 0)]
    public void A_duration_is_parsed_in_every_unambiguous_form(string text, double seconds)
    {
        Assert.True(InputParser.TryParseDuration(text, needsUnit: true, out TimeSpan time, out string? hint), hint);
        Assert.Equal(seconds, time.TotalSeconds);
    }

    [Theory]
    [InlineData("3", "has no unit, so write 3s, 3min, 3h or 3d")]
    [InlineData("1h30", "has no unit")]
    [InlineData("3M", "minutes or months")]
    [InlineData("1,5h", "write 1.5h")]
    [InlineData("1.500s", "could mean 1500s or 1.5s")]
    [InlineData("5 fortnights", null)]
    [InlineData("10:30", null)]
    [InlineData("soon", null)]
    [InlineData("999999d", null)]
    [InlineData("101y", null)]
    [InlineData("", null)]
    public void An_invalid_or_ambiguous_duration_is_rejected(string text, string? expected)
    {
        Assert.False(InputParser.TryParseDuration(text, needsUnit: true, out _, out string? hint));
        AssertHint(expected, hint);
    }

    [Fact]
    public void Where_a_mistake_does_no_harm_a_bare_number_means_seconds()
    {
        Assert.True(InputParser.TryParseDuration("2.5", needsUnit: false, out TimeSpan time, out _));
        Assert.Equal(2.5, time.TotalSeconds);
    }

    [Theory]
    [InlineData("64KiB", 65_536)]
    [InlineData("10MB", 10_000_000)]
    [InlineData("10M", 10_485_760)]
    [InlineData("1g", 1_073_741_824)]
    [InlineData("1Gi", 1_073_741_824)]
    [InlineData("1.5 GB", 1_500_000_000)]
    [InlineData("100B", 100)]
    [InlineData("1073741824", 1_073_741_824)]
    [InlineData("0", 0)]
    public void A_size_is_parsed_in_every_unambiguous_form(string text, long expected)
    {
        Assert.True(InputParser.TryParseSize(text, out long bytes, out string? hint), hint);
        Assert.Equal(expected, bytes);
    }

    [Theory]
    [InlineData("400", "has no unit, so write 400MB, or 400B for bytes")]
    [InlineData("1.000MB", "could mean 1000MB or 1MB")]
    [InlineData("1,5GB", "write 1.5GB")]
    [InlineData("10 parsecs", null)]
    [InlineData("99999999TB", null)]
    public void An_invalid_or_ambiguous_size_is_rejected(string text, string? expected)
    {
        Assert.False(InputParser.TryParseSize(text, out _, out string? hint));
        AssertHint(expected, hint);
    }

    [Theory]
    [InlineData("0", 0)]
    [InlineData("0.1%", 0.001)]
    [InlineData("12.500 %", 0.125)]
    [InlineData("100%", 1)]
    public void A_percentage_is_parsed_as_a_fraction(string text, double expected)
    {
        Assert.True(InputParser.TryParsePercent(text, out double share, out string? hint), hint);
        Assert.Equal(expected, share);
    }

    [Theory]
    [InlineData("0,5%", "write 0.5%")]
    [InlineData("0.5", "has no unit, so write 0.5%")]
    [InlineData("101%", null)]
    [InlineData("half", null)]
    public void An_invalid_or_ambiguous_percentage_is_rejected(string text, string? expected)
    {
        Assert.False(InputParser.TryParsePercent(text, out _, out string? hint));
        AssertHint(expected, hint);
    }

    [Theory]
    [InlineData("yes", true)]
    [InlineData("TRUE", true)]
    [InlineData("1", true)]
    [InlineData("off", false)]
    [InlineData("0", false)]
    public void A_boolean_has_several_spellings(string text, bool expected)
    {
        Assert.True(InputParser.TryParseBool(text, out bool isOn));
        Assert.Equal(expected, isOn);
    }

    [Theory]
    [InlineData("/data", "/data")]
    [InlineData("/data\r", "/data")]
    [InlineData("\uFEFF/data \n", "/data")]
    [InlineData("\"/data\"\r", "/data")]
    [InlineData("'/my data'", "/my data")]
    [InlineData("/data  # where the jobs are", "/data")]
    [InlineData("\"/data #1\" # \"the first\"", "/data #1")]
    [InlineData("/data#1", "/data#1")]
    [InlineData("shop #1", "shop #1")]
    [InlineData("\"", "\"")]
    [InlineData("", "")]
    public void Whitespace_quotes_and_comments_are_stripped(string text, string expected) =>
        Assert.Equal(expected, PastedText.Unwrap(text));

    [Theory]
    [InlineData("/nowhere/data\r", "/nowhere/data")]
    [InlineData("\"/nowhere/my data\"", "/nowhere/my data")]
    [InlineData("/nowhere/o'neil", "/nowhere/o'neil")]
    [InlineData("data", "data")]
    public void A_path_is_unwrapped(string text, string expected)
    {
        Assert.True(InputParser.TryParsePath(text, out string path, out string? hint), hint);
        Assert.Equal(expected, path);
    }

    [Theory]
    [InlineData("", null)]
    [InlineData("\r", null)]
    [InlineData("\"/nowhere", "contains \"")]
    [InlineData("/nowhere\u0007x", "contains a control character")]
    [InlineData("~/data", "contains ~")]
    [InlineData("$HOME/data", "contains $H")]
    [InlineData("/srv/my\\ data", "contains \\")]
    [InlineData("/nowhere #1", "contains #")]
    [InlineData("file:///data", "contains ://")]
    public void A_path_with_unexpanded_shell_syntax_is_rejected(string text, string? expected)
    {
        Assert.False(InputParser.TryParsePath(text, out _, out string? hint));
        AssertHint(expected, hint);
    }

    [Fact]
    public void A_path_that_exists_is_taken_literally()
    {
        using var root = TempPath.CreateDirectory();
        string path = Path.Combine(root, "'my $data' #1");
        Directory.CreateDirectory(path);
        Assert.True(InputParser.TryParsePath(path, out string read, out _));
        Assert.Equal(path, read);
    }

    private static void AssertHint(string? expected, string? hint)
    {
        if (expected is null)
        {
            Assert.Null(hint);
        }
        else
        {
            Assert.Contains(expected, hint, StringComparison.Ordinal);
        }
    }
}
