using JobNode.Security.Enrollment;

namespace JobNode.Security;

internal static class SecurityRegistration
{
    public static IServiceCollection AddSecurity(this IServiceCollection services) => services
        .AddSingleton<Certificates>()
        .AddSingleton<JoinToken>()
        .AddSingleton<ApiTokenFile>()
        .AddSingleton<KnownConfig>()
        .AddSingleton<AcceptedTokens>()
        .AddSingleton<Revocation>()
        .AddSingleton<CredentialStatus>()
        .AddSingleton<PeerAuthenticator>()
        .AddSingleton<PeerAuthFailures>();
}
