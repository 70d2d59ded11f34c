using JobNode.Client.Platform;
using JobNode.Client.Settings;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Jobs.Sharing;

namespace JobNode.Settings;

/// <summary>
/// The validated settings of <c>jobnode serve</c>. Its help text documents each one, including the default that null stands for.
/// Those that concern the whole cluster are read through <see cref="EffectiveSettings"/>.
/// </summary>
internal sealed record NodeOptions
{
    /// <summary>This is long enough for a voter to restart.</summary>
    public static readonly TimeSpan MinReplaceAfter = TimeSpan.FromSeconds(5);

    /// <summary>The directory for the node's identity, log and snapshots. It is created if missing.</summary>
    public required string DataDirectory { get; init; }

    public StateFolders StateFolders { get; init; } = StateFolders.None;

    public HostPort Listen { get; init; } = new("127.0.0.1", HostPort.DefaultApiPort);
    public HostPort ClusterListen { get; init; } = new("127.0.0.1", HostPort.DefaultClusterPort);
    public HostPort? Advertise { get; init; }

    /// <summary>Without <see cref="Advertise"/>, the address that an enrolled node has advertised so far.</summary>
    public string? PreferredHost { get; init; }

    /// <summary>Whether <c>jobnode init</c> or <c>jobnode join</c> has put credentials into the data directory.</summary>
    public bool IsEnrolled { get; init; }

    /// <summary>The cluster's settings that a flag has set, as opposed to their defaults.</summary>
    public IReadOnlyList<string> GivenSettings { get; init; } = [];

    /// <summary>The list may include this node's own address. It is empty for a single-node cluster.</summary>
    public IReadOnlyList<HostPort> Peers { get; init; } = [];

    public int? BootstrapExpect { get; init; }
    public string Zone { get; init; } = "";
    public bool ComputeOnly { get; init; }
    public TimeSpan ReplaceAfter { get; init; } = TimeSpan.FromMinutes(2);
    public int? Threads { get; init; }
    public int HashThreads => Threads ?? Environment.ProcessorCount;
    public string? Isa { get; init; }
    public GpuChoice Gpus { get; init; } = GpuChoice.Off;
    public bool LogJson { get; init; }

    /// <summary>Starts an OpenCL driver, or returns null if the machine has none. Tests and benchmarks simulate one.</summary>
    public Func<CancellationToken, IGpuDriver?> StartGpuDriver { get; init; } = DriverProcess.Start;

    /// <summary>The injected fault, which is null except in tests.</summary>
    public KernelFault? GpuFault { get; init; }

    /// <summary>The fraction of work that is spot-checked, from 0 to 1.</summary>
    public double VerifyShare { get; init; } = 0.001;

    /// <summary>See <see cref="RecheckThreshold"/>.</summary>
    public ulong RecheckFrom { get; init; } = RecheckThreshold.Default;

    /// <summary>The files for TLS between nodes; null for cleartext HTTP/2.</summary>
    public TlsFiles? ClusterTls { get; init; }

    /// <summary>The files for TLS on the API port; null for cleartext HTTP.</summary>
    public TlsFiles? ApiTls { get; init; }

    public bool ApiAlsoPlain { get; init; }
    public string? JoinTokenFile { get; init; }
    public string? ApiTokenFile { get; init; }
    public IReadOnlyList<string> AllowedHosts { get; init; } = [];
    public bool Insecure { get; init; }

    /// <summary>Whether other machines can use the cluster port without any credentials.</summary>
    public bool IsClusterPortOpen => ClusterTls is null && JoinTokenFile is null && !ClusterListen.IsLoopback;

    public int MaxJobs { get; init; } = Limits.MaxJobs;
    public int? MaxClientJobs { get; init; }
    public int? MaxConnections { get; init; }
    public int ClientQuota => MaxClientJobs ?? DefaultClientQuota;
    public int DefaultClientQuota => Math.Max(1, MaxJobs / 2);
    public long? MaxMemoryBytes { get; init; }
    public long MaxBodyBytes { get; init; } = 1L << 40;
    public ulong MaxIterations { get; init; } = Limits.MaxIterations;
    public long MinFreeDiskBytes { get; init; } = 256L << 20;
    public TimeSpan DrainTarget { get; init; } = TimeSpan.FromMinutes(10);
    public TimeSpan Retention { get; init; } = TimeSpan.FromDays(1);

    /// <summary>Whether <see cref="Retention"/> spares the pulled results of long jobs, as it does unless it was set.</summary>
    public bool KeepsLongJobs { get; init; } = true;

    /// <summary>Zero retains unpulled results forever.</summary>
    public TimeSpan RetentionUnpulled { get; init; }

    /// <summary>
    /// Disconnects a client that stalls this long while sending a request or reading the response. This setting and the ones
    /// below are overridden only by tests.
    /// </summary>
    public TimeSpan IdleTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>The response data buffered for a client that is still sending its request. Enough for 700,000 jobs.</summary>
    public int MaxResponseBufferBytes { get; init; } = 32 << 20;

    /// <summary>The memory that all requests may hold together; null for a share of the heap.</summary>
    public long? AllowanceBytes { get; init; }

    /// <summary>Triggers a snapshot after this many log entries, regardless of their size.</summary>
    public int EntriesPerSnapshot { get; init; } = 200_000;

    public long JournalSegmentBytes { get; init; } = 64 << 20;

    /// <summary>Whether the node is alone in its process. If not, the process's memory says nothing about the node.</summary>
    public bool OwnsProcess { get; init; } = true;
}

/// <summary>The paths of the CA, certificate and key files.</summary>
internal sealed record TlsFiles(string? Ca, string Certificate, string Key)
{
    /// <summary>An X.509 extended key usage OID.</summary>
    public const string ServerAuthOid = "1.3.6.1.5.5.7.3.1";

    /// <inheritdoc cref="ServerAuthOid"/>
    public const string ClientAuthOid = "1.3.6.1.5.5.7.3.2";
}
