using System.Net;
using System.Net.Sockets;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Transport;

public sealed class NameLookupsTests
{
    private readonly ManualClock _clock = new();
    private readonly List<string> _asked = [];
    private readonly NameLookups _names;
    private Task<IPAddress[]> _answer = Task.FromException<IPAddress[]>(new SocketException((int)SocketError.HostNotFound));

    public NameLookupsTests() => _names = new NameLookups(Resolve, _clock);

    [Fact]
    public void A_name_is_a_problem_until_it_resolves()
    {
        string error = _answer.Exception!.InnerException!.Message.TrimEnd('.');
        Assert.StartsWith($"the name gamma does not resolve ({error}).", _names.FindProblem("gamma:5001"));

        _answer = Task.FromResult<IPAddress[]>([IPAddress.Parse("10.0.0.3"), IPAddress.Parse("fd00::3")]);
        _clock.Advance(NameLookups.MaxAge);

        Assert.Null(_names.FindProblem("gamma:5001"));
        Assert.Equal(["gamma:5001", "10.0.0.3:5001", "[fd00::3]:5001"], _names.Expand("gamma:5001"));
        Assert.Equal(["gamma", "gamma"], _asked);
    }

    [Fact]
    public void A_slow_lookup_is_not_repeated_and_the_last_result_stands_meanwhile()
    {
        Assert.NotNull(_names.FindProblem("gamma:5001"));
        _answer = new TaskCompletionSource<IPAddress[]>().Task;

        for (int i = 0; i < 3; i++)
        {
            _clock.Advance(NameLookups.MaxAge);
            Assert.NotNull(_names.FindProblem("gamma:5001"));
        }

        Assert.Equal(2, _asked.Count);
    }

    [Theory]
    [InlineData("10.0.0.3:5001")]
    [InlineData("[fd00::3]:5001")]
    public void An_IP_address_is_not_looked_up(string address)
    {
        Assert.Null(_names.FindProblem(address));
        Assert.Empty(_asked);
    }

    [Fact]
    public void The_oldest_name_makes_room_for_a_new_one()
    {
        for (int i = 0; i <= NameLookups.MaxNames; i++)
        {
            Assert.NotNull(_names.FindProblem($"host{i}:5001"));
            _clock.Advance(TimeSpan.FromMilliseconds(1));
        }

        _asked.Clear();
        _names.FindProblem("host1:5001");
        _names.FindProblem("host0:5001");

        Assert.Equal(["host0"], _asked);
    }

    private Task<IPAddress[]> Resolve(string host)
    {
        _asked.Add(host);
        return _answer;
    }
}
