namespace JobNode.Client.Http;

/// <summary>What error messages call the settings of a connection. The CLI has flags where the library has options.</summary>
/// <param name="Node">The setting for the nodes' addresses.</param>
/// <param name="Address">What precedes a suggested address.</param>
/// <param name="Ca">The setting for the CA's certificate.</param>
internal sealed record SettingNames(string Node, string Address, string Ca)
{
    public static SettingNames OfLibrary { get; } =
        new("JobNodeClientOptions.Nodes", "the address", "JobNodeClientOptions.CaFile");
}
