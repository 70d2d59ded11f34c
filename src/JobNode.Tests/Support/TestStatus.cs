using JobNode.Api;
using JobNode.Client.Api;

namespace JobNode.Tests.Support;

/// <summary>Builds <c>GET /status</c> responses for tests to modify.</summary>
internal static class TestStatus
{
    public static MemberStatus Node(string address, string role = "voter") => new(
        address,
        $"{address}1",
        address,
        role,
        Alive: true,
        Draining: false,
        ComputeOnly: false,
        Zone: "",
        Version: "1.0",
        Isa: "avx2",
        HashThreads: 2,
        Lanes: 16,
        LanesBusy: 4,
        JobsHeld: 4,
        IterationsPerSecond: 1e6,
        IterationsPerSecondNow: 5e5,
        EntriesBehind: 0,
        Quarantine: null,
        Failure: null,
        Warnings: []);

    public static MemberStatus Unreachable(string address) => Node(address) with { Alive = false };

    public static ClusterStatus StatusOf(params MemberStatus[] nodes) => new(
        new(nodes[0].Id, nodes[0].Address, nodes[0].ApiAddress!, nodes[0].Role, "ready", "1.0", "avx2", [], Enrolled: false),
        nodes[0].ApiAddress,
        1,
        1,
        1,
        null,
        new(0, 0, 0, 0, 0),
        nodes,
        nodes.Sum(node => node.IterationsPerSecond),
        0,
        0,
        null,
        1);
}
