using JobNode.Runtime;

namespace JobNode.Health;

internal static class HealthRegistration
{
    public static IServiceCollection AddHealth(this IServiceCollection services) => services
        .AddSingleton<MemoryBudget>()
        .AddSingleton<DiskBudget>()
        .AddSingleton<Rescue>()
        .AddHostedSingleton<DataWatch>()
        .AddHostedSingleton<NodeHealth>()
        .AddHostedSingleton<CommitProber>()
        .AddHostedSingleton<Watchdog>();
}
