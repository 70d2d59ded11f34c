using JobNode.Cli.Output;

namespace JobNode.Tests.Cli.Output;

public sealed class WordWrapTests
{
    [Theory]
    [InlineData("", "")]
    [InlineData("the node's log isn't on this disk", "the node's log isn't|on this disk")]
    [InlineData("写真写真写真写真 写真写真", "写真写真写真写真|写真写真")]
    [InlineData("see /a/path/that/is/wider/than/all now", "see|/a/path/that/is/wider/than/all|now")]
    [InlineData("- a finding that takes two lines", "- a finding that|  takes two lines")]
    [InlineData("name   a value that is long", "name   a value that|       is long")]
    [InlineData("Then run 'jobnode members release 1f2e'. Or not.", "Then run|'jobnode members release 1f2e'.|Or not.")]
    [InlineData("Run 'jobnode check '/my data' --yes' now.", "Run|'jobnode check '/my data' --yes'|now.")]
    [InlineData("To go on, run: jobnode wait -b a && jobnode results", "To go on, run:|  jobnode wait -b a && jobnode results")]
    [InlineData("Run: jobnode serve --data-dir .", "Run:|  jobnode serve --data-dir .")]
    [InlineData("jobnode: jobnode may not. Run: chmod -R u+rwX d", "jobnode: jobnode may|not. Run:|  chmod -R u+rwX d")]
    [InlineData("Full: jobnode is short of memory.", "Full: jobnode is|short of memory.")]
    [InlineData("  jobnode serve --cluster-ca ca.pem", "  jobnode serve --cluster-ca ca.pem")]
    public void Lines_break_between_words_and_never_within_a_command(string text, string lines) =>
        Assert.Equal(lines.Split('|'), WordWrap.Lines(text, 20));
}
