using JobNode.Platform;

namespace JobNode.Tests.Platform;

public sealed class ShellTests
{
    [Theory]
    [InlineData(@"C:\data\node-1", @"C:\data\node-1")]
    [InlineData(@"my photos\it's", "\"my photos\\it's\"")]
    [InlineData("a&b,c", "\"a&b,c\"")]
    [InlineData("", "\"\"")]
    [InlineData("$(calc) it's", "'$(calc) it''s'")]
    [InlineData("%PATH%’", "'%PATH%’’'")]
    [InlineData(@"my photos\", @"'my photos\'")]
    public void A_word_for_Windows_is_quoted_so_that_nothing_in_it_expands(string word, string expected) =>
        Assert.Equal(expected, Shell.QuoteForWindows(word));
}
