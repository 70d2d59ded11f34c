using JobNode.Membership.Config;
using JobNode.Raft;
using JobNode.Runtime;

namespace JobNode.Membership;

internal static class MembershipRegistration
{
    public static IServiceCollection AddMembership(this IServiceCollection services) => services
        .AddSingleton<Bootstrap>()
        .AddSingleton<QuorumWatch>()
        .AddHostedSingleton<ClusterJoiner>()
        .AddHostedSingleton<Rejoiner>()
        .AddHostedSingleton<RivalClusters>()
        .AddHostedSingleton<AddressWatch>()
        .AddHostedSingleton<NodeSearch>()
        .AddHostedSingleton<OwnAddressCheck>()
        .AddLeaderService<AddressCheck>()
        .AddLeaderService<LeaderConfig>()
        .AddHostedSingleton<ConfigSync>()
        .AddSingleton<Registrar>()
        .AddHostedSingleton<CertificateRenewal>()
        .AddLeaderService<ClusterMonitor>()
        .AddLeaderService<VoterReconciler>()
        .AddSingleton<LeadershipTransfer>();
}
