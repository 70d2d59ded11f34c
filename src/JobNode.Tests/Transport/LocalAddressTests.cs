using System.Net;
using JobNode.Platform;
using JobNode.Tests.Support;
using JobNode.Transport;
using Shell = JobNode.Tests.Support.Shell;

namespace JobNode.Tests.Transport;

public sealed class LocalAddressTests
{
    [Fact]
    public void The_list_is_reused_for_a_while_and_outlasts_a_failure()
    {
        var clock = new ManualClock();
        string? host = null;
        var cache = new AddressCache(() => [host ?? throw new InvalidOperationException("It has vanished.")], clock);
        Assert.Empty(cache.Get(AddressCache.MaxAge));
        Assert.Equal("It has vanished", cache.Failure);

        host = "first";
        Assert.Equal(["first"], cache.Get(TimeSpan.Zero));
        Assert.Null(cache.Failure);

        host = "second";
        Assert.Equal(["first"], cache.Get(AddressCache.MaxAge));
        clock.Advance(AddressCache.MaxAge);
        Assert.Equal(["second"], cache.Get(AddressCache.MaxAge));

        host = null;
        Assert.Equal(["second"], cache.Get(TimeSpan.Zero));
    }

    [Fact]
    public void Only_a_route_through_a_router_gives_an_interface_a_gateway()
    {
        string zero = new('0', 32);
        string[] routes = ["Iface\tDestination\tGateway", "eth0\t00000000\tFE00000A\t0003", "docker0\t000011AC\t00000000\t0001"];
        string[] routes6 =
        [
            $"{zero} 00 {zero} 00 fe80{zero[5..]}1 00000400 00000001 00000000 00000003    wlan0",
            $"{zero} 00 {zero} 00 {zero} ffffffff 00000001 00000000 00200200       lo",
        ];

        Assert.Equal(["eth0", "wlan0"], NetworkInterfaces.ParseGateways(routes, routes6).Order());
    }

    [Fact]
    public void Without_netlink_the_local_routes_show_the_addresses()
    {
        const string Trie = """
            Local:
              +-- 0.0.0.0/1 2 0 2
                 |-- 10.0.0.0
                    /24 link UNICAST
                 |-- 10.0.0.1
                    /32 universe UNICAST
                    /32 host LOCAL
                 |-- 10.0.0.255
                    /32 link BROADCAST
                 |-- 127.0.0.1
                    /32 host LOCAL
            """;

        Assert.Equal([IPAddress.Parse("10.0.0.1")], NetworkInterfaces.ParseLocalRoutes(Trie.Split('\n')));
    }

    /// <summary>.NET's own listing always throws with such a label.</summary>
    [Fact]
    [SystemTest("ip", "unshare")]
    public async Task Init_ranks_the_addresses_of_the_interfaces_that_are_up_whatever_their_labels()
    {
        const string Script = """
            home=$(mktemp -d) && trap 'rm -r "$home"' EXIT
            mount -t tmpfs none /var/lib
            for name in docker0 lan0 eth0 unplugged; do ip link add $name type veth peer name $name-in; done
            for name in lo docker0 docker0-in lan0 lan0-in eth0 eth0-in unplugged; do ip link set $name up; done
            ip address add 172.17.0.1/16 dev docker0
            ip address add fd00::1/64 dev lan0 nodad
            ip address add 10.1.0.1/24 dev lan0 label lan0vip
            ip address add 10.2.0.1/24 dev eth0 label eth0:1
            ip address add 10.3.0.1/24 dev unplugged
            ip route add default via 10.2.0.254
            for _ in $(seq 50); do [ "$(ip link | grep -c 'state UP')" = 6 ] && break; sleep 0.1; done
            XDG_STATE_HOME=$home/state "$JOBNODE" init --data-dir "$home/data"
            """;
        Needs.Namespaces("--net", "--mount");

        Shell run = await Shell.TryAsync(
            "unshare --net --mount bash -euc \"$SCRIPT\" 2>&1 | tr '\\n' ' '",
            ("SCRIPT", Script),
            ("JOBNODE", Needs.QuickBuild()));

        Assert.Contains("advertises 10.2.0.1, but the machine also has 10.1.0.1, fd00::1, 172.17.0.1. To", run.Output);
    }
}
