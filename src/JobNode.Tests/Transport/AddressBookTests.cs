using JobNode.Settings;
using JobNode.Storage;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Transport;

public sealed class AddressBookTests : IDisposable
{
    private readonly TempPath _root = TempPath.CreateDirectory();
    private readonly DataDirectory _directory;

    public AddressBookTests()
    {
        _directory = new DataDirectory(_root);
        _directory.ResolveVoterName(new Uri("http://10.0.0.1:5001/"));
    }

    private string Self => _directory.VoterName!.Authority;

    [Fact]
    public void A_node_keeps_its_own_address_even_if_another_voter_is_reported_there()
    {
        AddressBook addresses = Open("10.0.0.1:5001");
        addresses.Learn("node-2", "10.0.0.1:5001");
        Assert.Equal("10.0.0.1:5001", addresses.Find(Self));
        Assert.Null(addresses.Find("node-2"));
        Assert.Equal("10.0.0.1:5001", addresses.AddressOf("node-2"));
    }

    [Fact]
    public void A_full_book_forgets_the_workers_and_keeps_the_voters()
    {
        AddressBook addresses = Open("10.0.0.1:5001");
        addresses.Learn("node-2", "10.0.0.2:5001");
        addresses.LearnVoters(["node-2"]);
        for (int i = 0; i <= AddressBook.MaxEntries; i++)
        {
            addresses.Learn($"worker-{i}", $"host-{i}:5001");
        }

        Assert.Null(addresses.Find("worker-0"));
        Assert.NotNull(addresses.Find($"worker-{AddressBook.MaxEntries}"));
        Assert.Equal(("10.0.0.1:5001", "10.0.0.2:5001"), (addresses.Find(Self), addresses.Find("node-2")));
    }

    [Fact]
    public void A_voter_that_takes_over_an_address_displaces_its_previous_holder()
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
        addresses.LearnVoters([Self, "node-2"]);
        Assert.Null(Open("10.0.0.1:5001").MovedFrom);

        addresses = Open("10.0.0.9:5001");
        Assert.Equal("10.0.0.1:5001", addresses.MovedFrom);
        Assert.Equal(["10.0.0.9:5001", "10.0.0.2:5001"], addresses.VoterAddresses.OrderDescending());
    }

    [Fact]
    public void The_address_of_a_removed_voter_is_retired_until_a_node_is_seen_there()
    {
        AddressBook addresses = Open("10.0.0.1:5001");
        addresses.Learn("node-2", "10.0.0.2:5001");
        addresses.LearnVoters([Self, "node-2"]);
        addresses.LearnVoters([Self]);
        Assert.True(addresses.IsRetired("10.0.0.2:5001"));
        addresses.Learn("node-3", "10.0.0.2:5001");
        Assert.False(addresses.IsRetired("10.0.0.2:5001"));
    }

    [Theory]
    [InlineData("node-2", "10.0.0.2:5001", true)]
    [InlineData("node-2", "127.0.0.1:5001", false)]
    [InlineData("worker", "10.0.0.2:5001", false)]
    [InlineData("worker", "10.0.0.9:5001", true)]
    public void No_voter_loses_its_address_to_an_untested_claim(string name, string address, bool isTaken)
    {
        AddressBook addresses = Open("10.0.0.1:5001");
        addresses.Learn("node-2", "10.0.0.2:5001");
        addresses.LearnVoters([Self, "node-2"]);

        Assert.Equal(isTaken, addresses.TryLearnUntested(name, address));

        Assert.Equal(isTaken, addresses.Find(name) == address);
        Assert.Equal("10.0.0.2:5001", addresses.Find("node-2"));
    }

    [Fact]
    public void A_node_that_waits_for_an_address_keeps_its_last_one_on_disk()
    {
        Open("10.0.0.1:5001").LearnVoters([Self]);
        OwnAddresses self = OwnAddresses.Of(new NodeOptions { DataDirectory = "", ClusterListen = new("0.0.0.0", 5001) });
        var addresses = new AddressBook(_directory, self);

        addresses.MoveSelf(null);
        Assert.False(self.IsUsable);
        Assert.Equal([$"{Self} 10.0.0.1:5001"], _directory.KnownVoters);
        addresses.MoveSelf("10.0.0.1");
        Assert.Null(addresses.MovedFrom);

        addresses.MoveSelf("fd00::1");
        Assert.Equal(("[fd00::1]:5001", "10.0.0.1:5001"), (self.Cluster, addresses.MovedFrom));
        Assert.Equal([$"{Self} [fd00::1]:5001"], _directory.KnownVoters);
    }

    public void Dispose()
    {
        _directory.Dispose();
        _root.Dispose();
    }

    private AddressBook Open(string address) => new(_directory, new OwnAddresses(address, address, "", []));
}
