using JobNode.Hashing;
using JobNode.Health;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Transport;

namespace JobNode.Hosting;

/// <summary>What a node prints when it starts.</summary>
internal static class Banner
{
    public static void Write(IServiceProvider node, ChainKernel kernel)
    {
        var options = node.GetRequiredService<NodeOptions>();
        if (options.LogJson)
        {
            return;
        }

        var self = node.GetRequiredService<NodeAddress>();
        string scheme = options.ApiTls is null ? "http" : "https";
        string[] others = [.. self.Peers.Where(peer => peer != self.Cluster)];
        int threads = node.GetRequiredService<NodeHealth>().Threads;
        string text = $"""
            jobnode {BuildInfo.Version} is running

              page and API  {scheme}://{self.Api}
              other nodes   {(others.Length == 0 ? "none" : string.Join(", ", others))}
              hashing       {HumanFormat.Count(threads, "thread")}, {kernel.Best.Name}
              data          {options.DataDirectory}

            """;
        try
        {
            Console.WriteLine(text);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // Standard output is closed or its disk is full. The banner is not essential.
        }
    }
}
