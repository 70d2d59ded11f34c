using System.Net;
using JobNode.Platform;
using JobNode.Transport;

namespace JobNode.Tests.Transport;

public sealed class AddressChoiceTests
{
    /// <summary>Each step is an event, and after "=" the host to advertise then. "has" lists the machine's addresses, and "later"
    /// lets the grace period pass.</summary>
    [Theory]
    [InlineData("lan", "has = ; has docker = ; later = ; has docker lan = lan")]
    [InlineData("lan", "has docker new = ; dialed new = new; called new = new; has docker new lan = new; later = new")]
    [InlineData("lan", "has lan = lan; called lan = lan; has docker new = ; called new = new")]
    [InlineData("lan", "has lan = lan; dialed lan = lan; has docker = ")]
    [InlineData("lan", "has lan = lan; called lan = lan; has vpn lan = lan; dialed vpn = lan; called vpn = lan; later = lan")]
    [InlineData("vpn", "has nat = ; dialed nat = nat; later = nat; has nat vpn = vpn; later = vpn")]
    [InlineData("nat", "has nat lan = nat; called lan = nat; later = lan")]
    [InlineData("lan", "has lan vpn = lan; called vpn = lan; later = vpn; called lan = lan")]
    [InlineData("docker", "has docker lan = docker; dialed lan = docker; later = lan")]
    [InlineData("lan", "has = ; called 127.0.0.1 = ; dialed 127.0.0.1 = 127.0.0.1; has lan = lan")]
    [InlineData(null, "has = ; has docker = docker; has lan docker = lan; dialed lan = lan; has docker = ")]
    [InlineData(null, "has lan = lan; called lan = lan; has lan listed = listed; has docker = ")]
    public void A_node_advertises_what_has_worked_and_otherwise_waits(string? remembered, string steps) =>
        Play(new AddressChoice(["listed"], remembered), needsNetwork: true, steps);

    [Theory]
    [InlineData(null, "has = 127.0.0.1; has wifi = wifi; has = 127.0.0.1")]
    [InlineData("vpn", "has wifi = wifi; has wifi vpn = vpn")]
    public void A_node_that_needs_no_other_machine_never_waits(string? remembered, string steps) =>
        Play(new AddressChoice([], remembered), needsNetwork: false, steps);

    [Fact]
    public void Temporary_IPv6_addresses_are_recognized()
    {
        string[] table =
            ["fd000000000000000000000000000001 02 40 00 80     eth0", "fd000000000000000000000000000002 02 40 00 21     eth0"];

        Assert.Equal([IPAddress.Parse("fd00::2")], TemporaryAddresses.Parse(table));
    }

    private static void Play(AddressChoice choice, bool needsNetwork, string steps)
    {
        foreach (string[] step in steps.Split(';').Select(text => text.Split('=', StringSplitOptions.TrimEntries)))
        {
            switch (step[0].Split(' '))
            {
                case ["has", .. var hosts]:
                    choice.Update(hosts, needsNetwork);
                    break;
                case ["called", var host]:
                    choice.OnCalled(host);
                    break;
                case ["dialed", var host]:
                    choice.OnDialed(host);
                    break;
                default:
                    for (int tick = 0; tick < AddressChoice.GraceTicks; tick++)
                    {
                        choice.Tick();
                    }

                    break;
            }

            Assert.Equal($"{step[0]} = {step[1]}", $"{step[0]} = {choice.Host}");
        }
    }
}
