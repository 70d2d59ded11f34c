// Whether an address without a scheme means HTTP or HTTPS. Run with: node clients/javascript/tests/schemes.test.mjs

import assert from "node:assert/strict";
import dns from "node:dns";
import http from "node:http";
import { test } from "node:test";
import { Connection } from "../modules/connection.mjs";
import { Cluster } from "../modules/index.mjs";
import { Http } from "../modules/transport.mjs";
import { listen } from "./fakes.mjs";

/**
 * Returns the addresses that a client knows after a status that lists these members.
 * @param {import("node:test").TestContext} t @param {string} nodes @param {string} [token] @param {string[]} members
 */
async function addressesOf(t, nodes, token, members = []) {
  const json = { leader: "a", nodes: members.map(apiAddress => ({ id: apiAddress, apiAddress })) };
  const send = t.mock.method(Http.prototype, "send", async () => ({ response: { ok: true }, json }));
  const connection = new Connection(nodes, token, undefined, 0);
  await connection.status();
  send.mock.restore();
  return connection.getTarget().addresses;
}

test("a token implies HTTPS, except on loopback", async t => {
  const schemes = async (/** @type {string} */ nodes, /** @type {string} */ token) =>
    [...new Set((await addressesOf(t, nodes, token)).map(url => url.split(":")[0]))];
  assert.deepEqual(await schemes("a 10.0.0.1:1 [::2]:1 127.0.0.1.a localhost.a a/localhost", "secret"), ["https"]);
  assert.deepEqual(await schemes("LocalHost 127.9.9.9:1 [::1]:1 ::1 localhost/prefix http://a", "secret"), ["http"]);
  assert.deepEqual(await schemes("a 10.0.0.1:1", ""), ["http"]);
});

test("a token from a variable counts, unless it is overridden", async t => {
  process.env.JOBNODE_TOKEN = "secret";
  t.after(() => Reflect.deleteProperty(process.env, "JOBNODE_TOKEN"));
  assert.deepEqual(await addressesOf(t, "a"), ["https://a:5000"]);
  assert.deepEqual(await addressesOf(t, "a", ""), ["http://a:5000"]);
});

test("a node that was given for HTTPS is not learned for HTTP", async t => {
  const addresses = await addressesOf(t, "127.0.0.1, b", "secret", ["127.0.0.1:5000", "b:5000", "c:5000"]);
  assert.deepEqual(addresses, ["http://127.0.0.1:5000", "https://b:5000", "http://c:5000"]);
});

test("the error for a node without TLS says to write http://", async t => {
  const { lookup } = dns, { url } = await listen(t, http.createServer(() => assert.fail("The request was not encrypted.")));
  t.mock.method(dns, "lookup", (/** @type {string} */ _, /** @type {any} */ options, /** @type {any} */ done) =>
    lookup("127.0.0.1", options, done));
  const cluster = new Cluster(`node.test:${new URL(url).port}`, { token: "secret", retryTimeout: 0 });
  await assert.rejects(cluster.status(), /use http:\/\//);
});
