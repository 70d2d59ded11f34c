using System.Globalization;
using JobNode.Bench.Peers;
using JobNode.Harness;

namespace JobNode.Bench;

/// <summary>Measures what the Python and JavaScript libraries add to the cost of a request.</summary>
internal static class LibraryCalls
{
    public static async Task<string> RunAsync(BenchRun run)
    {
        string python = await PeerVersions.OfPythonAsync();
        string node = await PeerVersions.OfProgramAsync("node");
        string method = $"""
            One thread enqueues jobs of 100 bytes and 3 iterations at one node, over TLS on loopback. Each library takes turns
            with its language's bare client on open connections: `http.client` in Python {python}, and `node:https` in
            Node.js {node}. The scripts are `bench/python_calls.py` and `bench/javascript-calls.mjs`.
            """;
        return await run.MeasureAsync(method, (target, runDir, emit) => MeasureAsync(run, target, runDir, emit));
    }

    private static async Task MeasureAsync(BenchRun run, string target, string runDir, Action<string, double> emit)
    {
        string binary = run.Binaries[target];
        await Subprocess.RunAsync(binary, "certs", "init", "--dir", runDir);
        await Subprocess.RunAsync(binary, "certs", "node", "a", "--dir", runDir, "--address", "127.0.0.1");
        int[] ports = FreePorts.Take(2);
        string[] addresses = [$"--listen=127.0.0.1:{ports[0]}", $"--cluster-listen=127.0.0.1:{ports[1]}"];
        _ = new ServerProcess(
            runDir, [binary, "serve", .. addresses, "--data-dir=data", "--api-cert=a.pem", "--api-key=a-key.pem"]);

        string[] server = [$"{ports[0]}", Path.Combine(runDir, "ca.pem")];
        string[] python = ["PYTHONPATH=clients/python", "/usr/bin/python3", "-B", "bench/python_calls.py", .. server];
        string[] javaScript = ["bench/javascript-calls.mjs", .. server, run.IsQuick ? "1" : "10"];
        EmitRates("Python", await Subprocess.RunAsync("env", [.. python, run.IsQuick ? "2" : "20"]));
        EmitRates("JavaScript", await Subprocess.RunAsync("node", [.. javaScript, "1"]));
        EmitRates("JavaScript with 64 calls at a time", await Subprocess.RunAsync("node", [.. javaScript, "64"]));

        void EmitRates(string name, string output)
        {
            double[] rates = Array.ConvertAll(output.Split(' '), rate => double.Parse(rate, CultureInfo.InvariantCulture));
            emit($"{name}, library (enqueues/s)", rates[0]);
            emit($"{name}, bare client (enqueues/s)", rates[1]);
            emit($"{name}, library / bare client", rates[0] / rates[1]);
        }
    }
}
