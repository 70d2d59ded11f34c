using System.Diagnostics;

namespace JobNode.Chaos.Hosts;

/// <summary>What happens to packets in one direction between two hosts.</summary>
internal sealed record Trouble
{
    public static readonly Trouble Cut = new() { Loss = 1 };

    /// <summary>Share of packets that are lost, 0 to 1.</summary>
    public double Loss { get; init; }

    public int DelayMs { get; init; }

    /// <summary>Random additional delay, which reorders packets.</summary>
    public int JitterMs { get; init; }

    /// <summary>The bandwidth; 0 for no limit.</summary>
    public long BytesPerSecond { get; init; }
}

/// <summary>
/// The network between the hosts. Each host has a device in its own namespace, and this program forwards every packet from the
/// sender's device to the receiver's. (Many containers do not have the kernel's netem.)
/// </summary>
internal sealed class Network
{
    /// <summary>Host N has the address 10.77.0.N.</summary>
    public const string Prefix = "10.77.0.";

    /// <summary>The number of this program, from which its clients call.</summary>
    public const int Clients = 254;

    private const int LatePacketsMax = 50_000;

    /// <summary>A link with limited bandwidth buffers as much as it carries in this time, and drops the rest.</summary>
    private const int BufferMs = 100;

    private readonly FileStream?[] _devices = new FileStream?[256];
    private readonly Trouble?[,] _links = new Trouble?[256, 256];
    private readonly long[] _limitedBytes = new long[256];
    private readonly PriorityQueue<(int To, byte[] Packet), long> _late = new();

    public Network()
    {
        // Network namespaces have their names in /run, so this program needs its own.
        Posix.Run("mount", "-t", "tmpfs", "tmpfs", "/run");
        Posix.Run("ip", "link", "set", "lo", "up");
        Attach(Clients, "");
        Start("late packets", DeliverLate);
    }

    /// <summary>Creates the namespace and device of a host.</summary>
    public void Add(int number, string name)
    {
        Posix.Run("ip", "netns", "add", name);
        Posix.Run("ip", "-n", name, "link", "set", "lo", "up");
        Attach(number, name);
    }

    /// <summary>Disturbs the connections between two groups of hosts, in both directions.</summary>
    public void Break(IEnumerable<Host> some, IEnumerable<Host> others, Trouble trouble)
    {
        foreach (Host one in some)
        {
            foreach (Host other in others.Where(other => other != one))
            {
                _links[one.Number, other.Number] = trouble;
                _links[other.Number, one.Number] = trouble;
            }
        }
    }

    /// <summary>Drops all packets from one group of hosts to another.</summary>
    public void BreakOneWay(IEnumerable<Host> from, IEnumerable<Host> to)
    {
        foreach (Host sender in from)
        {
            foreach (Host receiver in to.Where(receiver => receiver != sender))
            {
                _links[sender.Number, receiver.Number] = Trouble.Cut;
            }
        }
    }

    /// <summary>Returns how many bytes have gone to a host over links with limited bandwidth.</summary>
    public long CountLimitedBytes(Host to) => Interlocked.Read(ref _limitedBytes[to.Number]);

    public void Heal() => Array.Clear(_links);

    private static void Start(string name, ThreadStart run) =>
        new Thread(run) { IsBackground = true, Name = name }.Start();

    private void Attach(int number, string space)
    {
        string device = $"tun{number}";
        var packets = new FileStream(Posix.OpenTun(device), FileAccess.ReadWrite, bufferSize: 0);
        string[] inside = [];
        if (space.Length > 0)
        {
            Posix.Run("ip", "link", "set", device, "netns", space);
            inside = ["-n", space];
        }

        Posix.Run("ip", [.. inside, "addr", "add", $"{Prefix}{number}/24", "dev", device]);
        Posix.Run("ip", [.. inside, "link", "set", device, "mtu", "9000", "up"]);
        _devices[number] = packets;
        Start(device, () => Forward(number, packets));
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
                // Ignore IPv6 neighbour discovery.
                continue;
            }

            int to = buffer[LastByteOfDestination];
            Trouble? trouble = _links[from, to];
            if (trouble is null)
            {
                Deliver(to, buffer.AsSpan(0, length));
            }
            else if (random.NextDouble() >= trouble.Loss)
            {
                long sent = Stopwatch.GetTimestamp();
                if (trouble.BytesPerSecond > 0)
                {
                    if (busyUntil[to] - sent > BufferMs * Stopwatch.Frequency / 1000)
                    {
                        continue;
                    }

                    sent = Math.Max(sent, busyUntil[to]) + (length * Stopwatch.Frequency / trouble.BytesPerSecond);
                    busyUntil[to] = sent;
                    Interlocked.Add(ref _limitedBytes[to], length);
                }

                int delayMs = trouble.DelayMs + random.Next(trouble.JitterMs + 1);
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
            // The queue is full, so the packet is lost, as in real networks.
        }
    }

    private void DeliverLater(int to, byte[] packet, long due)
    {
        lock (_late)
        {
            if (_late.Count < LatePacketsMax)
            {
                _late.Enqueue((to, packet), due);
            }
        }
    }

    private void DeliverLate()
    {
        while (true)
        {
            (int To, byte[] Packet) next = default;
            lock (_late)
            {
                if (_late.TryPeek(out _, out long due) && due <= Stopwatch.GetTimestamp())
                {
                    next = _late.Dequeue();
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
