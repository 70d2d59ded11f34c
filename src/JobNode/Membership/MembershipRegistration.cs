using JobNode.Membership.Addresses;
using JobNode.Membership.Config;
using JobNode.Membership.Joining;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Raft;
using JobNode.Runtime;

namespace JobNode.Membership;

internal static class MembershipRegistration
{
    public static IServiceCollection AddMembership(this IServiceCollection services) => services
        .AddSingleton<PeerDiagnosis>()
        .AddSingleton<Bootstrap>()
        .AddSingleton<QuorumWatch>()
        .AddSingleton<VoterSeeder>()
        .AddSingleton<OwnHoldings>()
        .AddSingleton<SingleNodeJoiner>()
        .AddHostedSingleton<ClusterJoiner>()
        .AddSingleton<DuplicateDetector>()
        .AddSingleton<GreetingHandler>()
        .AddHostedSingleton<Rejoiner>()
        .AddHostedSingleton<RivalClusters>()
        .AddHostedSingleton<InterfaceWatch>()
        .AddHostedSingleton<NodeSearch>()
        .AddHostedSingleton<AdvertiseConflict>()
        .AddHostedSingleton<AbsentPeers>()
        .AddHostedSingleton<LoopbackCheck>()
        .AddLeaderService<ReachabilityCheck>()
        .AddLeaderService<LeaderConfig>()
        .AddHostedSingleton<ConfigSync>()
        .AddSingleton<Registrar>()
        .AddHostedSingleton<CertificateRenewal>()
        .AddSingleton<ClusterView>()
        .AddSingleton<ReportReceiver>()
        .AddLeaderService<ClusterMonitor>()
        .AddSingleton<FullReportReader>()
        .AddSingleton<StoppedPartner>()
        .AddLeaderService<VoterReconciler>()
        .AddSingleton<LeadershipTransfer>();
}
