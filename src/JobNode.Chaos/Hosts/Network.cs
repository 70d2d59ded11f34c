using System.Buffers.Binary;
using System.Diagnostics;

namespace JobNode.Chaos.Hosts;

/// <summary>The impairment of one direction of a link between two hosts.</summary>
internal sealed record LinkFault
{
    public static readonly LinkFault Cut = new() { Loss = 1 };

    /// <summary>The fraction of packets dropped, from 0 to 1.</summary>
    public double Loss { get; init; }

    public int DelayMs { get; init; }

    /// <summary>Random additional delay, which reorders packets.</summary>
    public int JitterMs { get; init; }

    /// <summary>The bandwidth limit; 0 for none.</summary>
    public long BytesPerSecond { get; init; }

    /// <summary>Restricts the fault to the TCP packets for this port; 0 for all packets.</summary>
    public int Port { get; init; }
}

/// <summary>
/// The network between the hosts. Each host has a TUN device in its own namespace, and this program forwards every packet from
/// the sender's device to the receiver's, because netem is unavailable in many containers.
/// </summary>
internal sealed class Network
{
    /// <summary>Host N has the address 10.77.0.N.</summary>
    public const string Prefix = "10.77.0.";

    /// <summary>The host number of this program, which its clients connect from.</summary>
    public const int ClientHost = 254;

    private const int MaxDelayedPackets = 50_000;

    /// <summary>A throttled link buffers this many milliseconds of traffic and drops the rest.</summary>
    private const int BufferMs = 100;

    private readonly FileStream?[] _devices = new FileStream?[256];
    private readonly LinkFault?[,] _links = new LinkFault?[256, 256];
    private readonly long[] _throttledBytes = new long[256];
    private readonly PriorityQueue<(int To, byte[] Packet), long> _delayed = new();
    private int _lastClient = ClientHost;

    public Network()
    {
        // Named network namespaces live in /run, so mount a private one.
        Posix.Run("mount", "-t", "tmpfs", "tmpfs", "/run");
        Posix.Run("ip", "link", "set", "lo", "up");
        Attach(ClientHost, "");
        StartThread("delayed packets", DeliverDelayed);
    }

    /// <summary>Creates the namespace and device of a host.</summary>
    public void Add(int number, string name)
    {
        Posix.Run("ip", "netns", "add", name);
        Posix.Run("ip", "-n", name, "link", "set", "lo", "up");
        Attach(number, name);
    }

    /// <summary>Gives this program another address. Without tokens, a node tells its clients apart by their addresses.</summary>
    public string AddClientAddress()
    {
        int number = Interlocked.Decrement(ref _lastClient);
        Posix.Run("ip", "addr", "add", $"{Prefix}{number}/24", "dev", $"tun{ClientHost}");
        _devices[number] = _devices[ClientHost];
        return $"{Prefix}{number}";
    }

    /// <summary>Applies a fault to the links between two groups of hosts, in both directions.</summary>
    public void Degrade(IEnumerable<Host> some, IEnumerable<Host> others, LinkFault fault)
    {
        foreach (Host one in some)
        {
            foreach (Host other in others.Where(other => other != one))
            {
                _links[one.Number, other.Number] = fault;
                _links[other.Number, one.Number] = fault;
            }
        }
    }

    /// <summary>Drops all packets from one group of hosts to another.</summary>
    public void CutOneWay(IEnumerable<Host> from, IEnumerable<Host> to) => DegradeOneWay(from, to, _ => LinkFault.Cut);

    /// <summary>Keeps one group of hosts from calling the cluster ports of another, as a firewall does. Calls in the opposite
    /// direction still get their replies.</summary>
    public void BlockCalls(IEnumerable<Host> from, IEnumerable<Host> to) =>
        DegradeOneWay(from, to, receiver => LinkFault.Cut with { Port = receiver.ClusterPort });

    /// <summary>Returns how many bytes a host has been sent over throttled links.</summary>
    public long ThrottledBytes(Host to) => Interlocked.Read(ref _throttledBytes[to.Number]);

    public void Heal() => Array.Clear(_links);

    private static bool IsForPort(ReadOnlySpan<byte> packet, int port)
    {
        const int ProtocolOffset = 9;
        const int Tcp = 6;
        int headerBytes = 4 * (packet[0] & 0xf);
        return packet[ProtocolOffset] == Tcp && BinaryPrimitives.ReadUInt16BigEndian(packet[(headerBytes + 2)..]) == port;
    }

    private void DegradeOneWay(IEnumerable<Host> from, IEnumerable<Host> to, Func<Host, LinkFault> faultTo)
    {
        foreach (Host sender in from)
        {
            foreach (Host receiver in to.Where(receiver => receiver != sender))
            {
                _links[sender.Number, receiver.Number] = faultTo(receiver);
            }
        }
    }

    private static void StartThread(string name, ThreadStart run) =>
        new Thread(run) { IsBackground = true, Name = name }.Start();

    private void Attach(int number, string netns)
    {
        string device = $"tun{number}";
        var packets = new FileStream(Posix.OpenTun(device), FileAccess.ReadWrite, bufferSize: 0);
        string[] netnsArgs = [];
        if (netns.Length > 0)
        {
            Posix.Run("ip", "link", "set", device, "netns", netns);
            netnsArgs = ["-n", netns];
        }

        Posix.Run("ip", [.. netnsArgs, "addr", "add", $"{Prefix}{number}/24", "dev", device]);
        Posix.Run("ip", [.. netnsArgs, "link", "set", device, "mtu", "9000", "up"]);
        _devices[number] = packets;
        StartThread(device, () => Forward(number, packets));
    }

    private void Forward(int from, FileStream device)
    {
        const int LastByteOfDestination = 19;
        byte[] buffer = new byte[65_536];
        var random = new Random();
        long[] busyUntil = new long[_devices.Length];
        while (true)
        {
            int length = device.Read(buffer);
            if (length <= LastByteOfDestination || buffer[0] >> 4 != 4)
            {
                // Ignore IPv6 neighbor discovery.
                continue;
            }

            int to = buffer[LastByteOfDestination];
            LinkFault? fault = _links[from, to];
            if (fault is null || (fault.Port != 0 && !IsForPort(buffer, fault.Port)))
            {
                Deliver(to, buffer.AsSpan(0, length));
            }
            else if (random.NextDouble() >= fault.Loss)
            {
                long sent = Stopwatch.GetTimestamp();
                if (fault.BytesPerSecond > 0)
                {
                    if (busyUntil[to] - sent > BufferMs * Stopwatch.Frequency / 1000)
                    {
                        continue;
                    }

                    sent = Math.Max(sent, busyUntil[to]) + (length * Stopwatch.Frequency / fault.BytesPerSecond);
                    busyUntil[to] = sent;
                    Interlocked.Add(ref _throttledBytes[to], length);
                }

                int delayMs = fault.DelayMs + random.Next(fault.JitterMs + 1);
                DeliverLater(to, buffer[..length], sent + (delayMs * Stopwatch.Frequency / 1000));
            }
        }
    }

    private void Deliver(int to, ReadOnlySpan<byte> packet)
    {
        try
        {
            _devices[to]?.Write(packet);
        }
        catch (IOException)
        {
            // The device queue is full, so the packet is dropped, as on a real network.
        }
    }

    private void DeliverLater(int to, byte[] packet, long due)
    {
        lock (_delayed)
        {
            if (_delayed.Count < MaxDelayedPackets)
            {
                _delayed.Enqueue((to, packet), due);
            }
        }
    }

    private void DeliverDelayed()
    {
        while (true)
        {
            (int To, byte[] Packet) next = default;
            lock (_delayed)
            {
                if (_delayed.TryPeek(out _, out long due) && due <= Stopwatch.GetTimestamp())
                {
                    next = _delayed.Dequeue();
                }
            }

            if (next.Packet is null)
            {
                Thread.Sleep(1);
                continue;
            }

            Deliver(next.To, next.Packet);
        }
    }
}
