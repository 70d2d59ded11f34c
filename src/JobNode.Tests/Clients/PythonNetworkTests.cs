using JobNode.Tests.Api;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

[SystemTest("python3")]
public sealed class PythonNetworkTests(OneNode node) : NetworkScenarios(node)
{
    private const string Program = """
        import json, os, pathlib, socket, time
        import jobnode

        pace, operation = os.environ["PACE"], json.loads(os.environ["OPERATION"])
        speed = 30 if pace == "Hurried" else 1
        sleep, monotonic, settimeout = time.sleep, time.monotonic, socket.socket.settimeout

        def hurry(seconds):
            return seconds / speed if seconds and seconds >= 10 else seconds

        if pace != "Real":
            time.sleep = lambda seconds: sleep(seconds / 10 if seconds <= 1.5 else hurry(seconds))
            time.monotonic = lambda: speed * monotonic()
            socket.socket.settimeout = lambda self, seconds: settimeout(self, hurry(seconds))

        cluster = jobnode.Cluster(retry_timeout=240 * speed)
        {
            "EnqueueFolder": lambda Path, Batch: cluster.enqueue_files(Path, 1, batch=Batch),
            "EnqueueOne": lambda Path, Batch: cluster.enqueue(pathlib.Path(Path).read_bytes(), 1, batch=Batch),
            "Wait": lambda Id: cluster.wait(Id),
            "Consume": lambda Count, Batch: list(cluster.results(Count, batch=Batch)),
            "Status": cluster.status,
        }[os.environ["KIND"]](**operation)
        """;

    private protected override ClientDriver Driver =>
        (setup, operation) => DriverProgram.RunAsync("PYTHONPATH=clients/python python3 -c", Program, setup, operation);
}
