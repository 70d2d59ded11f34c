using JobNode.Platform;

namespace JobNode.Tests.Platform;

public sealed class ShellTests
{
    [Theory]
    [InlineData("/var/lib/jobnode", "/var/lib/jobnode")]
    [InlineData("/srv/my data", "'/srv/my data'")]
    [InlineData("/srv/o'neil", @"'/srv/o'\''neil'")]
    [InlineData("=ls", "'=ls'")]
    [InlineData("a:=ls", "'a:=ls'")]
    [InlineData("~root", "'~root'")]
    [InlineData("{a,b}", "'{a,b}'")]
    [InlineData("^a", "'^a'")]
    [InlineData("!!", "'!!'")]
    [InlineData("", "''")]
    public void A_word_for_a_POSIX_shell_is_quoted_if_necessary(string word, string expected) =>
        Assert.Equal(expected, Shell.QuoteForPosix(word));

    [Theory]
    [InlineData(@"C:\data\node-1", @"C:\data\node-1")]
    [InlineData(@"my photos\it's", "\"my photos\\it's\"")]
    [InlineData("a&b,c", "\"a&b,c\"")]
    [InlineData("", "\"\"")]
    [InlineData("$(calc) it's", "'$(calc) it''s'")]
    [InlineData("%PATH%’", "'%PATH%’’'")]
    [InlineData(@"my photos\", @"'my photos\'")]
    [InlineData("it's\u202E$a", "('it''s'+[char]8238+'$a')")]
    public void A_word_for_Windows_is_quoted_so_that_nothing_in_it_expands(string word, string expected) =>
        Assert.Equal(expected, Shell.QuoteForWindows(word));
}
