using System.Text;
using JobNode.Api.Parsing;
using JobNode.Settings.Text;

namespace JobNode.Tests.Settings.Text;

public sealed class StoredNameTests
{
    [Fact]
    public void Any_path_becomes_a_valid_name_that_leads_back_to_it_or_is_marked_as_shortened()
    {
        byte[][] pieces = [.. "a|/| |\n|\u00e9|😀|␛|…|0D".Split('|').Select(Encoding.UTF8.GetBytes), [0xe9], [0xf0, 0x9f]];
        var random = new Random(1);
        for (int round = 0; round < 2000; round++)
        {
            byte[] path = [.. random.GetItems(pieces, random.Next(1, 100)).SelectMany(piece => piece)];
            string name = StoredName.Shorten(StoredName.Escape(path));
            Assert.Equal(name, Names.ParseJobName(name));
            Assert.Equal(path, StoredName.Unescape(StoredName.Escape(path)));
            Assert.Equal(name != StoredName.Escape(path), StoredName.IsShortened(name));
            Assert.True(path.AsSpan().EndsWith(StoredName.Unescape(StoredName.IsShortened(name) ? name[2..] : name)));
        }
    }
}
