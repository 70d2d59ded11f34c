// What counts as data, as a time, and as an excluded name. Run with: node clients/javascript/tests/arguments.test.mjs

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { Readable } from "node:stream";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import { listFiles } from "../modules/files.mjs";
import { Cluster } from "../modules/index.mjs";
import { Http } from "../modules/transport.mjs";

/** @param {string | Uint8Array} data */
const sha512 = data => createHash("sha512").update(data).digest("hex");

/** Returns a client whose jobs are completed, and have their digests as IDs. @param {import("node:test").TestContext} t */
function connect(t) {
  /** @param {string} url @param {unknown} _ @param {{ body: string }} outgoing */
  async function answer(url, _, { body }) {
    const answers = {
      "/status": () => ({ nodes: [] }),
      "/enqueue": () => ({ id: sha512(body) }),
      "/jobs": () => JSON.parse(body).map((/** @type {{ digest: string }} */ job) => ({ id: job.digest })),
      "/jobs/a": () => ({ state: "completed" }),
      "/pullCompleted": () => [{ id: "a" }],
    };
    return { response: { ok: true }, json: Reflect.get(answers, new URL(url).pathname)() };
  }
  t.mock.method(Http.prototype, "send", answer);
  return new Cluster("http://node.test", { token: "" });
}

/** Like those of node-fetch and formdata-node. @param {string} tag @param {() => unknown} [stream] @returns {any} */
const foreignBlob = (tag, stream) => ({ [Symbol.toStringTag]: tag, size: 3, type: "", stream });

/** @type {Record<string, () => any>} */
const DATA = {
  "text": () => "a=b",
  "a view": () => new DataView(Uint8Array.from(Buffer.from("-a=b")).buffer, 1),
  "a buffer of another realm": () => runInNewContext("Uint8Array.of(97, 61, 98).buffer"),
  "a shared buffer": () => runInNewContext("const bytes = new Uint8Array(new SharedArrayBuffer(3)); bytes.set([97, 61, 98]); "
    + "bytes.buffer"),
  "parameters": () => new URLSearchParams({ a: "b" }),
  "a Blob": () => new Blob(["a=b"]),
  "a foreign Blob with a web stream": () => foreignBlob("Blob", () => new Blob(["a=b"]).stream()),
  "a foreign File with a stream of Node.js": () => foreignBlob("File", () => Readable.from([Buffer.from("a=b")])),
  "an iterator of text, views and buffers": () => ["a", Uint8Array.of(61), Uint8Array.of(98).buffer].values(),
};

for (const [name, create] of Object.entries(DATA)) {
  test(`the content of ${name} is hashed`, async t => {
    const cluster = connect(t);
    assert.equal(await cluster.enqueue(create(), 1), sha512("a=b"));
    assert.deepEqual(await cluster.enqueueMany([create()], 1), [sha512("a=b")]);
  });
}

/** @type {Record<string, () => any>} */
const NOT_DATA = {
  "a function": () => () => "a",
  "a number": () => 5,
  "a BigInt": () => 5n,
  "a boolean": () => true,
  "a date": () => new Date(),
  "an error": () => new Error("a"),
  "an http URL": () => new URL("http://node.test/a"),
  "an object with a text of its own": () => ({ toString: () => "a" }),
  "a Blob without a stream": () => foreignBlob("Blob"),
  "a Blob whose stream is none": () => foreignBlob("Blob", () => ({})),
  "a stream of rows": () => Readable.from([["a", "b"]]),
};

for (const [name, create] of Object.entries(NOT_DATA)) {
  test(`${name} is refused as data`, async t => {
    const cluster = connect(t);
    await assert.rejects(cluster.enqueue(create(), 1), { name: "TypeError", message: /must be text/ });
    await assert.rejects(cluster.enqueueMany([["name", create()]], 1), error => Object(error).cause instanceof TypeError);
  });
}

test("every time option refuses what is not a number of seconds, before any request", async t => {
  t.mock.method(Http.prototype, "configure", () => assert.fail("A request has begun."));
  const cluster = connect(t);
  /** @type {[string, (options: any) => Promise<unknown>][]} */
  const calls = [
    ["retryTimeout", async options => new Cluster("a", options)],
    ["timeout", options => cluster.wait("a", options)],
    ["timeout", options => cluster.waitBatch("a", options)],
    ["wait", options => cluster.pull(1, options)],
    ["lease", options => cluster.pull(1, options)],
    ["lease", options => cluster.results(1, options).next()],
    ["lease", options => cluster.process(() => {}, options)],
    ["retryDelay", options => cluster.process(() => {}, options)],
  ];
  for (const [name, call] of calls) {
    for (const value of ["30s", NaN, "", true, {}, [], 30n, new Date()]) {
      await assert.rejects(call({ [name]: value }), { name: "RangeError", message: new RegExp(`^${name} must be`) });
    }
  }
  await assert.rejects(cluster.pull(1, { lease: Infinity }), RangeError);
});

test("a time may be the digits of a variable, or what is left of a deadline that has passed", async t => {
  const cluster = connect(t);
  for (const timeout of /** @type {any[]} */ (["30", 0, -1, Infinity, undefined])) {
    assert.equal((await cluster.wait("a", { timeout })).state, "completed");
  }
  assert.equal((await cluster.pull(1, /** @type {any} */ ({ wait: -1, lease: null }))).length, 1);
});

test("an endless wait is made of polls that a node accepts", async t => {
  const cluster = connect(t), send = t.mock.method(Http.prototype, "send");
  await cluster.pull(1, { wait: Infinity });
  assert.match(`${send.mock.calls.at(-1)?.arguments[0]}`, /wait=300000ms/);
});

test("no pattern matches . or .. as a name", async t => {
  const folder = mkdtempSync(`${tmpdir()}/jobnode-`);
  t.after(() => rmSync(folder, { recursive: true }));
  mkdirSync(`${folder}/.cache`);
  for (const name of ["photo", ".hidden", ".cache/small"]) writeFileSync(`${folder}/${name}`, "");
  for (const given of [`${folder}/.`, `${folder}/./`, `${folder}/.cache/..`]) {
    const { files } = await listFiles([given, `${folder}/.cache`], [".*"]);
    assert.deepEqual(files.map(([path]) => path.split("/").at(-1)), ["photo"]);
  }
});
