using JobNode.Hashing.Kernels;
using JobNode.Health;
using JobNode.Runtime;

namespace JobNode.Worker;

internal static class WorkerServices
{
    public static IServiceCollection AddWorker(this IServiceCollection services, KernelCatalog kernel) => services
        .AddSingleton(kernel)
        .AddSingleton(provider => new HashPool(
            provider.GetRequiredService<NodeHealth>().Threads, kernel, provider.GetRequiredService<ILogger<HashPool>>()))
        .AddHostedSingleton<WorkerService>();
}
