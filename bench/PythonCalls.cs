using System.Globalization;
using JobNode.Harness;

namespace JobNode.Bench;

/// <summary>Measures what the Python library adds to the cost of a request.</summary>
internal static class PythonCalls
{
    private const string Method = """
        One Python thread enqueues jobs of 100 bytes and 3 iterations at one node, over TLS on loopback. The library and bare
        `http.client` on one open connection take turns of 100 calls. The script is `bench/python_calls.py`.
        """;

    public static Task<string> RunAsync(BenchRun run) => run.MeasureAsync(Method, async (target, runDir, emit) =>
    {
        string binary = run.Binaries[target];
        await Machine.RunAsync(binary, "certs", "init", "--dir", runDir);
        await Machine.RunAsync(binary, "certs", "node", "a", "--dir", runDir, "--address", "127.0.0.1");
        int[] ports = FreePorts.Take(2);
        string[] addresses = [$"--listen=127.0.0.1:{ports[0]}", $"--cluster-listen=127.0.0.1:{ports[1]}"];
        _ = new ServerProcess(
            runDir, [binary, "serve", .. addresses, "--data-dir=data", "--api-cert=a.pem", "--api-key=a-key.pem"]);

        string output = await Machine.RunAsync(
            "env", "PYTHONPATH=clients/python", "/usr/bin/python3", "-B", "bench/python_calls.py",
            $"{ports[0]}", Path.Combine(runDir, "ca.pem"), run.IsQuick ? "2" : "20");
        double[] rates = Array.ConvertAll(output.Split(' '), rate => double.Parse(rate, CultureInfo.InvariantCulture));
        emit("enqueues per second, the library", rates[0]);
        emit("enqueues per second, http.client", rates[1]);
        emit("library / http.client", rates[0] / rates[1]);
    });
}
