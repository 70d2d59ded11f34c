using JobNode.Tests.Support;
using static JobNode.Tests.Clients.ClientProgram;

namespace JobNode.Tests.Clients;

/// <summary>Tests many waits at once in Python and JavaScript, and their cancellation.</summary>
[SystemTest("python3", "node")]
public sealed class ClientWaitTests(OneNode node) : IClassFixture<OneNode>
{
    /// <summary>The long polls that a library allows its waits.</summary>
    private const int Places = 250;

    /// <summary>No long poll is ever answered. The proxy deletes a file once it holds all that the waits may have.</summary>
    [Theory]
    [InlineData(Python, """
        import threading
        from concurrent.futures import ThreadPoolExecutor
        stop, pool, job = threading.Event(), ThreadPoolExecutor(300), cluster.enqueue("a", 10**6, batch="b")
        waits = [pool.submit(cluster.wait, job, stop=stop) for _ in range(255)]
        waits.append(pool.submit(cluster.wait_batch, "b", stop=stop))
        while os.path.exists("FILE"): time.sleep(0.05)
        print(cluster.wait(cluster.enqueue("b", 1)).state)
        assert [thread.name for thread in threading.enumerate()].count("jobnode stop") == 1
        stop.set()
        print(*{type(wait.exception()).__name__ for wait in waits})
        """, "CancelledError")]
    [InlineData(JavaScript, """
        const stop = new AbortController(), { signal } = stop, job = await cluster.enqueue("a", 1e6, { batch: "b" });
        const waits = [...Array.from({ length: 255 }, () => cluster.wait(job, { signal })), cluster.waitBatch("b", { signal })];
        while (fs.existsSync("FILE")) await new Promise(done => setTimeout(done, 50));
        console.log((await cluster.wait(await cluster.enqueue("b", 1))).state);
        stop.abort(new DOMException("As from AbortSignal.timeout.", "TimeoutError"));
        console.log(...new Set((await Promise.allSettled(waits)).map(wait => wait.reason.name)));
        """, "TimeoutError")]
    public async Task A_finished_job_does_not_queue_behind_other_waits_and_a_stop_ends_those(
        string program, string code, string error)
    {
        using var file = TempPath.CreateFile();
        int polls = 0;
        await using ScriptedProxy proxy = await ScriptedProxy.StartAsync(node.Http);
        proxy.Script = request =>
        {
            if (request.IsLongPoll && Interlocked.Increment(ref polls) == Places)
            {
                File.Delete(file);
            }

            return request.IsLongPoll ? Faults.Silence : null;
        };

        Assert.Equal($"completed\n{error}\n", await RunAsync(program, proxy.Address, code.Replace("FILE", file)));
        Assert.Single(proxy.Requests.Where(request => request.IsLongPoll).DistinctBy(request => request.Path));
    }

    /// <summary>The program could not exit while a thread still waited for the job that never finishes.</summary>
    [Fact]
    public async Task The_example_for_asyncio_ends_the_wait_of_a_task_that_is_cancelled()
    {
        string output = await Shell.RunAsync($"PYTHONPATH=clients/python python3 examples/wait_async.py {node.Url}");

        Assert.Matches("^[0-9a-f]{128}\nGave up on the long job.\n$", output);
    }
}
