using System.Diagnostics.CodeAnalysis;

namespace JobNode.Runtime;

internal static class RuntimeRegistration
{
    public static IServiceCollection AddRuntime(
        this IServiceCollection services, TimeProvider time, TimeProvider failureClock) => services
        .AddKeyedSingleton(FailureClockAttribute.ServiceKey, failureClock)
        .AddSingleton(new DebouncedClock(time))
        .AddSingleton<TimeProvider>(provider => provider.GetRequiredService<DebouncedClock>())
        .AddSingleton<ObserverLoop>()
        .AddSingleton<NodeConditions>()
        .AddSingleton<NodeLifetime>();

    /// <summary>Finds each <see cref="IFaultSource"/> among the services. Call this after all of them are registered.</summary>
    public static IServiceCollection AddFaultSources(this IServiceCollection services)
    {
        Type[] sources = [.. services.Select(service => service.ServiceType).Where(typeof(IFaultSource).IsAssignableFrom)];
        foreach (Type source in sources)
        {
            services.AddSingleton(provider => (IFaultSource)provider.GetRequiredService(source));
        }

        return services;
    }

    /// <summary>Registers a hosted service that other services can also inject.</summary>
    public static IServiceCollection AddHostedSingleton<
        [DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] T>(this IServiceCollection services)
        where T : class, IHostedService =>
        services.AddSingleton<T>().AddHostedService(provider => provider.GetRequiredService<T>());
}
