namespace JobNode.Storage;

internal static class StorageServices
{
    public static IServiceCollection AddStorage(this IServiceCollection services, DataDirectory directory) =>
        services.AddSingleton(directory).AddSingleton<BackgroundWriter>();
}
