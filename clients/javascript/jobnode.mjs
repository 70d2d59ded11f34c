// Iterated SHA-512 on a jobnode cluster, for Node.js 18 and later and for browsers. No dependencies.
//
//     import { Cluster } from "jobnode";       // after npm install; "./jobnode.mjs" for a copy of this file
//     const cluster = new Cluster("10.0.0.1:5000");
//     const job = await cluster.enqueue("some bytes", "5M", { name: "first" });
//     console.log((await cluster.wait(job)).result);
//
// If a node fails, the client repeats the call on another one, with the same idempotency key. So every job is enqueued only
// once, and no result is lost. What a program has not finished when it dies comes back (`results`).

/** The cluster refused a call. `kind` is a stable name ("iterations-invalid"); the message says what to do. */
export class Refused extends Error {
  constructor(status, kind, detail) {
    super(detail);
    this.name = "Refused";
    this.status = status;
    this.kind = kind;
  }
}

/**
 * `enqueueMany` stopped before its end, because of `cause`. `ids` has an entry for each job up to there: its id, or null if the
 * cluster has not acknowledged it.
 */
export class EnqueueError extends Error {
  /** @param {Error} cause @param {(string | null)[]} ids */
  constructor(cause, ids) {
    super(`Stopped after ${ids.filter(id => id).length} jobs: ${cause.message}`, { cause });
    this.name = "EnqueueError";
    this.ids = ids;
  }
}

/** @param {number} status @param {{ type?: string, detail?: string }} [problem] */
const refusalOf = (status, problem) =>
  new Refused(status, problem?.type?.split("/").at(-1) ?? "unknown", problem?.detail ?? `The node answered ${status}.`);

// `enqueueMany` puts jobs up to the first size into a form, and sends the form once it reaches either of the other limits.
// The idempotency keys of the jobs depend on these: after a change, a repeated call would create jobs again.
const SMALL_BYTES = 1 << 20;
const FORM_BYTES = 8 << 20;
const FORM_JOBS = 500;

/** A host, perhaps a port, and perhaps a path. */
const ADDRESS = /^(\[.+\]|[^:/]+|[\da-f:.]*::[\da-f:.]*(?=:\d{4})|[\da-f]*:[\da-f]*:[^/]*)(?::(\d+))?(\/.*)?$/i;

/** Reads a URL, or a host with or without a port. IPv6 addresses need no brackets. */
function urlOf(node, scheme) {
  let url = node;
  if (!node.includes("://")) {
    const [, host, port = 5000, path = ""] = ADDRESS.exec(node) ?? [];
    if (!host) throw new TypeError(`"${node}" is not an address: write HOST:PORT or a URL.`);
    url = `${scheme}//${host.includes(":") && !host.startsWith("[") ? `[${host}]` : host}:${port}${path}`;
  }
  return new URL(url).href.replace(/\/$/, "");
}

const sleep = ms => new Promise(done => setTimeout(done, ms));
const time = seconds => `${Math.round(1000 * seconds)}ms`;

/** @param {string} text */
const utf8 = text => new TextEncoder().encode(text);

const isNode = Boolean(globalThis.process?.versions?.node);

/** Loads a module of Node.js, which browsers lack, and bundlers should not look for. */
const load = name => import(/* webpackIgnore: true */ /* @vite-ignore */ `node:${name}`);

const newKey = async () => {
  // Node.js 18 has no global one.
  const random = globalThis.crypto ?? (await load("crypto")).webcrypto;
  return Array.from(random.getRandomValues(new Uint8Array(16)), byte => byte.toString(16)).join("-");
};

/** With this prefix, the first answer is final, so a late copy of the call takes nothing. */
const newPullKey = async () => `once:${await newKey()}`;

// Proxies may write a date instead of a number. At most a minute, because clocks differ.
const milliseconds = retryAfter => {
  const wait = isNaN(retryAfter) ? Date.parse(retryAfter) - Date.now() : 1000 * retryAfter;
  return Math.min(60000, Math.max(0, isNaN(wait) ? 1000 : wait));
};

// A thread that renews a lease while the program computes, and its own timers stand still. Each message puts that off.
const STAND_IN = `
  let timer;
  require("node:worker_threads").parentPort.on("message", ({ urls, headers, everyMs }) => {
    clearInterval(timer);
    timer = setInterval(async () => {
      for (const url of urls) {
        const call = fetch(url, { method: "POST", headers, signal: AbortSignal.timeout(everyMs) });
        if (await call.then(answer => answer.ok, () => false)) break;
      }
    }, everyMs);
  });`;

async function startStandIn() {
  try {
    const { Worker } = await load("worker_threads");
    const thread = new Worker(STAND_IN, { eval: true, execArgv: [] });
    thread.on("error", () => {}).unref();
    return thread;
  } catch {
    // In a browser, loops must pause from time to time anyway.
    return null;
  }
}

/** Makes so many calls at a time. A node accepts 1,024 connections from one address. */
class Lane {
  #free;
  #queue = [];

  constructor(size) {
    this.#free = size;
  }

  get isFull() {
    return this.#free === 0;
  }

  async run(call) {
    if (this.#free > 0) this.#free--;
    else await new Promise(begin => this.#queue.push(begin));
    try {
      return await call();
    } finally {
      const next = this.#queue.shift();
      if (next) next();
      else this.#free++;
    }
  }
}

const files = new Lane(100);
const calls = new Lane(100);
/** For calls that wait for a job or result, so that others need not wait for them. */
const waits = new Lane(300);

/** Makes one call. Each block that is read from `blocks` gets the time-out anew, so that slow uploads do not fail. */
async function send(url, timeoutMs, { blocks, ...options }) {
  const stop = new AbortController();
  const timer = setTimeout(() => stop.abort(new Error(`no answer within ${timeoutMs / 1000} s`)), timeoutMs);
  async function* read() {
    for await (const block of blocks()) {
      timer.refresh();
      yield block;
    }
  }
  // Without the last two, Node.js keeps a copy of all blocks in memory.
  const upload = blocks && { body: read(), duplex: "half", redirect: "error", window: null };
  try {
    const answer = await fetch(url, { ...options, ...upload, signal: stop.signal });
    return { answer, json: await (answer.ok ? answer.json() : answer.json().catch(() => {})) };
  } finally {
    clearTimeout(timer);
  }
}

/** Returns the path of a file: URL, or of what fs.createReadStream has opened, which is then closed. */
function pathOf(data) {
  if (data.protocol === "file:") return data;
  // Errors are for those who read the stream.
  data.on?.("error", () => {});
  const isWhole = data.path && data.bytesRead === 0 && !data.start && data.end === Infinity;
  return isWhole ? data.destroy().path : undefined;
}

/** What can be read only once is first copied to the disk. */
async function openFile(path, stream) {
  const [{ mkdtemp, open, rm }, { tmpdir }] = await Promise.all([load("fs/promises"), load("os")]);
  const file = path && await open(path);
  if (file && (await file.stat()).isFile()) return file;
  const folder = await mkdtemp(`${tmpdir()}/jobnode-`);
  const copy = await open(`${folder}/data`, "wx+");
  try {
    await rm(folder, { recursive: true });
    await copy.writeFile(file ? file.createReadStream() : stream);
    return copy;
  } catch (error) {
    await copy.close();
    throw error;
  }
}

async function* readFile(file) {
  for (let position = 0; ;) {
    const { buffer, bytesRead } = await file.read(new Uint8Array(1 << 16), 0, 1 << 16, position);
    if (bytesRead === 0) return;
    yield buffer.subarray(0, bytesRead);
    position += bytesRead;
  }
}

/**
 * Returns the bytes of a job that fits into a form, or undefined for a large one, and for a stream, whose size is unknown.
 * @param {import("./jobnode.mjs").Data} data
 * @returns {Promise<Uint8Array | undefined>}
 */
async function readSmall(data) {
  if (isNode && data?.protocol === "file:") {
    const { readFileSync, statSync } = await load("fs");
    // Asynchronous calls would take longer than the read itself.
    const stats = statSync(data);
    return stats.isFile() && stats.size <= SMALL_BYTES ? readFileSync(data) : undefined;
  }
  if (data instanceof Blob) return data.size <= SMALL_BYTES ? new Uint8Array(await data.arrayBuffer()) : undefined;
  const bytes = typeof data === "string" ? utf8(data)
    : ArrayBuffer.isView(data) ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
    : data instanceof ArrayBuffer ? new Uint8Array(data) : undefined;
  // A copy, because a generator may use its buffer again.
  return bytes?.length <= SMALL_BYTES ? bytes.slice() : undefined;
}

/** The file name of a File or a file: URL. @param {import("./jobnode.mjs").Data} data @returns {string} */
const nameOf = data => data?.protocol === "file:" ? decodeURIComponent(data.pathname.split("/").at(-1)) : data?.name ?? "";

/**
 * Returns the body of a call with jobs as multipart/form-data. FormData is slower, and loses a job without name and data.
 * @param {{ name: string, content: Uint8Array }[]} jobs
 * @param {string} boundary
 */
function formOf(jobs, boundary) {
  const parts = jobs.flatMap(({ name, content }, index) => {
    // RFC 8187.
    const encoded = Array.from(utf8(name), byte => `%${byte.toString(16).padStart(2, "0")}`).join("");
    const header = `Content-Disposition: form-data; name="data"${name ? `; filename*=UTF-8''${encoded}` : ""}`;
    return [utf8(`${index > 0 ? "\r\n" : ""}--${boundary}\r\n${header}\r\n\r\n`), content];
  }).concat(utf8(`\r\n--${boundary}--\r\n`));
  if (!isNode) {
    const body = new Blob(parts);
    return { size: body.size, body };
  }
  // Few large writes are faster than many small ones, and each renews the timeout.
  const size = 1 << 22, bytes = Buffer.concat(parts);
  const blocks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) => bytes.subarray(i * size, (i + 1) * size));
  return { size, blocks: () => blocks };
}

export class Cluster {
  /** The addresses that the program named. */
  #named;
  /** The addresses that the nodes have themselves. */
  #own = [];
  /** All of them. The first one gets the next call. */
  #nodes;
  #headers;
  #patienceMs;
  #askForOthersAt = 0;
  #hasWarned = false;
  /** Pulls that failed, and may have taken results. @type {{ batch: string, key: string }[]} */
  #unanswered = [];

  /**
   * `nodes`: one or more nodes, as "host:port" or URL; the client finds the others. Or the address of a balancer.
   * `patience`: seconds to keep retrying.
   */
  constructor(nodes = "127.0.0.1:5000", { token, patience = 60 } = {}) {
    const names = [nodes].flat().flatMap(node => node.split(/[\s,]+/)).filter(node => node);
    if (names.length === 0) throw new TypeError("The address of the node is empty: name one, such as 127.0.0.1:5000.");
    const urls = names.map(node => urlOf(node, "http:"));
    // Node.js 18 tries only one address of a name, and that of localhost may be ::1.
    this.#nodes = this.#named = [...new Set(urls.flatMap(url => [url.replace("http://localhost:", "http://127.0.0.1:"), url]))];
    this.#headers = new Headers(token ? { Authorization: `Bearer ${token.trim()}` } : {});
    this.#patienceMs = 1000 * patience;
  }

  /**
   * Sends a job and returns its id. Of a form, the file is hashed. Sending the job again with the same `key`, even after a
   * restart, creates no second one.
   *
   * A file of any size can be sent as a file: URL, an open file or a stream.
   */
  async enqueue(data, iterations, { name, batch, priority = 0, key = newKey() } = {}) {
    let type = "application/octet-stream";
    if (data instanceof FormData) {
      const form = new Response(data);
      type = form.headers.get("Content-Type");
      data = form.body;
    }
    const call = async body => {
      const query = { iterations, name: name ?? "", batch: batch ?? "", priority };
      return (await this.#call("PUT", "/enqueue", query, { key, type, ...body })).id;
    };
    const isStream = data?.[Symbol.asyncIterator] || data?.next || data?.protocol === "file:";
    if (isNode && (isStream || data?.createReadStream)) {
      const path = isStream && pathOf(data);
      return files.run(async () => {
        const file = isStream ? await openFile(path, data) : data;
        try {
          return await call({ size: 1 << 22, blocks: () => readFile(file) });
        } finally {
          if (isStream) await file.close();
        }
      });
    }
    if (data == null || Array.isArray(data) || (typeof data === "object" && /^\[object (Obj|Prom|Resp)/.test(data))) {
      throw new TypeError("The data of a job must be text, bytes, a Blob, a file, a stream or a form. For JSON, use "
        + "JSON.stringify; for a promise, await.");
    }
    const blob = data instanceof Blob ? data : await new Response(data).blob();
    const isLarge = isNode && blob.size > 1 << 22;
    return call(isLarge ? { size: 1 << 22, blocks: () => blob.stream() } : { size: blob.size, body: blob });
  }

  /**
   * Sends many jobs, and returns their ids in the same order. Small ones go together in multipart forms, whose files a node
   * hashes in SIMD lanes. That is much faster than `enqueue` in a loop, except for streams and open files.
   *
   * Each job is data as for `enqueue`, or a pair of a name and data. A File or file: URL without a name gets that of its file.
   * The first failure throws an EnqueueError. Sending the same jobs again with the same `key` creates only the missing ones.
   */
  async enqueueMany(jobs, iterations, { batch, priority = 0, key } = {}) {
    if (typeof jobs === "string" || ArrayBuffer.isView(jobs) || !(jobs?.[Symbol.iterator] ?? jobs?.[Symbol.asyncIterator])) {
      throw new TypeError("enqueueMany takes a collection of jobs, such as an array or a Map. For one, use enqueue.");
    }
    // What a request contains, and its idempotency key, depend only on the jobs up to its last one. So a second run that gets
    // further first repeats the same requests.
    const prefix = key || await newKey();
    /** @type {(string | null)[]} */
    const ids = [];
    /** @type {{ index: number, name: string, content: Uint8Array }[]} */
    let form = [];
    let formBytes = 0;
    const sendOne = async (index, name, data) => {
      ids[index] = await this.enqueue(data, iterations, { name, batch, priority, key: `${prefix}-${index}` });
    };
    // Each job is answered by its id or a problem. A last problem may stand for all remaining jobs.
    const findRefusal = answers => {
      for (const [part, { index }] of form.entries()) ids[index] = answers[part]?.id ?? ids[index];
      const problem = answers.find(answer => !answer.id);
      return problem && refusalOf(problem.status, problem);
    };
    const flush = async () => {
      const boundary = await newKey();
      try {
        await this.#call("POST", "/jobs", { iterations, batch: batch ?? "", priority }, {
          key: `${prefix}-form-${form[0].index}`, type: `multipart/form-data; boundary=${boundary}`, findRefusal,
          ...formOf(form, boundary),
        });
      } catch (error) {
        if (error.status !== 413) throw error;
        // A proxy may limit the size of a request.
        for (const { index, name, content } of form) await sendOne(index, name, content);
      }
      [form, formBytes] = [[], 0];
    };
    try {
      for await (const job of jobs) {
        const index = ids.push(null) - 1;
        const [name, data] = Array.isArray(job) ? job : [nameOf(job), job];
        const content = await readSmall(data);
        if (!content) {
          await sendOne(index, name, data);
          continue;
        }
        form.push({ index, name, content });
        formBytes += content.length;
        if (formBytes >= FORM_BYTES || form.length === FORM_JOBS) await flush();
      }
      if (form.length > 0) await flush();
    } catch (error) {
      throw new EnqueueError(error, ids);
    }
    return ids;
  }

  /**
   * Takes the results that are ready, the oldest first. If there are none, waits up to `wait` seconds for one.
   *
   * With a `lease`, results that are not acknowledged within so many seconds come back to the queue. To renew it, pull again
   * with the same `key`: that returns what this pull still holds.
   *
   * A pull without a lease that fails may have taken results. The next pull of the same batch returns them. So does a pull with
   * the `key` that the error has as a property, in any program.
   */
  async pull(top = 100, { batch = "", lease, wait = 0, key } = {}) {
    if (key || lease != null) return this.#pull(top, batch, lease, wait, key || await newPullKey());
    for (;;) {
      const index = this.#unanswered.findIndex(pull => pull.batch === batch);
      const isRetry = index >= 0;
      const pull = isRetry ? this.#unanswered.splice(index, 1)[0] : { batch, key: await newPullKey() };
      try {
        const found = await this.#pull(top, batch, null, isRetry ? 0 : wait, pull.key);
        if (found.length > 0 || !isRetry) return found;
      } catch (error) {
        this.#unanswered.push(pull);
        throw Object.assign(error, { key: pull.key });
      }
    }
  }

  #pull(top, batch, lease, wait, key) {
    const query = { top, batch, ...lease != null && { lease: time(lease) }, ...wait > 0 && { wait: time(wait) } };
    return this.#call("POST", "/pullCompleted", query, { key, wait });
  }

  /**
   * Acknowledges results that were pulled with a lease, so that they do not come back. Returns the ids without those that were
   * acknowledged before, or are unknown.
   */
  async ack(ids) {
    const left = [ids].flat();
    const done = [];
    while (left.length > 0) {
      const body = JSON.stringify(left.splice(0, 4096));
      done.push(...await this.#call("POST", "/ack", {}, { key: newKey(), body, type: "application/json" }));
    }
    return done;
  }

  /**
   * Waits for `count` results, and yields them as they come: `for await (const result of cluster.results(10)) …`
   *
   * A result is acknowledged once the loop asks for the next one, and the last one when the loop ends. If the program dies before
   * that, the result comes back to the queue after `lease` seconds; if the loop ends early, after one. So before a `break`,
   * `ack` the result.
   */
  async * results(count, { batch = "", lease = 60 } = {}) {
    const held = new Held(this, batch, lease, () => ({ nodes: this.#nodes, headers: [...this.#headers] }));
    try {
      for (; count > 0; count--) {
        const result = await held.next(count);
        let isFinished = count === 1;
        try {
          yield result;
          isFinished = true;
        } finally {
          if (isFinished) await held.finish(result);
        }
      }
    } finally {
      await held.close();
    }
  }

  /** Reads the state of a job, without taking its result. */
  read(job) {
    return this.#call("GET", `/jobs/${encodeURIComponent(job)}`, {});
  }

  /** Waits until the job is finished. If that takes longer than `timeout` seconds, throws a TimeoutError. */
  async wait(job, { timeout = Infinity } = {}) {
    for (const end = performance.now() + 1000 * timeout; ;) {
      const left = Math.max(0, end - performance.now());
      const wait = time(Math.min(waits.isFull ? 1 : 20, left / 1000));
      const found = await this.#call("GET", `/jobs/${encodeURIComponent(job)}`, { wait }, { limit: end + 1000 });
      if (found.state !== "pending" && found.state !== "running") return found;
      if (left === 0) throw new DOMException(`The job is still ${found.state} after ${timeout} s.`, "TimeoutError");
    }
  }

  /** Cancels an unfinished job. */
  async cancel(job) {
    await this.#call("DELETE", `/jobs/${encodeURIComponent(job)}`, {});
  }

  /** Returns the answer of GET /status. Its `verdict` describes the health of the cluster in words. */
  status() {
    return this.#status();
  }

  async #status(limit) {
    const found = await this.#call("GET", "/status", {}, { limit });
    const scheme = new URL(this.#nodes[0]).protocol;
    this.#own = found.nodes.filter(node => node.apiAddress).map(node => urlOf(node.apiAddress, scheme));
    this.#nodes = [...new Set([...this.#nodes, ...this.#own])];
    return found;
  }

  /**
   * Repeats a call until the patience ends, or at the time `limit`. `findRefusal` gets the JSON of a successful answer. If it
   * returns a Refused, that counts as the answer.
   */
  async #call(method, path, query, { key, type, size = 0, wait = 0, limit = Infinity, findRefusal, ...body } = {}) {
    if (performance.now() >= this.#askForOthersAt) {
      // Ask again regularly: nodes come and go, and a cluster that has just started may not know all of its nodes yet.
      this.#askForOthersAt = performance.now() + (this.#nodes.length > 1 ? 60000 : 1000);
      await this.#status(limit);
    }
    const headers = new Headers(this.#headers);
    headers.set("Accept", "application/json");
    if (type) headers.set("Content-Type", type);
    // fetch takes only Latin-1, but nodes read UTF-8.
    if (key) headers.set("Idempotency-Key", String.fromCharCode(...utf8(await key)));
    for (let end, node; ;) {
      const { answer, json, error } = await (query.wait ? waits : calls).run(() => {
        const now = performance.now();
        end ??= Math.min(limit, now + 1000 * wait + this.#patienceMs);
        [node] = this.#nodes;
        // An upload gets more time: a second for each 16 kB.
        const timeoutMs = Math.min(30000 + 1000 * wait + Math.ceil(size / 16), Math.ceil(Math.max(100, limit - now)));
        return send(`${node}${path}?${new URLSearchParams(query)}`, timeoutMs, { method, headers, ...body });
      }).catch(error => ({ error }));
      const failure = error ?? (answer.ok ? findRefusal?.(json) : refusalOf(answer.status, json));
      if (!failure) return json;
      // 501: the cluster has a node of an earlier version.
      if (answer && failure.status !== 429 && (failure.status < 500 || failure.status === 501)) throw failure;
      if (performance.now() > end) {
        throw end === limit ? new DOMException(`No answer in time: ${failure.message}`, "TimeoutError") : failure;
      }
      if (error && this.#own.length === 0 && !this.#hasWarned) {
        this.#hasWarned = true;
        console.warn(`jobnode: no answer from ${node} (${error.cause?.message ?? error.message}). Still trying.`);
      }
      this.#turn(node, Boolean(answer));
      const pauseMs = answer ? milliseconds(answer.headers.get("Retry-After") ?? "1") : 200;
      await sleep(Math.min(pauseMs * (0.5 + Math.random() / 2), Math.max(0, limit - performance.now())));
    }
  }

  /**
   * Chooses another node after a failed call, unless another call has done so. A named address that no node has may be a
   * balancer's. Then the nodes' own addresses may lead nowhere, so they get a call only after one that the balancer did not
   * answer.
   */
  #turn(failed, answered) {
    const [first, ...others] = this.#nodes;
    if (first !== failed) return;
    this.#nodes = [...others, failed];
    const balancers = this.#nodes.filter(node => this.#named.includes(node) && !this.#own.includes(node));
    if (answered || !balancers.includes(failed)) this.#nodes = [...new Set([...balancers, ...this.#nodes])];
  }
}

/**
 * The results that a loop has pulled. While it works on one, a timer renews the lease of all that are left. Clusters with nodes
 * of earlier versions have no leases. There, a pull takes results for good.
 */
class Held {
  #cluster;
  #batch;
  #lease;
  #timer;
  #standIn;
  #place;
  #noLeasesUntil = 0;
  #finished = [];
  #acknowledgedAt = performance.now();
  #pulledAt = performance.now();
  /** The key of the last pull, while it holds any results. */
  #key;
  #top = 1;
  #ready = [];
  #begun = new Set();

  /** `place` returns where calls go, for the stand-in. */
  constructor(cluster, batch, lease, place) {
    this.#cluster = cluster;
    this.#batch = batch;
    this.#lease = lease;
    this.#place = place;
    this.#timer = setInterval(() => this.#renew(), 1000 * lease / 3);
    // Node.js may end although a loop was abandoned. Browsers have only a number here.
    this.#timer.unref?.();
  }

  /** Returns the next of `count` results that the loop still wants. */
  async next(count) {
    while (this.#ready.length === 0) {
      await this.#acknowledge();
      await this.#pull(count);
    }
    const result = this.#ready.shift();
    this.#begun.add(result.id);
    return result;
  }

  async finish(result) {
    if (this.#ready.length === 0) this.#hold(undefined);
    if (result.deliveries) this.#finished.push(result.id);
    if (performance.now() > this.#acknowledgedAt + 1000) await this.#acknowledge();
  }

  /** Acknowledges what is finished, and gives back the rest. */
  async close() {
    clearInterval(this.#timer);
    this.#standIn?.terminate();
    await this.#acknowledge();
    if (this.#key) await this.#cluster.pull(this.#top, { batch: this.#batch, lease: 1, key: this.#key });
  }

  #hold(key) {
    this.#key = key;
    const { nodes, headers } = this.#place();
    const query = new URLSearchParams({ top: this.#top, batch: this.#batch, lease: time(this.#lease) });
    this.#standIn?.postMessage({
      urls: key ? nodes.map(node => `${node}/pullCompleted?${query}`) : [],
      headers: [...headers, ["Idempotency-Key", key]],
      everyMs: 500 * this.#lease,
    });
  }

  async #acknowledge() {
    const ids = this.#finished;
    this.#finished = [];
    try {
      if (ids.length > 0) await this.#cluster.ack(ids);
    } catch (error) {
      this.#doWithoutLeases(error);
      console.warn(`jobnode: ${ids.length} finished results may be delivered again. ${error.message}`);
    }
    this.#acknowledgedAt = performance.now();
  }

  async #pull(count) {
    const key = await newPullKey();
    let found = [];
    if (performance.now() < this.#noLeasesUntil) {
      found = await this.#cluster.pull(Math.min(count, 1000), { batch: this.#batch });
    } else {
      // As many as the loop finishes in a second, so that several programs share slow work.
      const speed = 1000 * this.#begun.size / Math.max(1, performance.now() - this.#pulledAt);
      this.#top = Math.min(count, 1000, Math.max(1, Math.floor(speed)));
      try {
        found = await this.#cluster.pull(this.#top, { batch: this.#batch, lease: this.#lease, wait: 20, key });
      } catch (error) {
        this.#doWithoutLeases(error);
      }
    }
    this.#begun = new Set();
    this.#ready = found;
    if (found[0]?.deliveries && this.#standIn === undefined) this.#standIn = await startStandIn();
    this.#hold(found[0]?.deliveries ? key : undefined);
    this.#pulledAt = performance.now();
    if (found.length === 0) await sleep(200);
  }

  /** For a minute, if a node has an earlier version. It may be updated soon. */
  #doWithoutLeases(error) {
    if (!["node-outdated", "parameter-invalid", "path-unknown"].includes(error.kind)) throw error;
    this.#noLeasesUntil = performance.now() + 60000;
  }

  async #renew() {
    const key = this.#key;
    if (!key) return;
    try {
      const held = await this.#cluster.pull(this.#top, { batch: this.#batch, lease: this.#lease, key });
      if (key === this.#key) this.#hold(key);
      // If the lease had ended, others may have them now.
      if (key === this.#key) this.#ready = held.filter(result => !this.#begun.has(result.id));
    } catch (error) {
      console.warn(`jobnode: the lease of the results could not be renewed: ${error.message}`);
    }
  }
}
