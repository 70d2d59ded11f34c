using JobNode.Cli.Enrollment;
using JobNode.Cli.Output;
using JobNode.Hashing.Gpus;
using JobNode.Settings;

namespace JobNode.Cli.Operations;

/// <summary><c>jobnode serve</c>: runs a node, unless its options are unsafe or pointless.</summary>
internal static class ServeVerb
{
    private const int MaxZoneLength = 64;

    public static Verb Create(Func<NodeOptions, CancellationToken, Task<int>> serve)
    {
        var verb = new Verb(
            "serve",
            "Run a node.",
            "jobnode serve",
            "jobnode init && jobnode serve",
            "jobnode serve --peers 10.0.0.1,10.0.0.2,10.0.0.3 --insecure",
            "jobnode serve --data-dir /var/lib/jobnode --listen 0.0.0.0:5000 \\",
            "    --cluster-listen 0.0.0.0:5001 --advertise a:5001 --peers a,b,c \\",
            "    --cluster-ca ca.pem --cluster-cert a.pem --cluster-key a-key.pem \\",
            "    --join-token-file join-token --api-token-file api-tokens \\",
            "    --api-cert a.pem --api-key a-key.pem");
        var flags = new ServeFlags(verb);
        verb.FlagGroups = flags.GroupByTask();
        return verb.WithAction((parsed, cancellation) =>
        {
            if (!Directory.Exists("."))
            {
                throw new CliException("The current directory has been deleted. Change to another one, such as: cd /");
            }

            NodeOptions options = flags.Read(parsed);
            MachineRecordCheck.Of(parsed, options, NodeVerb.Serve).Apply(parsed.WriteNotice);
            flags.RequireUsablePeers(parsed);
            Validate(options);
            return serve(options, cancellation);
        });
    }

    /// <summary>Rejects accidentally exposed ports and settings under which peers could never reach this node.</summary>
    public static void Validate(NodeOptions options)
    {
        string? problem = options switch
        {
            { Insecure: false, ClusterTls: null, ClusterListen.IsLoopback: false } =>
                $"--cluster-listen {options.ClusterListen} is open to other machines, any of which could join the "
                + "cluster and forge its log. Run 'jobnode init' or 'jobnode join' first, or add --insecure on a trusted "
                + $"network. For your own --cluster-ca, see {Manual.Link("docs/security.md#your-own-ca-and-files")}.",
            { ApiTokenFile: not null, IsClusterPortOpen: true } =>
                $"--api-token-file protects the API, but anyone could bypass it through the open --cluster-listen "
                + $"{options.ClusterListen}. Add --join-token-file, or better, --cluster-ca, --cluster-cert and --cluster-key "
                + "('jobnode certs' creates the files).",
            { Insecure: false, IsEnrolled: false, ApiTokenFile: null, Listen.IsLoopback: false } =>
                $"--listen {options.Listen} is open to other machines, any of which could submit jobs, cancel them "
                + "and take their results. Run 'jobnode init' first, or add --insecure on a trusted network. For your own "
                + $"--api-token-file and HTTPS, see {Manual.Link("docs/security.md#your-own-ca-and-files")}.",
            { Advertise: { } advertise } when advertise.IsWildcard || advertise.Port == 0 =>
                $"--advertise {advertise} is not an address that other nodes can connect to: use this node's host and port.",
            { Listen.Port: > 0 } when options.Listen.Port == options.ClusterListen.Port =>
                $"--listen {options.Listen} and --cluster-listen {options.ClusterListen} have the same port: use another one for "
                + "the traffic between nodes.",
            { ComputeOnly: true, IsEnrolled: false, Peers.Count: 0 } =>
                "--compute-only is for a node that joins a cluster: list its voters in --peers.",
            { ComputeOnly: true, Threads: 0 } when options.Gpus == GpuChoice.Off =>
                "--compute-only with --threads 0 leaves this node nothing to do: drop one of them, or add --gpu.",
            { Zone.Length: > MaxZoneLength } =>
                $"--zone is longer than {MaxZoneLength} characters: use a shorter name.",
            _ when options.ReplaceAfter < NodeOptions.MinReplaceAfter =>
                "--replace-after is less than 5s, so a voter could be replaced while it restarts: use 30s or 2m.",
            _ => null,
        };
        if (problem is not null)
        {
            throw new CliException(ExitCode.Usage, problem);
        }
    }
}
