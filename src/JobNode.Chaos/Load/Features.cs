namespace JobNode.Chaos.Load;

/// <summary>In the order of their release, so each implies the earlier ones.</summary>
internal enum Feature
{
    None = 0,
    LeasesAndProofs = 1,
    BulkChanges = 2,

    /// <summary>Came with selection by <c>id=</c>.</summary>
    NamedClients = 3,
    Sha256 = 4,

    /// <summary>Digests, files and senders.</summary>
    Files = 5,
}

/// <summary>What the clients may use. During an upgrade, that is what the earlier binary supports.</summary>
internal sealed class Features
{
    public Feature Newest { get; set; } = Feature.Files;

    /// <summary>Whether a node may still run the earlier binary.</summary>
    public bool IsUpgrading { get; set; }

    public bool Has(Feature feature) => feature <= Newest;

    /// <summary>Returns a request that succeeds only where the feature is available. It may leave a job in the batch.</summary>
    public static HttpRequestMessage CreateProbe(Feature feature, Uri node, string batch)
    {
        (HttpMethod method, string path) = feature switch
        {
            Feature.LeasesAndProofs => (HttpMethod.Post, "ack"),
            Feature.BulkChanges => (HttpMethod.Post, "jobs/pause?state=running&dryRun=true"),
            Feature.NamedClients => (HttpMethod.Get, $"jobs?id={Guid.CreateVersion7()}"),
            Feature.Sha256 => (HttpMethod.Put, $"enqueue?iterations=2&hash=sha256&batch={batch}"),
            _ => (HttpMethod.Delete, $"senders?batch={batch}"),
        };
        return new HttpRequestMessage(method, new Uri(node, path))
        {
            Content = method == HttpMethod.Get ? null : new StringContent("[]", null, "application/json"),
        };
    }
}
