using JobNode.Tests.Api;
using JobNode.Tests.Processes;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

[SystemTest("node")]
public sealed class JavaScriptNetworkTests(OneNode node) : NetworkScenarios(node)
{
    private const string Program = """
        import { readFileSync } from "node:fs";
        import { Cluster } from "./clients/javascript/jobnode.mjs";

        const { PACE, KIND, OPERATION } = process.env, speed = PACE === "Hurried" ? 30 : 1;
        const realTimeout = setTimeout, now = performance.now.bind(performance);
        const hurry = ms => ms >= 10000 ? ms / speed : ms;
        if (PACE !== "Real") {
          globalThis.setTimeout = (callback, ms, ...more) => realTimeout(callback, ms <= 1500 ? ms / 10 : hurry(ms), ...more);
          performance.now = () => speed * now();
        }

        const cluster = new Cluster(undefined, { retryTimeout: 240 * speed });
        await {
          EnqueueFolder: ({ Path, Batch }) => cluster.enqueueFiles(Path, 1, { batch: Batch }),
          EnqueueOne: ({ Path, Batch }) => cluster.enqueue(readFileSync(Path), 1, { batch: Batch }),
          Wait: ({ Id }) => cluster.wait(Id),
          Consume: async ({ Count, Batch }) => { for await (const _ of cluster.results(Count, { batch: Batch })); },
          Status: () => cluster.status(),
        }[KIND](JSON.parse(OPERATION));
        """;

    private protected override ClientDriver Driver =>
        (setup, operation) => DriverProgram.RunAsync(ClientProgram.RunJavaScript, Program, setup, operation);
}
