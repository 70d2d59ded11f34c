using JobNode.Hashing.Kernels;
using JobNode.Runner.Devices;
using JobNode.Runtime;
using JobNode.Settings;

namespace JobNode.Runner;

internal static class RunnerRegistration
{
    public static IServiceCollection AddRunner(this IServiceCollection services, KernelCatalog kernel) => services
        .AddSingleton(kernel)
        .AddSingleton(provider => new HashPool(
            provider.GetRequiredService<NodeOptions>().HashThreads, kernel, provider.GetRequiredService<ILogger<HashPool>>()))
        .AddSingleton<LeaderWatch>()
        .AddHostedSingleton<SelfQuarantine>()
        .AddHostedSingleton<DeviceService>()
        .AddSingleton<DeviceSessions>()
        .AddHostedSingleton<RunnerService>();
}
