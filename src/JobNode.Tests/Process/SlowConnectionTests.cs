using JobNode.Harness;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Processes;

/// <summary>The clients' timers are sped up tenfold. They upload the data, because they lack the function.</summary>
[SystemTest("python3", "node")]
public sealed class SlowConnectionTests
{
    [Fact]
    public async Task The_clients_upload_large_files_even_if_a_slow_link_takes_longer_than_the_response_timeout()
    {
        await using WebApplication server = await LocalServer.StartAsync(node =>
        {
            node.MapGet("/status", () => Results.Text("{\"nodes\":[]}"));
            node.MapPut("/enqueue", async (HttpContext http) =>
            {
                byte[] megabyte = new byte[1 << 20];
                for (int second = 0; second < 40; second++)
                {
                    await http.Request.Body.ReadExactlyAsync(megabyte);

                    // Real time: the speed of the link, which the clients' own processes measure.
                    await RealTime.DelayAsync(100);
                }

                // Drain the rest, which was already in flight.
                await http.Request.Body.CopyToAsync(Stream.Null);
                return Results.Text("{\"id\":\"the job\"}");
            });
        });
        string address = new Uri(server.Urls.Single()).Authority;

        Task<string> python = Shell.RunAsync($"""
            PYTHONPATH=clients/python python3 -c 'import jobnode, socket
            limit = socket.socket.settimeout
            socket.socket.settimeout = lambda self, seconds: limit(self, seconds and seconds / 10)
            print(jobnode.Cluster("{address}").enqueue(bytes(56 << 20), 1, hash="future"))'
            """);
        Task<string> javaScript = Shell.RunAsync($$"""
            node --input-type=module -e '
                import { Cluster } from "./clients/javascript/jobnode.mjs";
                const wait = setTimeout;
                globalThis.setTimeout = (then, ms, ...values) => wait(then, ms / 10, ...values);
                console.log(await new Cluster("{{address}}").enqueue(new Uint8Array(56 << 20), 1, { hash: "future" }));'
            """);

        // A stall on this machine only causes a retry. With a timeout on the whole upload, no attempt could succeed.
        Assert.All(await Task.WhenAll(python, javaScript), output => Assert.Equal("the job\n", output));
    }
}
