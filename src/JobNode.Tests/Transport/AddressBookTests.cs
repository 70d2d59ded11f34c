using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Tests.Transport;

public sealed class AddressBookTests : IDisposable
{
    private readonly DataDirectory _folder = new(Directory.CreateTempSubdirectory("jobnode").FullName);

    public AddressBookTests() => _folder.ResolveVoterName(new Uri("http://10.0.0.1:5001/"));

    private string Own => _folder.VoterName!.Authority;

    [Fact]
    public void A_node_finds_itself_even_if_it_hears_that_another_voter_is_at_its_address()
    {
        AddressBook addresses = Open("10.0.0.1:5001");
        addresses.Learn("node-2", "10.0.0.1:5001");
        Assert.Equal("10.0.0.1:5001", addresses.Find(Own));
        Assert.Null(addresses.Find("node-2"));
        Assert.Equal("10.0.0.1:5001", addresses.AddressOf("node-2"));
    }

    [Fact]
    public void A_voter_is_where_it_was_last_heard_and_whoever_was_there_before_is_not()
    {
        AddressBook addresses = Open("10.0.0.1:5001");
        addresses.Learn("node-2", "10.0.0.2:5001");
        addresses.Learn("node-3", "10.0.0.3:5001");
        addresses.Learn("node-2", "10.0.0.3:5001");
        Assert.Equal(("10.0.0.3:5001", null), (addresses.Find("node-2"), addresses.Find("node-3")));
        addresses.Learn("node-3", "10.0.0.4:5001");
        Assert.Equal("10.0.0.4:5001", addresses.Find("node-3"));
    }

    [Fact]
    public void A_restarted_node_knows_the_voters_and_whether_it_has_moved()
    {
        AddressBook addresses = Open("10.0.0.1:5001");
        addresses.Learn("node-2", "10.0.0.2:5001");
        addresses.LearnVoters([Own, "node-2"]);
        Assert.Null(Open("10.0.0.1:5001").MovedFrom);

        addresses = Open("10.0.0.9:5001");
        Assert.Equal("10.0.0.1:5001", addresses.MovedFrom);
        Assert.Equal(["10.0.0.9:5001", "10.0.0.2:5001"], addresses.VoterAddresses.OrderDescending());
    }

    [Fact]
    public void The_address_of_a_removed_voter_is_retired_until_a_node_is_heard_there()
    {
        AddressBook addresses = Open("10.0.0.1:5001");
        addresses.Learn("node-2", "10.0.0.2:5001");
        addresses.LearnVoters([Own, "node-2"]);
        addresses.LearnVoters([Own]);
        Assert.True(addresses.IsRetired("10.0.0.2:5001"));
        addresses.Learn("node-3", "10.0.0.2:5001");
        Assert.False(addresses.IsRetired("10.0.0.2:5001"));
    }

    public void Dispose()
    {
        _folder.Dispose();
        Directory.Delete(_folder.Root, recursive: true);
    }

    private AddressBook Open(string address) => new(_folder, new NodeAddress(address, address, "", []));
}
