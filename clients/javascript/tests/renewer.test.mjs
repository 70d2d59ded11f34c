// The thread that renews leases. Run with: node clients/javascript/tests/renewer.test.mjs

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import { createRequire } from "node:module";
import net from "node:net";
import { test } from "node:test";
import { compileFunction } from "node:vm";
import { RENEWER_SOURCE, UNSTARTED } from "../modules/renewer.mjs";
import { caFile, listen, startNode, stopClock } from "./fakes.mjs";

/**
 * Runs the thread's source in this thread, on a stopped clock, up to its first request. Returns the function that advances that.
 * @param {import("node:test").TestContext} t @param {{ url: string }[]} nodes
 * @param {{ everyMs: number, [more: string]: unknown }} task
 */
function startTask(t, nodes, task) {
  const advance = stopClock(t), parentPort = new EventEmitter(), require = createRequire(import.meta.url);
  t.mock.method(AbortSignal, "timeout", (/** @type {number} */ ms) => {
    const stop = new AbortController();
    setTimeout(() => stop.abort(), ms);
    return stop.signal;
  });
  const run = compileFunction(RENEWER_SOURCE, ["require"]), addresses = nodes.map(node => node.url);
  run((/** @type {string} */ name) => name === "node:worker_threads" ? { parentPort } : require(name));
  const target = { addresses, given: addresses, headers: [], ca: readFileSync(caFile, "utf8") };
  parentPort.emit("message", { ...target, name: "task", method: "POST", path: "/renew", ...task });
  advance(task.everyMs);
  return advance;
}

const options = { timeout: 60000 };

test("a renewal leaves an address that does not connect within five seconds", options, async t => {
  const silent = await listen(t, net.createServer()), second = await startNode(t);
  const advance = startTask(t, [silent, second], { everyMs: 30000 });
  await once(silent.server, "connection");
  advance(5000);
  assert.equal((await second.next()).request.url, "/renew");
});

test("a renewal reaches every address before a short lease ends, although the others never answer", options, async t => {
  const nodes = [await startNode(t), await startNode(t), await startNode(t)], advance = startTask(t, nodes, { everyMs: 3000 });
  for (const node of nodes.slice(0, 2)) {
    await node.next();
    advance(1000);
  }
  assert.equal((await nodes[2].next()).request.url, "/renew");
});

test("a slow answer still counts after the next address has been tried", options, async t => {
  const slow = await startNode(t), silent = await listen(t, net.createServer());
  const advance = startTask(t, [slow, silent], { everyMs: 3000, claim: Int32Array.of(UNSTARTED) });
  const { response } = await slow.next();
  advance(1500);
  await once(silent.server, "connection");
  response.end('[{"id":"a"}]');
  assert.equal((await slow.next()).request.url, "/nack?unstarted=true");
});

/**
 * Starts a learned address without TLS, whose status has a known node ID, and records each request's path and token.
 * @param {import("node:test").TestContext} t @param {Record<string, string>} headers those of its responses
 */
async function startLearned(t, headers) {
  /** @type {string[]} */
  const heard = [];
  const { server, url } = await listen(t, http.createServer((request, response) => {
    heard.push(`${request.url} ${request.headers.authorization ?? "-"}`);
    response.writeHead(200, headers).end('{"node":{"id":"a"},"nodes":[]}');
    if (request.url === "/renew") server.emit("renewed");
  }));
  return { server, heard, url: url.replace("https:", "http:") };
}

for (const [name, headers, isOld, isTrusted] of /** @type {[string, Record<string, string>, boolean, boolean][]} */ ([
  ["a node of the cluster", { "Jobnode-Cluster": "ours" }, false, true],
  ["a node of 0.35", { "Jobnode-Node": "a" }, true, true],
  ["another program", {}, true, false],
  ["another cluster", { "Jobnode-Cluster": "theirs", "Jobnode-Node": "a" }, true, false],
  ["an old node in place of a new one", { "Jobnode-Node": "a" }, false, false],
])) {
  test(`at a learned address without TLS, ${name} gets ${isTrusted ? "the" : "no"} token`, options, async t => {
    const learned = await startLearned(t, headers), last = await startNode(t);
    const cluster = { id: "ours", oldNodes: isOld ? [learned.url] : [] };
    const target = { given: [last.url], ids: new Set("a"), cluster, headers: [["Authorization", "secret"]] };
    startTask(t, [learned, last], { everyMs: 3000, ...target });
    await Promise.race([once(learned.server, "renewed"), last.next()]);
    assert.deepEqual(learned.heard, ["/livez -", ...isTrusted ? ["/status secret", "/renew secret"] : []]);
  });
}
