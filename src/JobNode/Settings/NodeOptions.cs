using JobNode.Jobs;

namespace JobNode.Settings;

/// <summary>The settings of <c>jobnode serve</c>, already checked. Its help describes them; null stands for the default that is
/// named there.</summary>
internal sealed record NodeOptions
{
    /// <summary>Directory for the node's identity, log and snapshots; created if missing.</summary>
    public required string DataDirectory { get; init; }

    public HostPort Listen { get; init; } = new("127.0.0.1", HostPort.DefaultApiPort);
    public HostPort ClusterListen { get; init; } = new("127.0.0.1", HostPort.DefaultClusterPort);
    public HostPort? Advertise { get; init; }

    /// <summary>With or without this node's own address; empty for a cluster of one.</summary>
    public IReadOnlyList<HostPort> Peers { get; init; } = [];

    public int? BootstrapExpect { get; init; }
    public string Zone { get; init; } = "";
    public bool ComputeOnly { get; init; }
    public TimeSpan ReplaceAfter { get; init; } = TimeSpan.FromMinutes(2);
    public int? Threads { get; init; }
    public string? Isa { get; init; }
    public bool LogJson { get; init; }

    /// <summary>From 0 to 1.</summary>
    public double VerifyShare { get; init; } = 0.001;

    /// <summary>Null for plain HTTP/2 between nodes.</summary>
    public TlsFiles? ClusterTls { get; init; }

    /// <summary>Null for plain HTTP.</summary>
    public TlsFiles? ApiTls { get; init; }

    public bool ApiAlsoPlain { get; init; }
    public string? JoinTokenFile { get; init; }
    public string? ApiTokenFile { get; init; }
    public IReadOnlyList<string> AllowedHosts { get; init; } = [];
    public bool Insecure { get; init; }

    public int MaxJobs { get; init; } = Limits.MaxJobs;
    public int? MaxClientJobs { get; init; }
    public int? MaxConnections { get; init; }
    public long? MaxMemoryBytes { get; init; }
    public long MaxBodyBytes { get; init; } = 1L << 40;
    public ulong MaxIterations { get; init; } = Limits.MaxIterations;
    public long MinFreeDiskBytes { get; init; } = 256L << 20;
    public TimeSpan DrainTarget { get; init; } = TimeSpan.FromMinutes(10);
    public TimeSpan Retention { get; init; } = TimeSpan.FromDays(1);

    /// <summary>Zero for ever.</summary>
    public TimeSpan RetentionUnpulled { get; init; }

    /// <summary>A client that stalls for this long, while it sends a request or reads its answers, is disconnected. Only tests
    /// change this, and what follows.</summary>
    public TimeSpan IdleTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>How many bytes of answers may wait for a client that still sends: those to 700,000 jobs.</summary>
    public int MaxResponseBufferBytes { get; init; } = 32 << 20;

    /// <summary>Log entries after which the node writes a snapshot, however small they are.</summary>
    public int EntriesPerSnapshot { get; init; } = 200_000;

    public long JournalSegmentBytes { get; init; } = 64 << 20;
}

/// <summary>Paths of PEM files.</summary>
internal sealed record TlsFiles(string? Ca, string Certificate, string Key)
{
    /// <summary>What a certificate may be used for, as its identifier in X.509.</summary>
    public const string ServerAuthOid = "1.3.6.1.5.5.7.3.1";

    /// <inheritdoc cref="ServerAuthOid"/>
    public const string ClientAuthOid = "1.3.6.1.5.5.7.3.2";
}
