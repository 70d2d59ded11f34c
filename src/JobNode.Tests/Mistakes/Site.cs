using System.Net;
using System.Net.Sockets;
using JobNode.Tests.Support;

namespace JobNode.Tests.Mistakes;

/// <summary>The machines of one story, the jobs that they have acknowledged, and what was done to them.</summary>
internal sealed class Site : IDisposable
{
    private readonly TempPath _root = TempPath.CreateDirectory();

    /// <summary>Bound but not listening, so that connections are refused and no other server gets the port.</summary>
    private readonly Socket _dead = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
    private int _lastJob;

    public Site(string binary, int size, bool isFromInit, bool hasSmallLog, int iterations)
    {
        IsFromInit = isFromInit;
        _dead.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        Nodes = [.. Enumerable.Range(0, size).Select(i => new Node(binary, PathOf($"node{i}"), hasSmallLog, iterations))];
        Note($"nodes: {size}, from init: {isFromInit}, small log: {hasSmallLog}, iterations per job: {iterations}");
    }

    public Node[] Nodes { get; }

    /// <summary>Whether the cluster is set up with init and join, and not with flags.</summary>
    public bool IsFromInit { get; }

    public string[] Addresses => [.. Nodes.Select(node => node.Address)];

    public string DeadAddress => $"{_dead.LocalEndPoint}";

    /// <summary>The IDs of the acknowledged jobs, by name.</summary>
    public Dictionary<string, string> Jobs { get; } = [];

    public List<string> Steps { get; } = [];

    public string PathOf(string name) => Path.Combine(_root.FullName, name);

    public bool IsMajority(Node[] nodes) => 2 * nodes.Length > Nodes.Length;

    public Node[] Except(Node[] nodes) => [.. Nodes.Except(nodes)];

    public void Note(string step) => Steps.Add($"  {TimeProvider.System.GetUtcNow():HH:mm:ss.f} {step}");

    /// <summary>Returns a name that <see cref="DiskImage.JobsIn"/> finds in files.</summary>
    public string NextJobName() => $"job-{++_lastJob}-end";

    /// <summary>Sends jobs to the nodes in turn, each until it is acknowledged.</summary>
    public async Task EnqueueAsync(Node[] nodes, int count)
    {
        for (int i = 0; i < count; i++)
        {
            string name = NextJobName();
            Node node = nodes[_lastJob % nodes.Length];
            Jobs[name] = await Checker.RetryAsync($"{node} was ready, but accepts no job.", () => node.TryEnqueueAsync(name));
        }
    }

    /// <summary>Starts nodes with empty directories, in the way of this kind of cluster.</summary>
    /// <param name="nodes">They are stopped.</param>
    /// <param name="member">A node that serves.</param>
    /// <param name="peers">Their --peers, in a cluster from flags.</param>
    public async Task AddAsync(Node[] nodes, Node member, string[] peers)
    {
        foreach (Node node in nodes)
        {
            DiskImage.Wipe(node.Data);
            node.Peers = IsFromInit ? [] : peers;
            if (IsFromInit)
            {
                await node.JoinAsync(member);
            }

            node.Start();
        }
    }

    /// <summary>The names of the jobs in any data directory, including what was set aside.</summary>
    public HashSet<string> FindJobsOnDisks() => [.. Nodes.SelectMany(node => DiskImage.Read(node.Data).FindJobs())];

    public void Dispose()
    {
        Array.ForEach(Nodes, node => node.Dispose());
        _dead.Dispose();
        _root.Dispose();
    }
}
