using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using JobNode.Harness;
using JobNode.Tests.Security;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using static JobNode.Tests.Clients.ClientProgram;

namespace JobNode.Tests.Clients;

/// <summary>Tests the client libraries beyond sequential requests: addresses, data types, concurrency and forking.</summary>
[SystemTest("python3", "node")]
public sealed class ClientUseTests
{
    private const string PythonAddress = "PYTHONPATH=clients/python python3 -c '"
        + "import jobnode, sys; print(jobnode.Cluster(sys.argv[1])._connection._nodes.given[0])' ";

    /// <summary>Any other way to connect than fetch ends the program.</summary>
    private const string JavaScriptAddress = """
        node --input-type=module -e '
        import net from "node:net";
        import { Cluster } from "./clients/javascript/jobnode.mjs";
        net.Socket.prototype.connect = () => { console.trace("The client has bypassed fetch."); process.exit(1); };
        globalThis.fetch = async url => { console.log(url.replace("/status?", "")); process.exit(); };
        await new Cluster(process.argv[1]).status()' --
        """;

    [Theory]
    [InlineData("10.0.0.1", "http://10.0.0.1:5000")]
    [InlineData("10.0.0.1:8080", "http://10.0.0.1:8080")]
    [InlineData("::1", "http://[::1]:5000")]
    [InlineData("[::1]", "http://[::1]:5000")]
    [InlineData("[::1]:7000", "http://[::1]:7000")]
    [InlineData("::1:5000", "http://[::1]:5000")]
    [InlineData("2001:db8::1", "http://[2001:db8::1]:5000")]
    [InlineData("\ufeffnode.example \\r\\n", "http://node.example:5000")]
    [InlineData("10.0.0.1:5000, 10.0.0.2:5000\\n", "http://10.0.0.1:5000")]
    [InlineData("https://jobs.example/api/", "https://jobs.example/api")]
    public async Task The_clients_parse_addresses_as_typed_or_saved_in_a_file(string text, string address)
    {
        Assert.Equal($"{address}\n", await Shell.RunAsync($"{PythonAddress} $'{text}'"));
        Assert.Equal($"{address}\n", await Shell.RunAsync($"{JavaScriptAddress} $'{text}'"));
    }

    [Theory]
    [InlineData(" ")]
    [InlineData("node.example:port")]
    [InlineData("node.example:70000")]
    public async Task The_clients_reject_an_invalid_address_immediately(string text)
    {
        Assert.Contains("ValueError: ", (await Shell.TryAsync($"{PythonAddress} '{text}'")).Output);
        Assert.Contains("TypeError", (await Shell.TryAsync($"{JavaScriptAddress} '{text}'")).Output);
    }

    [Theory]
    [InlineData(Python, """
        directory = tempfile.TemporaryDirectory()
        file = pathlib.Path(directory.name, "file")
        file.write_text("Grüße\n")
        data = file.read_bytes()
        pipe = subprocess.Popen(["cat", file], stdout=subprocess.PIPE).stdout
        for kind in [data, "Grüße\n", bytearray(data), memoryview(data), file, open(file, "rb"), open(file), io.BytesIO(data),
                     io.StringIO("Grüße\n"), pipe, (data[i:i + 2] for i in range(0, len(data), 2))]:
            print(cluster.enqueue(kind, 1, hash="HASH"))
        """)]
    [InlineData(JavaScript, """
        const directory = fs.mkdtempSync("/tmp/jobnode-test-");
        const file = `${directory}/file`;
        fs.writeFileSync(file, "Grüße\n");
        const data = fs.readFileSync(file);
        const open = await fs.promises.open(file);
        for (const kind of [data, "Grüße\n", new Blob([data]), pathToFileURL(file), fs.createReadStream(file), open, open,
                            Readable.from([data]), new Response(data).body, [data].values()]) {
            console.log(await cluster.enqueue(kind, 1, { hash: "HASH" }));
        }
        await open.close();
        fs.rmSync(directory, { recursive: true });
        """)]
    public async Task Every_kind_of_data_source_is_hashed_or_resent_in_full_after_a_broken_connection(string program, string code)
    {
        string expected = Convert.ToHexStringLower(SHA512.HashData("Grüße\n"u8));

        // The data is uploaded for a function that the client lacks.
        foreach (string function in (string[])["sha512", "future"])
        {
            int calls = 0;
            await using FakeNode node = await FakeNode.StartAsync(http =>
            {
                JsonNode? line = http.Request.Method == "POST" ? JsonNode.Parse(http.Request.Body)![0] : null;
                string hash = (string?)line?["digest"] ?? Convert.ToHexStringLower(line is null
                    ? SHA512.HashData(http.Request.Body)
                    : SHA512.HashData(Convert.FromBase64String($"{line["data"]}")));
                string job = $"{{\"id\":\"{hash}\"}}";
                return ++calls % 2 == 1 ? FakeNode.BreaksOff : line is null ? job : $"[{job}]";
            });
            string output = await RunAsync(program, node.Address, code.Replace("HASH", function));
            Assert.Equal(Enumerable.Repeat(expected, calls / 2), output.Trim().Split('\n'));
        }
    }

    [Theory]
    [InlineData(Python, "cluster.enqueue(pathlib.Path(sys.argv[1]), 1, hash=\"future\")\nimport resource\n"
        + "print(resource.getrusage(resource.RUSAGE_SELF).ru_maxrss)")]
    [InlineData(JavaScript, "await cluster.enqueue(pathToFileURL(process.argv[1]), 1, { hash: \"future\" });\n"
        + "console.log(process.resourceUsage().maxRSS);")]
    public async Task A_file_need_not_fit_into_memory(string program, string code)
    {
        await using var server = new EarlyResponseServer(bytes: 400 << 20, "200 OK", "{\"id\":\"the job\"}");
        using var file = TempPath.CreateFile();
        using (FileStream sparse = File.OpenWrite(file))
        {
            sparse.SetLength(400 << 20);
        }

        string kilobytes = await RunAsync(program.TrimEnd() + $" {file}", server.Address, code);
        Assert.InRange(int.Parse(kilobytes), 1000, 300_000);
    }

    [Theory]
    [InlineData(Python, "cluster.enqueue(\"x\", 1, key=\"Schlüssel ☃\", name=None)")]
    [InlineData(JavaScript, "await cluster.enqueue(\"x\", 1, { key: \"Schlüssel ☃\", name: null });")]
    public async Task Keys_may_be_non_ascii_and_names_may_be_null(string program, string code)
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "{\"id\":\"the job\"}");
        await RunAsync(program, node.Address, code);
        Assert.EndsWith(" Schlüssel ☃", node.Calls.Single());
        Assert.Matches("&name=[& ]", node.Calls.Single());
    }

    [Theory]
    [InlineData(Python, "try: cluster.wait(\"1\", timeout=1)\nexcept TimeoutError as error: print(error)", "pending")]
    [InlineData(Python, "try: cluster.wait(\"1\", timeout=1)\nexcept TimeoutError as error: print(error)", null)]
    [InlineData(JavaScript, "await cluster.wait(\"1\", { timeout: 1 }).catch(error => console.log(error.name));", "pending")]
    [InlineData(JavaScript, "await cluster.wait(\"1\", { timeout: 1 }).catch(error => console.log(error.name));", null)]
    public async Task A_wait_times_out_even_if_the_node_never_responds(string program, string code, string? state)
    {
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            http.RequestAborted.WaitHandle.WaitOne(state is null ? 240_000 : 500);
            return $"{{\"id\":\"1\",\"state\":\"{state}\",\"progress\":0,\"result\":null,\"name\":null,\"batch\":null}}";
        });
        long start = Environment.TickCount64;
        Assert.NotEmpty(await RunAsync(program, node.Address, code));
        Assert.InRange(Environment.TickCount64 - start, 1_000, 200_000);
    }

    /// <summary>The node answers once, perhaps slowly, and never again.</summary>
    [Theory]
    [InlineData(Python, "try: cluster.wait(\"1\", timeout=0.1)\nexcept TimeoutError as error: print(error)", 2000)]
    [InlineData(Python, "try: cluster.wait(\"1\", timeout=5)\nexcept TimeoutError as error: print(error)", 0)]
    [InlineData(JavaScript, "await cluster.wait(\"1\", { timeout: 0.1 }).catch(error => console.log(error.message));", 2000)]
    [InlineData(JavaScript, "await cluster.wait(\"1\", { timeout: 5 }).catch(error => console.log(error.message));", 0)]
    public async Task A_wait_that_times_out_on_a_slow_node_reports_the_job_and_no_outage(string program, string code, int firstMs)
    {
        int calls = 0;
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            http.RequestAborted.WaitHandle.WaitOne(Interlocked.Increment(ref calls) == 1 ? firstMs : 240_000);
            return "{\"id\":\"1\",\"state\":\"pending\"}";
        });

        Assert.StartsWith("The job is still pending after", await RunAsync(program, node.Address, code));
    }

    [Theory]
    [InlineData(Python, "print(cluster.pull(wait=200)[0].id)")]
    [InlineData(JavaScript, "console.log((await cluster.pull(1, { wait: 200 }))[0].id);")]
    public async Task A_pull_goes_on_waiting_after_a_repeat_that_did_not_wait(string program, string code)
    {
        var answers = new Queue<string?>([null, "[]", "[{\"id\":\"1\"}]"]);
        await using FakeNode node = await FakeNode.StartAsync(_ => answers.Dequeue());

        Assert.Equal("1\n", await RunAsync(program, node.Address, code));
        Assert.Equal([true, false, true], node.Calls.Select(call => call.Contains("wait=")));
    }

    /// <summary>
    /// The name's first address is a listener whose backlog is full, so it ignores attempts to connect. Python's timeouts are off
    /// and nothing is retried, so waiting for that address fails the test.
    /// </summary>
    [Theory]
    [InlineData(Python, """
        import socket
        resolve, socket.socket.settimeout = socket.getaddrinfo, lambda self, seconds: self.setblocking(True)
        socket.getaddrinfo = lambda host, port, *rest, **more: [
            *resolve("127.0.0.2", port, *rest, **more), *resolve("127.0.0.1", port, *rest, **more)]
        print(jobnode.Cluster("two.test:PORT", retry_timeout=0).enqueue("x", 1))
        """)]
    [InlineData(JavaScript, """
        const addresses = ["127.0.0.2", "127.0.0.1"].map(address => ({ address, family: 4 }));
        (await import("node:dns")).default.lookup = (host, { all }, done) =>
          process.nextTick(done, null, all ? addresses : addresses[0].address, 4);
        console.log(await new Cluster("two.test:PORT", { retryTimeout: 0 }).enqueue("x", 1));
        """)]
    public async Task A_names_silent_address_is_skipped(string program, string code)
    {
        Needs.Linux();
        await using FakeNode node = await FakeNode.StartAsync(_ => "{\"id\":\"the job\"}");
        var silent = new IPEndPoint(IPAddress.Parse("127.0.0.2"), IPEndPoint.Parse(node.Address).Port);
        using var listener = new TcpListener(silent);
        listener.Start(backlog: 0);
        using var filler = new TcpClient();
        await filler.ConnectAsync(silent);

        Assert.Equal("the job\n", await RunAsync(program, node.Address, code.Replace("PORT", $"{silent.Port}")));
    }

    /// <summary>The node is silent, and the clients' timers are sped up tenfold.</summary>
    [Theory]
    [InlineData(Python, """
        import socket
        from concurrent.futures import ThreadPoolExecutor
        cluster = jobnode.Cluster("NODE", retry_timeout=1)
        cluster.client_name()
        limit = socket.socket.settimeout
        socket.socket.settimeout = lambda self, seconds: limit(self, seconds / 10)
        with ThreadPoolExecutor(400) as pool:
            print(sum(bool(call.exception()) for call in [pool.submit(cluster.read, "1") for _ in range(400)]))
        """)]
    [InlineData(JavaScript, """
        const client = new Cluster("NODE", { retryTimeout: 1 }), wait = setTimeout;
        await client.clientName();
        globalThis.setTimeout = (then, ms, ...values) => wait(then, ms === 30000 ? 3000 : ms, ...values);
        const calls = await Promise.allSettled(Array.from({ length: 400 }, () => client.read("1")));
        console.log(`${calls.filter(call => call.reason).length}`);
        """)]
    public async Task Calls_that_queue_behind_an_outage_fail_with_it_instead_of_each_trying_in_turn(string program, string code)
    {
        int requests = 0;
        await using WebApplication server = await LocalServer.StartAsync(app =>
        {
            app.MapGet("/status", () => Results.Text("{\"nodes\":[]}"));
            app.MapGet("/caller", () => Results.Text("{\"name\":\"ana\"}"));
            app.MapGet("/jobs/1", (HttpContext http) =>
            {
                Interlocked.Increment(ref requests);
                return RealTime.DelayAsync(240_000, http.RequestAborted);
            });
        });
        string address = new Uri(server.Urls.Single()).Authority;

        Assert.EndsWith("400\n", await RunAsync(program, address, code.Replace("NODE", address)));
        Assert.InRange(requests, 1, 600);
    }

    [Fact]
    public async Task JavaScript_keeps_its_connection_and_aborts_a_request_after_a_garbage_collection()
    {
        string output = await RunAsync(JavaScript, "127.0.0.1:1", """
            (await import("node:v8")).setFlagsFromString("--expose-gc");
            const collect = (await import("node:vm")).runInNewContext("gc"), stop = new AbortController();
            let connections = 0;
            const server = (await import("node:http")).createServer((request, response) => {
              if (!request.url.startsWith("/jobs")) return response.end(`{"nodes":[]}`);
              response.on("close", () => { console.log(`aborted, ${connections < 10}`); process.exit(); });
              collect();
              stop.abort();
            }).on("connection", () => connections++);
            await new Promise(resolve => server.listen(0, "127.0.0.1", resolve));
            const client = new Cluster(`127.0.0.1:${server.address().port}`);
            for (let i = 0; i < 20; i++) await client.status();
            client.wait("1", { signal: stop.signal }).catch(() => {});
            """);

        Assert.Equal("aborted, true\n", output);
    }

    [Fact]
    public async Task The_python_client_can_be_copied_and_sent_to_other_processes()
    {
        using var certificates = new CertificateFolder();
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            http.Response.StatusCode = http.Request.Method == "DELETE" ? 404 : 200;
            return http.Request.Method == "DELETE" ? FakeNode.ProblemOf("job-unknown", 404) : "{\"id\":\"the job\"}";
        });
        string output = await RunAsync(Python, node.Address, $$"""
            cluster.enqueue(b"x", 1)
            secure = jobnode.Cluster("http://{{node.Address}}", ca_file="{{certificates.PathOf("ca.pem")}}")
            for one in (cluster, secure):
                for twin in (copy.copy(one), copy.deepcopy(one), pickle.loads(pickle.dumps(one))):
                    print(twin.enqueue(b"x", 1))
            for way in ("fork", "spawn"):
                with multiprocessing.get_context(way).Pool(1) as pool:
                    print(pool.apply(secure.enqueue, (b"x", 1)))
                    try:
                        pool.apply_async(cluster.cancel, ("1",)).get(20)
                    except jobnode.Refused as refusal:
                        print(refusal.status, refusal.kind, refusal)
            """);
        const string InPool = "the job\n404 job-unknown Detail.\n";
        Assert.Equal($"{string.Concat(Enumerable.Repeat("the job\n", 6))}{InPool}{InPool}", output);
    }

    [Fact]
    public async Task A_forked_process_leaves_results_to_its_parent_and_gets_others()
    {
        var results = new FakeResults(15);
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);
        string output = await RunAsync(Python, node.Address, """
            parent = os.getpid()
            for number, result in enumerate(cluster.results(10)):
                print(result.id, flush=True)
                if number in (3, 4) and os.getpid() == parent and os.fork() == 0 and number == 3:
                    sys.exit()
            if os.getpid() == parent: os.wait()
            """);
        Assert.Equal(Enumerable.Range(1, 15), output.Trim().Split('\n').Select(int.Parse).Order());
        Assert.DoesNotContain(node.Calls, call => call.Contains("delay="));
    }

    /// <summary>
    /// Corporate proxies are often set globally. They reach the internet, but not nodes on the private network.
    /// </summary>
    [Fact]
    public async Task The_python_client_uses_a_proxy_only_for_public_addresses()
    {
        await using FakeNode proxy = await FakeNode.StartAsync(http => $"{{\"id\":\"by proxy to {http.Request.Host}\"}}");
        await using FakeNode node = await FakeNode.StartAsync(_ => "{\"id\":\"directly\"}");
        proxy.Status = proxy.Status with { Nodes = [] };
        string output = await Shell.RunAsync($"export http_proxy=http://{proxy.Address}\nunset no_proxy NO_PROXY\n" + Fill(
            Python, node.Address, "print(cluster.enqueue(b\"x\", 1), jobnode.Cluster(\"jobs.invalid\").enqueue(b\"x\", 1))"));
        Assert.Equal("directly by proxy to jobs.invalid:5000\n", output);
    }

    [Fact]
    public async Task The_javascript_client_sends_any_number_of_jobs_at_once_over_few_connections()
    {
        var open = new HashSet<string>();
        int maxOpen = 0;
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            string connection = http.Connection.Id;
            lock (open)
            {
                if (open.Add(connection))
                {
                    maxOpen = Math.Max(maxOpen, open.Count);
                    http.Features.GetRequiredFeature<IConnectionLifetimeFeature>().ConnectionClosed.Register(() =>
                    {
                        lock (open)
                        {
                            open.Remove(connection);
                        }
                    });
                }
            }

            return "{\"id\":\"1\",\"state\":\"completed\"}";
        });
        Assert.Equal("3000\n", await RunAsync(JavaScript, node.Address, """
            const jobs = Array.from({ length: 3000 }, (_, i) => cluster.enqueue(`${i}`, 1).then(job => cluster.wait(job)));
            console.log((await Promise.all(jobs)).length);

            // As on a busy machine, many responses arrive in one turn of the event loop.
            setInterval(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100), 1).unref();
            await Promise.all(Array.from({ length: 900 }, () => cluster.wait("1")));
            """));
        Assert.InRange(maxOpen, 1, 500);
    }

    [Theory]
    [InlineData(Python, """
        try: cluster.enqueue(bytes(99 << 20), 1, hash="future")
        except jobnode.Refused as refusal: print(refusal)
        """)]
    [InlineData(JavaScript, """
        await cluster.enqueue(new Uint8Array(99 << 20), 1, { hash: "future" }).catch(error => console.log(error.message));
        """)]
    public async Task The_clients_report_why_a_node_rejects_an_upload_midway(string program, string code)
    {
        await using var server = new EarlyResponseServer(bytes: 1 << 20, "400 Bad Request", FakeNode.ProblemOf("a", 400));
        Assert.Equal("Detail.\n", await RunAsync(program, server.Address, code));
    }

    /// <summary>Reads the given number of bytes of an upload, responds, and closes the connection shortly afterward.</summary>
    private sealed class EarlyResponseServer : IAsyncDisposable
    {
        private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
        private readonly CancellationTokenSource _stop = new();
        private readonly Task _loop;

        public EarlyResponseServer(int bytes, string status, string json)
        {
            _listener.Start();
            _loop = ServeAsync(bytes, status, json);
        }

        public string Address => $"{_listener.LocalEndpoint}";

        public async ValueTask DisposeAsync()
        {
            await _stop.CancelAsync();
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() => _loop);
            _listener.Dispose();
            _stop.Dispose();
        }

        private async Task ServeAsync(int bytes, string status, string json)
        {
            byte[] buffer = new byte[1 << 16];
            while (true)
            {
                using TcpClient client = await _listener.AcceptTcpClientAsync(_stop.Token);
                NetworkStream stream = client.GetStream();
                int read = await stream.ReadAsync(buffer, _stop.Token);
                bool isUpload = buffer.AsSpan(0, read).StartsWith("PUT"u8);
                for (int left = isUpload ? bytes - read : 0; left > 0; left -= read)
                {
                    read = await stream.ReadAsync(buffer, _stop.Token);
                }

                (string line, string body) = isUpload ? (status, json) : ("200 OK", "{\"nodes\":[]}");
                await stream.WriteAsync(Encoding.ASCII.GetBytes(
                    $"HTTP/1.1 {line}\r\nContent-Length: {body.Length}\r\nConnection: close\r\n\r\n{body}"));

                // Real time: like a node, linger so that the client can read the response.
                await RealTime.DelayAsync(isUpload ? 1000 : 0, _stop.Token);
            }
        }
    }
}
