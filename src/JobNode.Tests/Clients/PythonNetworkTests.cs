using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

[SystemTest("python3")]
public sealed class PythonNetworkTests(OneNode node) : LibraryScenarios(node)
{
    private const string Program = """
        import json, os, pathlib, select, socket, time, urllib.request, weakref
        from concurrent.futures import ThreadPoolExecutor
        import jobnode

        pace, skip_file, operation = os.environ["PACE"], os.environ["SKIP_FILE"], json.loads(os.environ["OPERATION"])
        sleep, monotonic, settimeout, readinto = time.sleep, time.monotonic, socket.socket.settimeout, socket.SocketIO.readinto
        deadlines = weakref.WeakKeyDictionary()

        def paced_sleep(seconds):
            end = time.monotonic() + (seconds / 10 if seconds <= 1.5 and pace != "Real" else seconds)
            while (left := end - time.monotonic()) > 0:
                sleep(min(left, 0.1))

        def record_timeout(self, seconds):
            if seconds:
                deadlines[self] = time.monotonic() + seconds
            settimeout(self, seconds)

        def paced_read(self, buffer):
            poll = select.poll()
            poll.register(self, select.POLLIN)
            while not poll.poll(500):
                if time.monotonic() > deadlines.get(self._sock, float("inf")):
                    raise socket.timeout("timed out")
            return readinto(self, buffer)

        time.monotonic = lambda: monotonic() + (os.path.getsize(skip_file) if os.path.exists(skip_file) else 0)
        time.sleep, socket.socket.settimeout, socket.SocketIO.readinto = paced_sleep, record_timeout, paced_read

        cluster = jobnode.Cluster()
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        {
            "EnqueueFolder": lambda Path, Batch: cluster.enqueue_files(Path, 1, batch=Batch),
            "EnqueueOne": lambda Path, Batch: cluster.enqueue(pathlib.Path(Path).read_bytes(), 1, batch=Batch),
            "Wait": lambda Id: cluster.wait(Id),
            "Consume": lambda Count, Batch: list(cluster.results(Count, batch=Batch)),
            "ManyAtOnce": lambda Count, Batch: list(
                ThreadPoolExecutor(Count).map(lambda _: cluster.wait(cluster.enqueue("x", 10**6, batch=Batch)), range(Count))),
            "Handle": lambda Count, Batch, Handler, Seconds, Concurrency: cluster.process(
                lambda result: direct.open(Handler + result.id).close(),
                count=Count, batch=Batch, concurrency=Concurrency, lease=Seconds, retry_delay=Seconds),
            "Status": cluster.status,
        }[os.environ["KIND"]](**operation)
        """;

    private protected override ClientDriver Driver =>
        (setup, operation) => DriverProgram.RunAsync("PYTHONPATH=clients/python python3 -c", Program, setup, operation);
}
