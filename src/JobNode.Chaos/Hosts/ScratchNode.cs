using System.Diagnostics;

namespace JobNode.Chaos.Hosts;

/// <summary>A cluster of one that computes nothing, at the default address in this program's own network namespace.</summary>
internal sealed class ScratchNode(Process process) : IDisposable
{
    private static readonly TimeSpan StartTimeout = TimeSpan.FromSeconds(90);

    public HttpClient Http { get; } =
        new(new SocketsHttpHandler { UseProxy = false }) { BaseAddress = new Uri("http://127.0.0.1:5000") };

    /// <exception cref="IOException">The node does not become ready.</exception>
    public static async Task<ScratchNode> StartAsync(string binary, string dataDir)
    {
        var node = new ScratchNode(Process.Start(
            "/bin/sh", ["-c", $"exec '{binary}' serve --data-dir '{dataDir}' --threads 0 >'{dataDir}.log' 2>&1"]));
        if (!await Poll.UntilAsync(StartTimeout, node.IsReadyAsync))
        {
            node.Dispose();
            throw new IOException($"a node with {dataDir} did not start: {File.ReadLines($"{dataDir}.log").LastOrDefault()}");
        }

        return node;
    }

    public void Dispose()
    {
        Posix.Signal(process, Posix.Kill);
        process.WaitForExit();
        process.Dispose();
        Http.Dispose();
    }

    private async Task<bool> IsReadyAsync()
    {
        try
        {
            using HttpResponseMessage response = await Http.GetAsync("readyz");
            return response.IsSuccessStatusCode;
        }
        catch (HttpRequestException)
        {
            return false;
        }
    }
}
