using JobNode.Tests.Deploy;
using JobNode.Tests.Security;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

/// <summary>When the Python library reuses a connection. Each program has its own server with TLS, and a frozen clock.</summary>
[SystemTest("python3")]
public sealed class PythonPoolTests : IDisposable
{
    /// <summary>
    /// A job's ID is the number of its connection. An enqueue first runs the next of <c>faults</c>, if there is one, and is not
    /// answered if that returns "drop". The server is also a proxy, whose tunnels end at itself.
    /// </summary>
    private const string Prelude = """
        import gc, http.server, ipaddress, itertools, jobnode, json, os, pickle, socket, ssl, threading, time, types
        from concurrent.futures import ThreadPoolExecutor
        now, numbers, faults, served, tunnels = 0, itertools.count(1), [], [], []
        time.monotonic = lambda: now
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain("a.pem", "a-key.pem")

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version, disable_nagle_algorithm = "HTTP/1.1", True
            def setup(self):
                if self.request.recv(1, socket.MSG_PEEK) == b"C":
                    with self.request.makefile() as lines:
                        tunnels.append("".join(iter(lines.readline, "\n")))
                    self.request.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
                self.request, self.number = tls.wrap_socket(self.request, server_side=True), next(numbers)
                super().setup()
            def finish(self):
                super().finish()
                self.request.close()
            def do_GET(self):
                body = json.dumps({"id": self.number, "nodes": []}).encode()
                self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
            def do_PUT(self):
                served.append((self.headers, self.rfile.read(1)))
                self.close_connection = bool(faults) and faults.pop()(self) == "drop"
                if not self.close_connection:
                    self.do_GET()

        class Server(http.server.ThreadingHTTPServer):
            request_queue_size = 100
            def handle_error(self, *unused): pass

        server = Server(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        node = f"https://127.0.0.1:{server.server_port}"
        def connect(): return jobnode.Cluster(node, token="", ca_file="ca.pem", retry_timeout=0)
        def call(client=None): return (client or cluster).enqueue(b"x", 1)
        def count_open():
            return sum(type(each) is ssl.SSLSocket and each.fileno() >= 0 and not each.server_side for each in gc.get_objects())
        cluster = connect()

        """;

    private readonly CertificateFolder _files = new();

    public PythonPoolTests() => _files.Make("a");

    public void Dispose() => _files.Dispose();

    [Fact]
    public Task A_connection_is_reused_until_it_has_been_idle_for_seconds_or_is_a_minute_old() => ExpectAsync("1 1 2 2 3 1", """
        seen = {}
        for now in 0, 2, *range(6, 68, 2):
            seen[now] = call()
        print(seen[0], seen[2], seen[6], seen[64], seen[66], count_open())
        """);

    [Fact]
    public Task A_dropped_connection_is_replaced_without_a_retry_or_a_warning() => ExpectAsync("2 3 4 True", """
        import errno, select
        is_idle = threading.Event()
        def close_with_error_page(handler):
            handler.do_GET()
            is_idle.wait()
            handler.wfile.write(b"HTTP/1.1 503 -\r\nContent-Length: 0\r\n\r\n")
            return "drop"
        faults.append(close_with_error_page)
        call()
        is_idle.set()
        select.select([connection.sock for connection in jobnode._idle], [], [])
        print(call())
        faults.append(lambda handler: "drop")
        print(call())
        def time_out(*unused): raise OSError(errno.ETIMEDOUT, "TCP has given up")
        next(iter(jobnode._idle)).sock.recv_into = time_out
        print(call(), served[2][0].items() == served[3][0].items() and served[3][1] == b"x")
        """);

    [Fact]
    public Task An_idle_timeout_that_crosses_a_request_is_no_error() => ExpectAsync("2", """
        faults.append(lambda handler: handler.wfile.write(b"HTTP/1.1 408 Timeout\r\nContent-Length: 0\r\n\r\n") and "drop")
        print(call())
        """);

    [Fact]
    public Task The_system_is_not_asked_for_the_proxy_of_a_private_address() => ExpectAsync("1", """
        import urllib.request
        del urllib.request.getproxies
        print(call())
        """);

    [Fact]
    public Task A_request_that_meets_an_older_node_is_repeated_on_none_of_the_idle_connections() => ExpectAsync("4 3", """
        together = threading.Barrier(3)
        faults += [lambda handler: together.wait()] * 3
        list(ThreadPoolExecutor(3).map(call, [cluster] * 3))
        cluster._connection._is_mostly_upgraded = lambda limit: True
        problem = b'{"type": "path-unknown", "detail": ""}'
        refusal = b"HTTP/1.1 404 -\r\nContent-Length: %d\r\n\r\n%s" % (len(problem), problem)
        faults.append(lambda handler: handler.wfile.write(refusal) and "drop")
        print(call(), count_open())
        """);

    [Fact]
    public Task Idle_connections_are_bounded_and_are_closed_with_their_own_client() => ExpectAsync("40 32 32 31 0 1 0", """
        together = threading.Barrier(40)
        faults += [lambda handler: together.wait()] * 40
        print(len(set(ThreadPoolExecutor(40).map(call, [cluster] * 40))), count_open())
        with connect() as other:
            call(other)
            print(count_open())
        print(count_open())
        cluster.close()
        print(count_open())
        call(other)
        print(count_open())
        del other
        gc.collect()
        print(count_open())
        """);

    [Fact]
    public Task A_forked_or_unpickled_client_leaves_the_connection_to_the_original() => ExpectAsync("1 0 2 3 1", """
        print(call(), flush=True)
        if os.fork() == 0:
            print(count_open(), call(), flush=True)
            os._exit(0)
        os.wait()
        print(call(pickle.loads(pickle.dumps(cluster))), call())
        """);

    [Fact]
    public Task A_connection_is_reused_only_under_the_rules_of_trust_that_it_was_opened_with() => ExpectAsync("1 2 3 4 2", """
        plain = cluster._connection._nodes.http
        login, other = types.SimpleNamespace(ca=plain._ca), types.SimpleNamespace(ca=plain._ca + "\n")
        named = plain.with_login(login, [node])
        for rules in plain, named, plain.with_login(login, []), plain.with_login(other, [node]), named:
            print(json.load(rules.open("GET", node, {}, None, 240, may_reuse=True))["id"])
        """);

    [Fact]
    public Task An_abort_spares_a_connection_that_its_request_has_released() => ExpectAsync("1", """
        abort = jobnode._Abort()
        cluster._connection.status(jobnode._Deadline(abort=abort))
        abort.set()
        print(call())
        """);

    [Fact]
    public Task A_tunnel_is_reused_and_only_its_proxy_gets_the_password() => ExpectAsync("1 1 True False 2 1", """
        ipaddress.IPv4Address.is_global = True
        os.environ.update(https_proxy=f"http://ana:a/b%40@127.0.0.1:{server.server_port}/", no_proxy="")
        print(call(), call(), "Basic YW5hOmEvYkA=" in tunnels[0], "Proxy-Authorization" in served[0][0])
        os.environ["no_proxy"] = "127.0.0.1"
        print(call(connect()), len(tunnels))
        """);

    private async Task ExpectAsync(string expected, string code)
    {
        string python = $"PYTHONPATH={Repository.PathOf("clients/python")} python3 -W ignore -W always::ResourceWarning";
        string output = (await Shell.TryAsync($"cd {_files.PathOf("")}; {python} -c \"$CODE\"", ("CODE", Prelude + code))).Output;
        Assert.Equal(expected, output.Trim().Replace('\n', ' '));
    }
}
