using JobNode.Raft;
using JobNode.Runtime;

namespace JobNode.Membership;

internal static class MembershipServices
{
    public static IServiceCollection AddMembership(this IServiceCollection services) => services
        .AddSingleton<Bootstrap>()
        .AddHostedSingleton<ClusterJoiner>()
        .AddLeaderService<ClusterMonitor>()
        .AddLeaderService<VoterReconciler>()
        .AddSingleton<LeadershipTransfer>();
}
