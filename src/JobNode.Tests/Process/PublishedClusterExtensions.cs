using JobNode.Harness;
using JobNode.Tests.Support;

namespace JobNode.Tests.Processes;

/// <summary>What depends on xunit. The benchmarks compile <see cref="PublishedCluster"/> without it.</summary>
internal static class PublishedClusterExtensions
{
    extension(PublishedCluster)
    {
        /// <summary>Starts nodes in a temporary directory, by default from artifacts/jobnode, and waits until they are ready.
        /// </summary>
        public static async Task<PublishedCluster> StartAsync(
            int voters, Dictionary<string, string>? variables = null, string? binary = null)
        {
            PublishedCluster cluster = await PublishedCluster.StartAsync(
                binary ?? Needs.Binary(), Directory.CreateTempSubdirectory("jobnode").FullName, voters, variables);
            NodeLogsAttribute.Attach(cluster.ReadOutput);
            return cluster;
        }
    }
}
