using System.CommandLine;
using JobNode.Hashing.Kernels;
using JobNode.Jobs.Sharing;
using JobNode.Settings;

namespace JobNode.Cli.Operations;

/// <summary><c>jobnode serve</c>: parses the options and rejects unsafe or pointless combinations.</summary>
internal static class ServeVerb
{
    private const int MaxZoneLength = 64;

    /// <summary>This is long enough for a voter to restart.</summary>
    private static readonly TimeSpan MinReplaceAfter = TimeSpan.FromSeconds(5);

    public static Verb Create(Func<NodeOptions, CancellationToken, Task<int>> serve)
    {
        var verb = new Verb(
            "serve",
            "Run a node.",
            "jobnode serve",
            "jobnode serve --data-dir /var/lib/jobnode --listen 0.0.0.0:5000 \\",
            "    --cluster-listen 0.0.0.0:5001 --advertise a:5001 --peers a,b,c \\",
            "    --cluster-ca ca.pem --cluster-cert a.pem --cluster-key a-key.pem \\",
            "    --join-token-file join-token --api-token-file api-tokens \\",
            "    --api-cert a.pem --api-key a-key.pem");
        Option<string?> dataDir = verb.Define(
            Flags.Path("--data-dir", "DIR", "Directory for this node's data (default ./jobnode-data)."));
        Option<HostPort?> listen = verb.Define(Flags.Address(
            "--listen", null, "Listen address of the HTTP API (default 127.0.0.1:5000; *:5000 means every interface)."));
        Option<HostPort?> clusterListen = verb.Define(
            Flags.Address("--cluster-listen", null, "Listen address for traffic between nodes (default 127.0.0.1:5001)."));
        Option<HostPort?> advertise = verb.Define(Flags.Address(
            "--advertise",
            HostPort.DefaultClusterPort,
            "Address at which other nodes reach this one (default: --cluster-listen, or this host's address for 0.0.0.0)."));
        Option<HostPort[]> peers = verb.Define(Flags.Addresses(
            "--peers",
            "A,B,C",
            HostPort.DefaultClusterPort,
            "Cluster addresses of the nodes to bootstrap with or join, as HOST[:5001] (default: run alone)."));
        Option<int?> bootstrapExpect = verb.Define(Flags.Number(
            "--bootstrap-expect", "Bootstrap a new cluster only once --peers yields this many nodes.", 1, 100));
        Option<string?> zone = verb.Define(
            Flags.Text("--zone", "NAME", "This node's availability zone. Voters are spread across zones."));
        Option<bool> computeOnly = verb.Define(
            Flags.Switch("--compute-only", "Never become a voter. For ephemeral machines such as spot instances."));
        Option<TimeSpan?> replaceAfter = verb.Define(Flags.Duration(
            "--replace-after", "Replace a voter with a worker once it has been unreachable this long (default 2m)."));
        Option<int?> threads = verb.Define(
            Flags.Number("--threads", "Hash threads (default: one per core; 0: compute nothing).", 0, 4096));
        Option<string?> isa = verb.Define(
            Flags.Choice("--isa", "Force a hash kernel (default: the fastest).", KernelCatalog.Names));
        Option<double?> verify = verb.Define(
            Flags.Percent("--verify", "Percentage of jobs that another node spot-checks (default 0.1%)."));
        Option<string?> logFormat = verb.Define(Flags.Choice("--log-format", "Log format (default text).", "text", "json"));
        Option<string?> clusterCa = verb.Define(Flags.Path(
            "--cluster-ca", "FILE", "CA certificate for mutual TLS between nodes. Only nodes that it signed may join."));
        Option<string?> clusterCert = verb.Define(
            Flags.Path("--cluster-cert", "FILE", "This node's certificate; 'jobnode certs' creates one."));
        Option<string?> clusterKey = verb.Define(Flags.Path("--cluster-key", "FILE", "Private key for --cluster-cert."));
        Option<string?> joinTokenFile = verb.Define(
            Flags.Path("--join-token-file", "FILE", "File with the secret shared by the cluster's nodes."));
        Option<string?> apiCert = verb.Define(Flags.Path("--api-cert", "FILE", "Certificate for the API; enables HTTPS."));
        Option<string?> apiKey = verb.Define(Flags.Path("--api-key", "FILE", "Private key for --api-cert."));
        Option<bool> apiHttp = verb.Define(
            Flags.Switch("--api-http", "With --api-cert, also serve plain HTTP on the same port."));
        Option<string?> apiTokenFile = verb.Define(
            Flags.Path("--api-token-file", "FILE", "API tokens, one per line: TOKEN enqueue,pull [name]."));
        Option<HostPort[]> allowHost = verb.Define(Flags.Addresses(
            "--allow-host",
            "NAME,NAME",
            HostPort.DefaultApiPort,
            "Additional host names that browsers may use to reach this node, such as a proxy's."));
        Option<bool> insecure = verb.Define(
            Flags.Switch("--insecure", "Allow other machines to reach this node without TLS or tokens."));
        Option<int?> maxJobs = verb.Define(Flags.Number(
            "--max-jobs",
            $"Reject new jobs while the cluster has this many unfinished or unpulled ones (default {Limits.MaxJobs}).",
            1,
            Limits.MaxJobs));
        Option<int?> maxJobsPerClient = verb.Define(Flags.Number(
            "--max-jobs-per-client", "The same limit for each client (default: half of --max-jobs).", 1, Limits.MaxJobs));
        Option<int?> maxConnections = verb.Define(Flags.Number(
            "--max-connections", "Maximum concurrent API connections (default: 4096, or a third of the open file "
            + "limit if that is lower).", 8, 1_000_000));
        Option<long?> maxMemory = verb.Define(Flags.Size(
            "--max-memory", "Near this much memory, evict history early, and then reject new jobs; 0: no limit "
            + "(default: 80% of the machine's, or 60% of a container's limit)."));
        Option<long?> maxBody = verb.Define(
            Flags.Size("--max-body", "Maximum size of a job's body; 0: no limit (default 1TiB)."));
        Option<ulong?> maxIterations = verb.Define(
            Flags.Iterations("--max-iterations", "Maximum iterations per job (default 1e19)."));
        Option<long?> minFreeDisk = verb.Define(
            Flags.Size("--min-free-disk", "Reject new jobs while a majority of voters have less free space (default 256MiB)."));
        Option<TimeSpan?> retention = verb.Define(
            Flags.Duration("--retention", "Keep pulled and cancelled jobs readable this long (default 1d).", needsUnit: true));
        Option<TimeSpan?> retentionUnpulled = verb.Define(Flags.Duration(
            "--retention-unpulled", "Expire unpulled results after this long (default 0: never).", needsUnit: true));
        Option<TimeSpan?> drainTarget = verb.Define(Flags.Duration(
            "--drain-target", "Target time to empty the queue; 'jobnode status --verbose' shows the nodes needed "
            + "(default 10m)."));
        return verb.WithAction((parsed, cancellation) => serve(Validate(ReadOptions(parsed)), cancellation));

        NodeOptions ReadOptions(ParseResult parsed)
        {
            if (!Directory.Exists("."))
            {
                throw new CliException("The current directory has been deleted. Change to another one, such as: cd /");
            }

            var defaults = new NodeOptions { DataDirectory = Path.GetFullPath(parsed.GetValue(dataDir) ?? "jobnode-data") };
            return defaults with
            {
                Listen = parsed.GetValue(listen) ?? defaults.Listen,
                ClusterListen = parsed.GetValue(clusterListen) ?? defaults.ClusterListen,
                Advertise = parsed.GetValue(advertise),
                Peers = parsed.GetValue(peers) ?? [],
                BootstrapExpect = parsed.GetValue(bootstrapExpect),
                Zone = parsed.GetValue(zone)?.Trim() ?? "",
                ComputeOnly = parsed.GetValue(computeOnly),
                ReplaceAfter = parsed.GetValue(replaceAfter) ?? defaults.ReplaceAfter,
                Threads = parsed.GetValue(threads),
                Isa = parsed.GetValue(isa),
                VerifyShare = parsed.GetValue(verify) ?? defaults.VerifyShare,
                LogJson = parsed.GetValue(logFormat) == "json",
                ClusterTls = ReadTls(parsed, clusterCa, clusterCert, clusterKey),
                JoinTokenFile = FullPathOf(parsed.GetValue(joinTokenFile)),
                ApiTls = ReadTls(parsed, null, apiCert, apiKey),
                ApiAlsoPlain = parsed.GetValue(apiHttp),
                ApiTokenFile = FullPathOf(parsed.GetValue(apiTokenFile)),
                Insecure = parsed.GetValue(insecure),
                AllowedHosts = [.. (parsed.GetValue(allowHost) ?? []).Select(endpoint => endpoint.Host)],
                MaxClientJobs = parsed.GetValue(maxJobsPerClient),
                MaxConnections = parsed.GetValue(maxConnections),
                MaxMemoryBytes = LimitOf(parsed.GetValue(maxMemory)),
                MaxJobs = parsed.GetValue(maxJobs) ?? defaults.MaxJobs,
                MaxBodyBytes = LimitOf(parsed.GetValue(maxBody)) ?? defaults.MaxBodyBytes,
                MaxIterations = parsed.GetValue(maxIterations) ?? defaults.MaxIterations,
                MinFreeDiskBytes = parsed.GetValue(minFreeDisk) ?? defaults.MinFreeDiskBytes,
                Retention = parsed.GetValue(retention) ?? defaults.Retention,
                RetentionUnpulled = parsed.GetValue(retentionUnpulled) ?? defaults.RetentionUnpulled,
                DrainTarget = parsed.GetValue(drainTarget) ?? defaults.DrainTarget,
            };
        }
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
            throw new CliException(ExitCode.Usage, $"{all} must be given together: add {string.Join(" and ", missing)}.");
        }

        return new TlsFiles(ca is null ? null : PathOf(ca), PathOf(certificate)!, PathOf(key)!);
    }

    /// <summary>Rejects accidentally exposed ports and settings under which peers could never reach this node.</summary>
    private static NodeOptions Validate(NodeOptions options)
    {
        string? problem = options switch
        {
            { Insecure: false, ClusterTls: null, ClusterListen.IsLoopback: false } =>
                $"--cluster-listen {options.ClusterListen} is open to other machines, any of which could join the "
                + "cluster and forge its log. Add --cluster-ca, --cluster-cert and --cluster-key ('jobnode certs' "
                + "creates the files), or --insecure on a trusted network, or listen on 127.0.0.1.",
            { ApiTokenFile: not null, ClusterTls: null, JoinTokenFile: null, ClusterListen.IsLoopback: false } =>
                $"--api-token-file protects the API, but anyone could bypass it through the open --cluster-listen "
                + $"{options.ClusterListen}. Add --join-token-file, or better, --cluster-ca, --cluster-cert and --cluster-key "
                + "('jobnode certs' creates the files).",
            { Insecure: false, ApiTokenFile: null, Listen.IsLoopback: false } =>
                $"--listen {options.Listen} is open to other machines, any of which could submit jobs, cancel them "
                + "and take their results. Add --api-token-file, and --api-cert with --api-key for HTTPS, or "
                + "--insecure on a trusted network, or listen on 127.0.0.1.",
            { ClusterListen.IsLoopback: true, Advertise: null } when options.Peers.Any(peer => !peer.IsLoopback) =>
                $"--peers lists other machines, but they cannot reach --cluster-listen {options.ClusterListen}. Add "
                + "--cluster-listen 0.0.0.0:5001, and --cluster-ca, --cluster-cert and --cluster-key ('jobnode certs' creates "
                + "the files) or --insecure.",
            { Advertise: { } advertise } when advertise.IsWildcard || advertise.Port == 0 =>
                $"--advertise {advertise} is not an address that other nodes can connect to: use this node's host and port.",
            { Listen.Port: > 0 } when options.Listen.Port == options.ClusterListen.Port =>
                $"--listen {options.Listen} and --cluster-listen {options.ClusterListen} have the same port: use another one for "
                + "the traffic between nodes.",
            { ComputeOnly: true, Peers.Count: 0 } =>
                "--compute-only is for a node that joins a cluster: list its voters in --peers.",
            { ComputeOnly: true, Threads: 0 } =>
                "--compute-only with --threads 0 leaves this node nothing to do: drop one of them.",
            { Zone.Length: > MaxZoneLength } =>
                $"--zone is longer than {MaxZoneLength} characters: use a shorter name.",
            _ when options.ReplaceAfter < MinReplaceAfter =>
                "--replace-after is less than 5s, so a voter could be replaced while it restarts: use 30s or 2m.",
            _ => null,
        };
        if (problem is not null)
        {
            throw new CliException(ExitCode.Usage, problem);
        }

        return options;
    }
}
