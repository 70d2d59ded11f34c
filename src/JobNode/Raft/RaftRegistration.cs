using System.Diagnostics.CodeAnalysis;
using JobNode.Raft.Admission;
using JobNode.Raft.Applying;
using JobNode.Raft.DotNext;
using JobNode.Raft.Legacy;
using JobNode.Raft.Proposing;
using JobNode.Raft.Replication;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Raft;

internal static class RaftRegistration
{
    public static void AddRaft(this WebApplicationBuilder builder, NodeOptions options, DataDirectory directory)
    {
        var memory = MemoryShares.Of(options);
        builder.AddDotNext(directory);
        builder.Services
            .AddSingleton<VoterSet>()
            .AddSingleton(provider => new RaftLog(
                directory,
                provider.GetRequiredService<VoterSet>(),
                provider.GetRequiredService<ClusterIdentity>(),
                options.JournalSegmentBytes,
                provider.GetRequiredService<TimeProvider>()))
            .AddSingleton<ProtocolFloor>()
            .AddSingleton<DowngradeGuard>()
            .AddSingleton<StateLock>()
            .AddSingleton(provider => new FrozenStates(
                provider.GetRequiredService<StateLock>(),
                memory.SnapshotAllowance,
                provider.GetRequiredService<TimeProvider>(),
                provider.GetRequiredService<ILogger<FrozenStates>>()))
            .AddSingleton(provider => new SnapshotSchedule(
                provider.GetRequiredService<RaftLog>(), options.EntriesPerSnapshot, provider.GetRequiredService<TimeProvider>()))
            .AddSingleton(provider => new ReplicatedJobs(
                directory.Snapshots,
                provider.GetRequiredService<DowngradeGuard>(),
                provider.GetRequiredService<SnapshotSchedule>(),
                provider.GetRequiredService<FrozenStates>(),
                provider.GetRequiredService<StateLock>(),
                memory.UsualRoom))
            .AddSingleton<EntryClock>()
            .AddSingleton<EarlyEviction>()
            .AddSingleton<EvictionNotices>()
            .AddSingleton(provider => new AdmissionControl(
                provider.GetRequiredService<EarlyEviction>(),
                new EvictionGrace(provider.GetRequiredService<TimeProvider>()),
                () => provider.GetRequiredService<VoterSet>().Protocol,
                memory.UsualRoom))
            .AddSingleton<LogApplier>()
            .AddSingleton<DataMigrations>()
            .AddSingleton<Proposer>()
            .AddSingleton<FollowerEndpoint>()
            .AddSingleton<IPeerHandler>(provider => provider.GetRequiredService<FollowerEndpoint>())
            .AddSingleton<MessageProgressTimeout>()
            .AddSingleton<StallTracker>()
            .AddLeaderService<Replicator>()
            .AddLeaderService<ClockCorrection>()
            .AddHostedSingleton<LeaderServiceHost>();
    }

    /// <summary>Registers a singleton that runs while this node leads.</summary>
    public static IServiceCollection AddLeaderService<
        [DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] T>(this IServiceCollection services)
        where T : class, ILeaderService =>
        services.AddSingleton<T>().AddSingleton<ILeaderService>(provider => provider.GetRequiredService<T>());
}
