using System.Text;
using JobNode.Cli.Files;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Files;

public sealed class InputSourceTests : IDisposable
{
    private readonly TempPath _folder = TempPath.CreateDirectory(path => path.Replace('\\', '/'));

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("a.pdf", "a.pdf .b.pdf output.pdf", null)]
    [InlineData("a.pdf", "a.pdf b.txt c.PDF pdf", "others-in-directory")]
    [InlineData("a.pdf", "0.txt a.pdf b.pdf c.txt", "others-with-extension")]
    [InlineData("a.tar.gz", "a.tar.gz b.gz", "others-with-extension")]
    [InlineData("a", "a b.txt", "others-with-extension")]
    [InlineData("unlisted/a.pdf", "b", "others-with-extension")]
    public void One_file_says_which_of_its_wildcards_match_other_entries(string file, string entries, string? preference)
    {
        Array.ForEach(entries.Split(' '), name => File.WriteAllText($"{_folder}/{name}", name));
        var root = new InputRoot(Encoding.UTF8.GetBytes(file), $"{_folder}/{file}");
        var source = new InputSource([root], isOutput: entry => entry.Identity == $"{_folder}/output.pdf");
        Assert.Equal(preference, source.FindOtherMatches());
    }
}
