using JobNode.Runtime;

namespace JobNode.Health;

internal static class HealthRegistration
{
    public static IServiceCollection AddHealth(this IServiceCollection services) => services
        .AddSingleton<MemoryBudget>()
        .AddHostedSingleton<DiskBudget>()
        .AddSingleton<StallReporter>()
        .AddSingleton<NodeDescription>()
        .AddSingleton<NetworkDescription>()
        .AddSingleton<ReplicaDescription>()
        .AddSingleton<SettingsDescription>()
        .AddSingleton<Rescue>()
        .AddHostedSingleton<DataWatch>()
        .AddHostedSingleton<NodeHealth>()
        .AddHostedSingleton<CommitProber>()
        .AddHostedSingleton<Watchdog>();
}
