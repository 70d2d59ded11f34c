using System.CommandLine;
using System.CommandLine.Parsing;
using JobNode.Cli.Output;
using JobNode.Client.Settings;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Jobs.Sharing;
using JobNode.Platform;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Settings.Text;
using JobNode.Transport;

namespace JobNode.Cli.Operations;

/// <summary>Defines the flags of <c>jobnode serve</c>, and reads them.</summary>
internal sealed class ServeFlags(Verb verb)
{
    private readonly Option<string?> _dataDir = verb.Define(
        Flags.Path("--data-dir", "DIR", "Directory for this node's data (default ./jobnode-data)."));

    private readonly Option<HostPort?> _listen = verb.Define(Flags.Address(
        "--listen", null, "Listen address of the HTTP API (default 127.0.0.1:5000; *:5000 means every interface)."));

    private readonly Option<HostPort?> _clusterListen = verb.Define(
        Flags.Address("--cluster-listen", null, "Listen address for traffic between nodes (default 127.0.0.1:5001)."));

    private readonly Option<HostPort?> _advertise = verb.Define(Flags.Address(
        "--advertise",
        HostPort.DefaultClusterPort,
        "Address at which other nodes reach this one (default: --cluster-listen, or this host's address for 0.0.0.0)."));

    private readonly Option<HostPort[]> _peers = verb.Define(Flags.Addresses(
        "--peers",
        "A,B,C",
        HostPort.DefaultClusterPort,
        "Cluster addresses of the nodes to bootstrap with or join, as HOST[:5001] (default: run alone)."));

    private readonly Option<int?> _bootstrapExpect = verb.Define(Flags.Number(
        "--bootstrap-expect", "Bootstrap a new cluster only once --peers yields this many nodes.", 1, 100));

    private readonly Option<string?> _zone = verb.Define(
        Flags.Text("--zone", "NAME", "This node's availability zone. Voters are spread across zones."));

    private readonly Option<bool> _computeOnly = verb.Define(
        Flags.Switch("--compute-only", "Never become a voter. For ephemeral machines such as spot instances."));

    private readonly Option<TimeSpan?> _replaceAfter = verb.Define(Flags.Duration(
        "--replace-after", "Replace a voter with a worker once it has been down or stored nothing this long (default 2m)."));

    private readonly Option<int?> _threads = verb.Define(
        Flags.Number("--threads", "Hash threads (default: one per core; 0: compute nothing, or only on --gpu).", 0, 4096));

    private readonly Option<GpuChoice?> _gpu = verb.Define(Flags.Gpus(
        "Compute on all GPUs too (auto), or on the OpenCL devices that 'jobnode bench hash' lists with these numbers "
        + "(default off)."));

    private readonly Option<string?> _isa = verb.Define(
        Flags.Choice("--isa", "Force a hash kernel (default: the fastest).", KernelCatalog.Names));

    private readonly Option<double?> _verify = verb.Define(
        Flags.Percent("--verify", "Percentage of jobs that another node spot-checks (default 0.1%)."));

    private readonly Option<ulong?> _recheck = verb.Define(Flags.Value<ulong?>(
        "--recheck",
        "N",
        "Compute jobs of this many iterations twice, or 'never'; SHA-256 needs four times as many (default 1e12).",
        RecheckThreshold.Parse,
        RecheckThreshold.Expected));

    private readonly Option<string?> _logFormat = verb.Define(
        Flags.Choice("--log-format", "Log format (default text).", "text", "json"));

    private readonly Option<string?> _clusterCa = verb.Define(Flags.Path(
        "--cluster-ca", "FILE", "CA certificate for mutual TLS between nodes. Only nodes that it signed may join."));

    private readonly Option<string?> _clusterCert = verb.Define(
        Flags.Path("--cluster-cert", "FILE", "This node's certificate; 'jobnode certs' creates one."));

    private readonly Option<string?> _clusterKey = verb.Define(
        Flags.Path("--cluster-key", "FILE", "Private key for --cluster-cert."));

    private readonly Option<string?> _joinTokenFile = verb.Define(
        Flags.Path("--join-token-file", "FILE", "File with the secret shared by the cluster's nodes."));

    private readonly Option<string?> _apiCert = verb.Define(
        Flags.Path("--api-cert", "FILE", "Certificate for the API; enables HTTPS."));

    private readonly Option<string?> _apiKey = verb.Define(Flags.Path("--api-key", "FILE", "Private key for --api-cert."));

    private readonly Option<bool> _apiHttp = verb.Define(
        Flags.Switch("--api-http", "With --api-cert, also serve plain HTTP on the same port."));

    private readonly Option<string?> _apiTokenFile = verb.Define(
        Flags.Path("--api-token-file", "FILE", "API tokens, one per line: TOKEN enqueue,pull [name]."));

    private readonly Option<HostPort[]> _allowHost = verb.Define(Flags.Addresses(
        "--allow-host",
        "NAME,NAME",
        HostPort.DefaultApiPort,
        "Additional host names that browsers may use to reach this node, such as a proxy's."));

    private readonly Option<bool> _insecure = verb.Define(
        Flags.Switch("--insecure", "Allow other machines to reach this node without TLS or tokens. With remote --peers, and "
            + "neither --cluster-listen nor --advertise, both ports default to every interface."));

    private readonly Option<int?> _maxJobs = verb.Define(Flags.Number(
        "--max-jobs",
        $"Reject new jobs while the cluster has this many unfinished or unpulled ones (default {Limits.MaxJobs}).",
        1,
        Limits.MaxJobs));

    private readonly Option<int?> _maxJobsPerClient = verb.Define(Flags.Number(
        "--max-jobs-per-client", "The same limit for each client (default: half of --max-jobs).", 1, Limits.MaxJobs));

    private readonly Option<int?> _maxConnections = verb.Define(Flags.Number(
        "--max-connections", "Maximum concurrent API connections (default: by the memory, 2048 at 512 MiB and 4096 from "
        + "1 GiB, or about half with TLS below 2 GiB; at most a third of the open file limit).", 8, 1_000_000));

    private readonly Option<long?> _maxMemory = verb.Define(Flags.Size(
        "--max-memory", "Near this much memory, evict history early, and then reject new jobs; 0: no limit "
        + "(default: 80% of the machine's, or 60% of a container's limit)."));

    private readonly Option<long?> _maxBody = verb.Define(
        Flags.Size("--max-body", "Maximum size of a job's body; 0: no limit (default 1TiB)."));

    private readonly Option<ulong?> _maxIterations = verb.Define(
        Flags.Iterations("--max-iterations", "Maximum iterations per job (default 1e19)."));

    private readonly Option<long?> _minFreeDisk = verb.Define(
        Flags.Size("--min-free-disk", "Reject new jobs while a majority of voters have less free space (default 256MiB)."));

    private readonly Option<TimeSpan?> _retention = verb.Define(Flags.Retention(
        "--retention",
        "Expire pulled and cancelled jobs after this long, or 'never' (default 1d, but never for results and proofs of 1e9 "
        + "iterations or more).",
        Retention.History));

    private readonly Option<TimeSpan?> _retentionUnpulled = verb.Define(Flags.Retention(
        "--retention-unpulled", "Expire unpulled results after this long, or 'never' (default 0: never).", Retention.Unpulled));

    private readonly Option<TimeSpan?> _drainTarget = verb.Define(Flags.Duration(
        "--drain-target", "Target time to empty the queue; 'jobnode status --verbose' shows the nodes needed "
        + "(default 10m)."));

    public (string Task, Option[] Flags)[] GroupByTask() =>
    [
        ("Start a first cluster", [_dataDir, _listen, _clusterListen, _peers, _advertise, _insecure]),
        ("Grow a cluster", [_bootstrapExpect, _zone, _computeOnly, _replaceAfter, _drainTarget]),
        ("Compute jobs", [_threads, _gpu, _isa, _verify, _recheck]),
        ("Use your own certificates and tokens, instead of 'jobnode init'",
            [_clusterCa, _clusterCert, _clusterKey, _joinTokenFile, _apiCert, _apiKey, _apiHttp, _apiTokenFile]),
        ("Set limits", [_maxJobs, _maxJobsPerClient, _maxIterations, _maxBody, _maxConnections, _maxMemory, _minFreeDisk]),
        ("Expire jobs", [_retention, _retentionUnpulled]),
        ("Other flags", [_allowHost, _logFormat]),
    ];

    /// <summary>Reads the variables that say where the node is and how to call it. A mistake in others is ignored.</summary>
    /// <exception cref="CliException">One of them is invalid, or the data directory is not set.</exception>
    public static LocalNode ReadLocalNode(Variables variables)
    {
        var serve = new Verb("serve", "");
        var flags = new ServeFlags(serve);
        Option[] needed =
        [
            flags._dataDir, flags._listen, flags._advertise, flags._apiCert, flags._clusterCa, flags._apiTokenFile,
            flags._minFreeDisk,
        ];
        Array.ForEach([.. serve.Options.Except(needed)], flag => serve.Options.Remove(flag));
        ParseResult parsed = ParsedArguments.Parse(new RootCommand { serve }, [serve.Name], variables).Result;
        if (parsed.Errors is [var error, ..])
        {
            throw new CliException(ExitCode.Usage, $"a variable of this machine's node is invalid. {error.Message}");
        }

        string directory = parsed.GetValue(flags._dataDir) ?? throw new CliException(
            ExitCode.Usage, $"--local-node needs the node's variables, and {Variables.NameOf(flags._dataDir)} is not set.");
        var defaults = new NodeOptions { DataDirectory = directory };
        return new LocalNode(
            directory,
            parsed.GetValue(flags._listen) ?? defaults.Listen,
            parsed.GetValue(flags._advertise),
            parsed.GetValue(flags._apiCert),
            parsed.GetValue(flags._clusterCa),
            parsed.GetValue(flags._apiTokenFile),
            parsed.GetValue(flags._minFreeDisk) ?? defaults.MinFreeDiskBytes);
    }

    /// <exception cref="CliException">Only some of the flags for a TLS certificate are given.</exception>
    public NodeOptions Read(ParseResult parsed) => ReadPeers(parsed).ApplyDefaults();

    /// <exception cref="CliException">The peers could not reach this node, or only through unprotected ports.</exception>
    public void RequireUsablePeers(ParseResult parsed)
    {
        if (ReadPeers(parsed).FindRefusal(Repeat(parsed)) is { } refusal)
        {
            throw new CliException(ExitCode.Usage, refusal);
        }
    }

    private RemotePeers ReadPeers(ParseResult parsed)
    {
        NodeOptions options = ReadOptions(parsed);
        return new RemotePeers(
            options,
            isListenGiven: options.IsEnrolled || parsed.GetValue(_listen) is not null,
            isClusterListenGiven: options.IsEnrolled || parsed.GetValue(_clusterListen) is not null);
    }

    /// <summary>Returns the typed command without <c>--insecure</c>. Advice that dropped a flag would start another node.
    /// </summary>
    private string Repeat(ParseResult parsed)
    {
        IEnumerable<string> flags = parsed.CommandResult.Children.OfType<OptionResult>()
            .Where(flag => !flag.Implicit && flag.Option != _insecure && !parsed.IsFromVariable(flag.Option))
            .Select(flag => Format(flag.Option.Name, [.. flag.Tokens.Select(token => token.Value)]));
        return string.Join(' ', flags.Prepend("jobnode serve"));

        static string Format(string name, string[] values) => values is [] ? name : Shell.Flag(name, string.Join(',', values));
    }

    private NodeOptions ReadOptions(ParseResult parsed)
    {
        NodeOptions defaults = ReadDefaults(parsed);
        HostPort[] allowedHosts = parsed.GetValue(_allowHost) ?? [];
        return defaults with
        {
            StateFolders = parsed.StateFolders,
            Listen = parsed.GetValue(_listen) ?? defaults.Listen,
            ClusterListen = parsed.GetValue(_clusterListen) ?? defaults.ClusterListen,
            Advertise = parsed.GetValue(_advertise) ?? defaults.Advertise,
            Peers = parsed.GetValue(_peers) ?? [],
            BootstrapExpect = parsed.GetValue(_bootstrapExpect),
            Zone = parsed.GetValue(_zone)?.Trim() ?? "",
            ComputeOnly = parsed.GetValue(_computeOnly) || defaults.ComputeOnly,
            ReplaceAfter = parsed.GetValue(_replaceAfter) ?? defaults.ReplaceAfter,
            Threads = parsed.GetValue(_threads),
            Gpus = parsed.GetValue(_gpu) ?? defaults.Gpus,
            Isa = parsed.GetValue(_isa),
            VerifyShare = parsed.GetValue(_verify) ?? defaults.VerifyShare,
            RecheckFrom = parsed.GetValue(_recheck) ?? defaults.RecheckFrom,
            LogJson = parsed.GetValue(_logFormat) == "json",
            ClusterTls = ReadTls(parsed, _clusterCa, _clusterCert, _clusterKey) ?? defaults.ClusterTls,
            JoinTokenFile = FullPathOf(parsed.GetValue(_joinTokenFile)),
            ApiTls = ReadTls(parsed, null, _apiCert, _apiKey) ?? defaults.ApiTls,
            ApiAlsoPlain = parsed.GetValue(_apiHttp),
            ApiTokenFile = FullPathOf(parsed.GetValue(_apiTokenFile)),
            Insecure = parsed.GetValue(_insecure),
            AllowedHosts = [.. defaults.AllowedHosts, .. allowedHosts.Select(endpoint => endpoint.Host)],
            MaxClientJobs = parsed.GetValue(_maxJobsPerClient),
            MaxConnections = parsed.GetValue(_maxConnections),
            MaxMemoryBytes = LimitOf(parsed.GetValue(_maxMemory)),
            MaxJobs = parsed.GetValue(_maxJobs) ?? defaults.MaxJobs,
            MaxBodyBytes = LimitOf(parsed.GetValue(_maxBody)) ?? defaults.MaxBodyBytes,
            MaxIterations = parsed.GetValue(_maxIterations) ?? defaults.MaxIterations,
            MinFreeDiskBytes = parsed.GetValue(_minFreeDisk) ?? defaults.MinFreeDiskBytes,
            Retention = parsed.GetValue(_retention) ?? defaults.Retention,
            KeepsLongJobs = parsed.GetValue(_retention) is null,
            RetentionUnpulled = parsed.GetValue(_retentionUnpulled) ?? defaults.RetentionUnpulled,
            DrainTarget = parsed.GetValue(_drainTarget) ?? defaults.DrainTarget,
            GivenSettings = [.. ClusterSetting.All.Select(setting => setting.Flag).Where(IsGiven)],
        };

        bool IsGiven(string flag) =>
            parsed.GetResult(parsed.CommandResult.Command.Options.Single(option => option.Name == $"--{flag}"))
                is { Implicit: false };
    }

    /// <summary>The defaults of an enrolled node are what <c>jobnode init</c> or <c>jobnode join</c> has recorded.</summary>
    private NodeOptions ReadDefaults(ParseResult parsed)
    {
        var defaults = new NodeOptions { DataDirectory = Path.GetFullPath(parsed.GetValue(_dataDir) ?? "jobnode-data") };
        if (NodeCredentials.Find(defaults.DataDirectory) is not { } credentials)
        {
            return defaults;
        }

        Option<string?>[] superseded = [_clusterCa, _clusterCert, _clusterKey, _joinTokenFile, _apiCert, _apiKey];
        if (Array.Find(superseded, flag => parsed.GetValue(flag) is not null) is { } given)
        {
            throw new CliException(
                ExitCode.Usage,
                $"this node has its credentials in {credentials.Root}, which its cluster and its clients expect. Remove "
                + $"{given.Name} ({Variables.NameOf(given)}).");
        }

        FileOwner.RequireUsable(defaults.DataDirectory);
        return Listening.Read(credentials).ApplyTo(defaults) with
        {
            IsEnrolled = true,
            ClusterTls = credentials.Tls,
            ApiTls = credentials.Tls with { Ca = null },
            ComputeOnly = credentials.ReadIdentity().IsComputeOnly,
        };
    }

    private static long? LimitOf(long? bytes) => bytes is 0 ? long.MaxValue : bytes;

    /// <summary>Absolute paths keep messages unambiguous regardless of the working directory.</summary>
    private static string? FullPathOf(string? path) => path is null ? null : Path.GetFullPath(path);

    private static TlsFiles? ReadTls(ParseResult parsed, Option<string?>? ca, Option<string?> certificate, Option<string?> key)
    {
        string? PathOf(Option<string?> flag) => FullPathOf(parsed.GetValue(flag));

        Option<string?>[] flags = ca is null ? [certificate, key] : [ca, certificate, key];
        string[] missing = [.. flags.Where(flag => PathOf(flag) is null).Select(flag => flag.Name)];
        if (missing.Length == flags.Length)
        {
            return null;
        }

        if (missing.Length > 0)
        {
            string all = string.Join(", ", flags.Select(flag => flag.Name));
            throw new CliException(ExitCode.Usage, $"{all} must be given together: add {HumanFormat.List(missing)}.");
        }

        return new TlsFiles(ca is null ? null : PathOf(ca), PathOf(certificate)!, PathOf(key)!);
    }
}
