// The library under `node --permission`. Run with: node clients/javascript/tests/permissions.test.mjs

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { promisify } from "node:util";
import { caFile, startNode } from "./fakes.mjs";

const FILES = ["nodes", "ca.pem", "token"];

/**
 * Saves a login for a new node, and returns what a program prints that asks for its name, and may read only `readable`.
 * @param {import("node:test").TestContext} t @param {string} login @param {string[]} readable
 */
async function run(t, login, readable) {
  const home = mkdtempSync(`${tmpdir()}/jobnode-`), { url } = await startNode(t);
  t.after(() => rmSync(home, { recursive: true }));
  mkdirSync(`${home}/${login}`, { recursive: true });
  writeFileSync(`${home}/${login}/nodes`, url);
  writeFileSync(`${home}/${login}/token`, "secret");
  copyFileSync(caFile, `${home}/${login}/ca.pem`);
  const modules = `${import.meta.dirname}/../modules`;
  const program = `import { Cluster } from ${JSON.stringify(`${modules}/index.mjs`)};
    console.log(await new Cluster("${url}", { retryTimeout: 0 }).clientName().then(() => "trusted", error => error.name));`;
  const allowed = [modules, ...readable.map(path => `${home}/${path}`)].map(path => `--allow-fs-read=${path}`);
  const flags = ["--permission", "--allow-net", ...allowed, "--input-type=module", "--eval", program];
  return (await promisify(execFile)(process.execPath, flags, { cwd: home, env: { HOME: home } })).stdout.trim();
}

// Only a login has the node's CA.
test("a login that may not be read is absent", async t => {
  assert.equal(await run(t, ".config/jobnode/login", []), "Unreachable");
});

test("a login is used if just its necessary files may be read", async t => {
  const login = ".config/jobnode/login";
  assert.equal(await run(t, login, FILES.map(name => `${login}/${name}`)), "trusted");
});

test("credentials in the working directory are not used if their owner may not be read", async t => {
  const login = "jobnode-data/credentials";
  assert.equal(await run(t, login, FILES.map(name => `${login}/${name}`)), "Unreachable");
});
