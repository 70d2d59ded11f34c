using System.Text;
using JobNode.Cli.Files;

namespace JobNode.Tests.Cli.Files;

public sealed class InputFileTests
{
    [Theory]
    [InlineData("in", "/é/in", "in/a", "in/a", "/é/in/a")]
    [InlineData("in/", "/in", "in/a", "in/a", "/in/a")]
    [InlineData("/", "/", "/a", "/a", "/a")]
    [InlineData("in", "/in", "in/ü\n", "in/ü\u241B0A", "/in/ü\u241B0A")]
    [InlineData(" ", "/ ", " ", "\u241B20", "/ ")]
    public void A_name_and_an_identity_are_encoded_alike_with_a_buffer_of_any_size(
        string root, string absoluteRoot, string path, string name, string identity)
    {
        var file = new InputFile(Encoding.UTF8.GetBytes(path), new InputRoot(Encoding.UTF8.GetBytes(root), absoluteRoot));

        Assert.Equal(name, Encoding.UTF8.GetString(file.EncodeName()));
        Assert.Equal(identity, file.Identity);
        for (int size = 0; size < 16; size++)
        {
            Assert.Equal(identity, Encoding.UTF8.GetString(file.EncodeIdentity(new byte[size])));
        }
    }
}
