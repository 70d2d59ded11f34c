// `fetch` and its dispatcher. Run with: node clients/javascript/tests/fetch.test.mjs

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http2 from "node:http2";
import { test } from "node:test";
import tls from "node:tls";
import { sendWithFetch } from "../modules/exchanges.mjs";
import { Cluster } from "../modules/index.mjs";
import { caFile, listen } from "./fakes.mjs";

const DISPATCHER = Symbol.for("undici.globalDispatcher.2");
const request = { method: "GET", timeoutMs: 240000 };

/**
 * Sets the global dispatcher until the end of the test.
 * @param {import("node:test").TestContext} t @param {object} [dispatcher]
 */
function setDispatcher(t, dispatcher) {
  // Using a class of `fetch` makes Node.js install its own dispatcher.
  new Headers();
  const real = Reflect.get(globalThis, DISPATCHER);
  Reflect.set(globalThis, DISPATCHER, dispatcher);
  t.after(() => Reflect.set(globalThis, DISPATCHER, real));
}

test("the call after a timeout gets a new connection, although a proxy offers HTTP/2", async t => {
  const cert = readFileSync(caFile), { connect } = tls;
  t.mock.method(tls, "connect", (/** @type {tls.ConnectionOptions} */ options) => connect({ ...options, ca: cert }));
  const server = http2.createSecureServer({ cert, key: readFileSync(`${caFile}.key`), allowHTTP1: true }, (request, response) => {
    if (request.url.startsWith("/jobs")) server.emit("poll", request.socket.remotePort);
    else response.end('{"nodes":[]}');
  });
  const cluster = new Cluster((await listen(t, server)).url, { token: "" });
  const timeOut = async () => {
    const stop = new AbortController(), wait = cluster.wait("job", { signal: stop.signal }), [port] = await once(server, "poll");
    stop.abort(new DOMException("", "TimeoutError"));
    await assert.rejects(wait, { name: "TimeoutError" });
    return port;
  };
  assert.notEqual(await timeOut(), await timeOut());
});

test("a request goes through the program's dispatcher without HTTP/2, and other requests are left alone", async t => {
  const proxy = { dispatch: t.mock.fn() };
  setDispatcher(t, proxy);
  t.mock.method(globalThis, "fetch", async (/** @type {string} */ origin, /** @type {object} */ init) => {
    assert(!("dispatcher" in init));
    Reflect.get(globalThis, DISPATCHER).dispatch({ origin }, "handler");
    return Response.json({});
  });
  const answer = sendWithFetch("https://node.test", {}, request);
  assert.equal(Reflect.get(globalThis, DISPATCHER), proxy);
  await answer;
  const [call] = proxy.dispatch.mock.calls;
  assert.deepEqual(call.arguments, [{ origin: "https://node.test", allowH2: false }, "handler"]);
  assert.equal(call.this, proxy);
});

for (const [name, dispatcher] of Object.entries({ missing: undefined, mock: { isMockActive: true, dispatch() {} } })) {
  test(`a ${name} dispatcher is left alone`, async t => {
    setDispatcher(t, dispatcher);
    t.mock.method(globalThis, "fetch", async () => Response.json(Reflect.get(globalThis, DISPATCHER) === dispatcher));
    assert.equal((await sendWithFetch("https://node.test", {}, request)).json, true);
  });
}

test("a dispatcher that a wrapper of fetch installs stays", async t => {
  const installed = { dispatch() {} };
  setDispatcher(t, { dispatch() {} });
  t.mock.method(globalThis, "fetch", async () => Response.json(Reflect.set(globalThis, DISPATCHER, installed)));
  await sendWithFetch("https://node.test", {}, request);
  assert.equal(Reflect.get(globalThis, DISPATCHER), installed);
});
