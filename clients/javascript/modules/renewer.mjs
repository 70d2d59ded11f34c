// The worker thread that keeps leases alive while the event loop is blocked.

import { load } from "./environment.mjs";
import { PROBE_MS } from "./probes.mjs";
import { CONNECT_MS } from "./sockets.mjs";

// The states of a leased result that a consumer shares with its worker thread. A positive one is the delay of a failure, in ms.
export const WAITING = 0;
export const UNSTARTED = -1;
export const NOTHING_TO_RETURN = -2;

// A worker thread that renews leases while the program blocks the event loop. Each message resets the timer of the lease that it
// names. It checks a discovered address as `Nodes` does, before it sends the token or a request there, and it trusts
// the same certificates. For a message with `states`, it hands back the results that wait or have failed. For one with a `claim`,
// it repeats a pull whose response the main thread cannot read, and hands back its results.
//
// A lease may end `everyMs` after its renewal has begun. So a silent address is left at the connect timeout, or sooner if the
// others would not get their turn. Its request stays open, since the node may merely be slow.
export const RENEWER_SOURCE = `
  const read = (url, options, body) => new Promise((resolve, reject) => require("node:" + url.split(":")[0])
    .request(url, options, resolve).on("error", reject).end(body))
    .then(async response => ({
      isOk: response.statusCode < 300, headers: response.headers, text: await require("node:stream/consumers").text(response),
    }));
  const namesCluster = async (address, { id, oldNodes }) => {
    const options = { agent: false, autoSelectFamily: true, signal: AbortSignal.timeout(${PROBE_MS}) };
    const { headers } = await read(address + "/livez", options), named = headers["jobnode-cluster"];
    return named && id ? named === id : oldNodes.includes(address) && "jobnode-node" in headers;
  };
  const timers = new Map();
  require("node:worker_threads").parentPort.on("message", message => {
    const { name, method, path, addresses, given, ids, headers, ca, named, checksName, everyMs, jobs, states, claim } = message;
    const sendTo = async (address, target, body) => {
      const checkServerIdentity = (host, certificate) => {
        if (certificate.subject?.OU === "compute-only" && !named.includes(new URL(address).origin)) return new Error("untrusted");
        return checksName ? require("node:tls").checkServerIdentity(host, certificate) : undefined;
      };
      const options = { headers: Object.fromEntries(headers), ca, checkServerIdentity, agent: false, autoSelectFamily: true };
      if (!given.includes(address)) {
        const exposesToken = address.startsWith("http:") && "Authorization" in options.headers;
        if (exposesToken && !await namesCluster(address, message.cluster)) return false;
        const probe = await read(address + "/status", { ...options, signal: AbortSignal.timeout(${PROBE_MS}) });
        const { node, nodes } = JSON.parse(probe.text);
        if (![node, ...nodes].some(({ id }) => ids.has(id))) return false;
      }
      return read(address + target, { ...options, method, signal: AbortSignal.timeout(everyMs) }, body);
    };
    const send = async (target = path, body) => {
      const attempts = [], turnMs = Math.min(${CONNECT_MS}, everyMs / addresses.length);
      let succeed;
      const success = new Promise(resolve => { succeed = resolve; });
      for (const address of addresses) {
        const attempt = sendTo(address, target, body).then(response => { if (response.isOk) succeed(response); }, () => {});
        attempts.push(attempt);
        const response = await Promise.race([success, attempt, new Promise(resolve => setTimeout(resolve, turnMs))]);
        if (response) return response;
      }
      return Promise.race([success, Promise.all(attempts).then(() => undefined)]);
    };
    const abandon = async () => {
      if (Atomics.compareExchange(claim, 0, ${WAITING}, ${UNSTARTED}) === ${NOTHING_TO_RETURN}) return;
      const found = JSON.parse((await send())?.text ?? "[]");
      if (found.length > 0) await send("/nack?unstarted=true", JSON.stringify(found.map(({ id }) => id)));
    };
    const handBack = async () => {
      jobs.forEach((_, index) => Atomics.compareExchange(states, index, ${WAITING}, ${UNSTARTED}));
      const seen = [...states];
      for (const state of new Set(seen.filter(state => state !== ${NOTHING_TO_RETURN}))) {
        const body = JSON.stringify(jobs.filter((_, index) => seen[index] === state));
        if (!await send(path + (state > 0 ? "?delay=" + state + "ms" : "?unstarted=true"), body)) return;
        seen.forEach((each, index) => each === state && Atomics.store(states, index, ${NOTHING_TO_RETURN}));
      }
    };
    clearInterval(timers.get(name));
    timers.delete(name);
    if (!path) return;
    const keep = states ? handBack : send;
    timers.set(name, setInterval(claim ? abandon : keep, everyMs));
  });`;

export async function startRenewer() {
  try {
    const { Worker } = await load("worker_threads");
    const thread = new Worker(RENEWER_SOURCE, { eval: true, execArgv: [] });
    thread.on("error", () => {}).unref();
    return thread;
  } catch {
    // Not available in browsers, where code must yield to the event loop regularly anyway.
    return null;
  }
}
