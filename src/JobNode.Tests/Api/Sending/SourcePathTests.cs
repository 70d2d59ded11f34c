using JobNode.Api.Sending;

namespace JobNode.Tests.Api.Sending;

public sealed class SourcePathTests
{
    [Theory]
    [InlineData("/data/ana/inbox/*", true)]
    [InlineData("C:/inbox/*.pdf", true)]
    [InlineData("/*", true)]
    [InlineData("/data/ana/inbox", false)]
    [InlineData("/home/*/inbox", false)]
    [InlineData("photos", false)]
    public void A_wildcard_is_a_path_whose_last_segment_begins_with_a_star(string source, bool isWildcard) =>
        Assert.Equal(isWildcard, new SourcePath(source).IsWildcard);

    [Theory]
    [InlineData("/in/a.pdf", "", "/in/* /in/*.pdf")]
    [InlineData("/in/a.pdf", "others-in-directory", "/in/*.pdf")]
    [InlineData("/in/a.pdf", "others-with-extension", "")]
    [InlineData("/in.d/a", "", "/in.d/*")]
    [InlineData("/in.d/a", "others-in-directory", "")]
    [InlineData("/in/*.pdf", "", "")]
    [InlineData("a.pdf", "", "")]
    public void A_file_stands_for_its_wildcards_unless_its_client_objects(string source, string prefer, string expected) =>
        Assert.Equal(expected, string.Join(' ', new SourcePath(source).FindWildcards(preference => preference == prefer)));

    [Theory]
    [InlineData("a", "a")]
    [InlineData("./a", "a")]
    [InlineData("inbox/a", "a")]
    [InlineData("../ana/inbox/./a", "a")]
    [InlineData("/data/ana/inbox/monday/a", "monday/a")]
    [InlineData("link/a", "link/a")]
    [InlineData("box/a", "box/a")]
    public void A_name_is_the_same_however_its_directory_was_spelled(string name, string relative) =>
        Assert.Equal(relative, new SourcePath("/data/ana/inbox/*").RelativeName(name).ToString());
}
