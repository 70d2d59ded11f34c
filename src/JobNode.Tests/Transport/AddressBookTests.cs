using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Tests.Transport;

public sealed class AddressBookTests : IDisposable
{
    private readonly DataFolder _folder = new(Directory.CreateTempSubdirectory("jobnode").FullName);

    public AddressBookTests() => _folder.NameVoter(new Uri("http://10.0.0.1:5001/"));

    private string Own => _folder.VoterName!.Authority;

    [Fact]
    public void A_node_finds_itself_even_if_it_hears_that_another_voter_is_at_its_address()
    {
        AddressBook book = Open("10.0.0.1:5001");
        book.Learn("node-2", "10.0.0.1:5001");
        Assert.Equal("10.0.0.1:5001", book.Find(Own));
        Assert.Null(book.Find("node-2"));
        Assert.Equal("10.0.0.1:5001", book.AddressOf("node-2"));
    }

    [Fact]
    public void A_voter_is_where_it_was_last_heard_and_whoever_was_there_before_is_not()
    {
        AddressBook book = Open("10.0.0.1:5001");
        book.Learn("node-2", "10.0.0.2:5001");
        book.Learn("node-3", "10.0.0.3:5001");
        book.Learn("node-2", "10.0.0.3:5001");
        Assert.Equal(("10.0.0.3:5001", null), (book.Find("node-2"), book.Find("node-3")));
        book.Learn("node-3", "10.0.0.4:5001");
        Assert.Equal("10.0.0.4:5001", book.Find("node-3"));
    }

    [Fact]
    public void A_restarted_node_knows_the_voters_and_whether_it_has_moved()
    {
        AddressBook book = Open("10.0.0.1:5001");
        book.Learn("node-2", "10.0.0.2:5001");
        book.LearnVoters([Own, "node-2"]);
        Assert.Null(Open("10.0.0.1:5001").MovedFrom);

        book = Open("10.0.0.9:5001");
        Assert.Equal("10.0.0.1:5001", book.MovedFrom);
        Assert.Equal(["10.0.0.9:5001", "10.0.0.2:5001"], book.OfVoters.OrderDescending());
    }

    [Fact]
    public void The_address_of_a_removed_voter_is_retired_until_a_node_is_heard_there()
    {
        AddressBook book = Open("10.0.0.1:5001");
        book.Learn("node-2", "10.0.0.2:5001");
        book.LearnVoters([Own, "node-2"]);
        book.LearnVoters([Own]);
        Assert.True(book.IsRetired("10.0.0.2:5001"));
        book.Learn("node-3", "10.0.0.2:5001");
        Assert.False(book.IsRetired("10.0.0.2:5001"));
    }

    public void Dispose()
    {
        _folder.Dispose();
        Directory.Delete(_folder.Root, recursive: true);
    }

    private AddressBook Open(string address) => new(_folder, new NodeAddress(address, address, "", []));
}
