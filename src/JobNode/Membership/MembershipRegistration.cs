using JobNode.Membership.Config;
using JobNode.Raft;
using JobNode.Runtime;

namespace JobNode.Membership;

internal static class MembershipRegistration
{
    public static IServiceCollection AddMembership(this IServiceCollection services) => services
        .AddSingleton<Bootstrap>()
        .AddSingleton<QuorumWatch>()
        .AddSingleton<VoterSeeder>()
        .AddSingleton<SingleNodeJoiner>()
        .AddHostedSingleton<ClusterJoiner>()
        .AddSingleton<DuplicateDetector>()
        .AddSingleton<GreetingHandler>()
        .AddHostedSingleton<Rejoiner>()
        .AddHostedSingleton<RivalClusters>()
        .AddHostedSingleton<InterfaceWatch>()
        .AddHostedSingleton<NodeSearch>()
        .AddHostedSingleton<AdvertiseConflict>()
        .AddLeaderService<ReachabilityCheck>()
        .AddLeaderService<LeaderConfig>()
        .AddHostedSingleton<ConfigSync>()
        .AddSingleton<Registrar>()
        .AddHostedSingleton<CertificateRenewal>()
        .AddLeaderService<ClusterMonitor>()
        .AddLeaderService<VoterReconciler>()
        .AddSingleton<LeadershipTransfer>();
}
