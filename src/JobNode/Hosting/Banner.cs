using JobNode.Client.Settings;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Settings.Text;
using JobNode.Transport;

namespace JobNode.Hosting;

/// <summary>What a node prints when it starts.</summary>
internal static partial class Banner
{
    public static void Write(IServiceProvider node, KernelCatalog kernel)
    {
        var options = node.GetRequiredService<NodeOptions>();
        string? exposure = DescribeExposure(options);
        if (options.LogJson)
        {
            if (exposure is not null)
            {
                LogInsecure(node.GetRequiredService<ILogger<NodeLifetime>>(), exposure);
            }

            return;
        }

        var self = node.GetRequiredService<OwnAddresses>();
        string scheme = options.ApiTls is null ? "http" : "https";
        IEnumerable<string> peers = options.IsEnrolled ? node.GetRequiredService<AddressBook>().OtherVoterAddresses : self.Peers;
        string[] others = [.. peers.Where(peer => peer != self.Cluster)];
        string gpus = options.Gpus == GpuChoice.Off ? "" : ", and --gpu: see 'jobnode status --verbose'";
        string text = $"""
            jobnode {BuildInfo.Version} is running
              page and API  {scheme}://{self.Api}{DescribeReach(self)}
              other nodes   {(others.Length == 0 ? "none" : string.Join(", ", others))}
              hashing       {HumanFormat.Count(options.HashThreads, "thread")}, {kernel.Baseline.Name}{gpus}
              data          {options.DataDirectory}

            """;
        if (!Console.IsOutputRedirected)
        {
            text = $"\n{text}  next          {DescribeNextStep(options)}\n";
        }

        try
        {
            Console.WriteLine(exposure is null ? text : $"{text}\n{exposure.Replace(". ", ".\n", StringComparison.Ordinal)}\n");
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // Standard output is closed or its disk is full. The banner is not essential.
        }
    }

    /// <summary>Says what <c>--insecure</c> leaves unprotected, or returns null if it is not set or has no effect.</summary>
    internal static string? DescribeExposure(NodeOptions options)
    {
        HostPort[] api = options is { ApiTokenFile: null, IsEnrolled: false } ? [options.Listen] : [];
        HostPort[] cluster = options.ClusterTls is null ? [options.ClusterListen] : [];
        HostPort[] exposed = [.. api, .. cluster];
        if (!options.Insecure || exposed.Length == 0)
        {
            return null;
        }

        HostPort[] open = options.JoinTokenFile is null ? exposed : api;
        List<string> sentences = ["Running with --insecure."];
        if (open.Length > 0)
        {
            sentences.Add($"This node is open to anybody who can connect to {string.Join(" or ", open)}.");
        }

        if (cluster.Length > 0)
        {
            sentences.Add("Traffic between nodes is not encrypted.");
        }

        foreach (string host in exposed.Where(port => port.IsWildcard).Select(port => port.Host).Distinct())
        {
            sentences.Add(host == "::"
                ? "[::] means every interface, and includes IPv4."
                : $"{host} means every interface, and includes IPv6.");
        }

        return string.Join(' ', sentences);
    }

    private static string DescribeReach(OwnAddresses self)
    {
        if (!self.IsUsable)
        {
            return " (waiting for the network)";
        }

        return NodeName.IsApiLocal(self.Api, self.Cluster) ? " (only for this machine; see --listen)" : "";
    }

    private static string DescribeNextStep(NodeOptions options) => options.IsEnrolled
        ? "open the page; 'jobnode invite' adds machines and people"
        : "open the page to send jobs, or see 'jobnode --help'";

    [LoggerMessage(4, LogLevel.Warning, "{Exposure}", EventName = "LogInsecure")]
    private static partial void LogInsecure(ILogger logger, string exposure);
}
