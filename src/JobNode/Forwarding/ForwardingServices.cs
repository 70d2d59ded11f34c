namespace JobNode.Forwarding;

internal static class ForwardingServices
{
    public static IServiceCollection AddForwarding(this IServiceCollection services) =>
        services.AddSingleton<LeaderDiscovery>().AddSingleton<LeaderClient>().AddSingleton<CommandRouter>();
}
