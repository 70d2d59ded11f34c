// Iterated SHA-512 and SHA-256 on a jobnode cluster, for Node.js 18 and later and for browsers. No dependencies.
//
//     import { Cluster } from "jobnode";       // after npm install; "./jobnode.mjs" for a copy of this file
//     const cluster = new Cluster("10.0.0.1:5000");
//     const job = await cluster.enqueue("some bytes", "5M", { name: "first" });
//     console.log((await cluster.wait(job)).result);
//
// If a node fails, the client retries on another one with the same idempotency key, so every job is enqueued exactly once and
// no result is lost. `results` uses leases: whatever a crashed consumer left unacknowledged is redelivered.

/** The cluster rejected a request. `kind` is the stable problem type ("iterations-invalid"); the message says what to do. */
export class Refused extends Error {
  constructor(status, kind, detail) {
    super(detail);
    this.name = "Refused";
    this.status = status;
    this.kind = kind;
  }
}

/**
 * `enqueueMany` failed partway; `cause` is the underlying error. `ids` has one entry per job read so far: its ID, or null if
 * the cluster has not acknowledged it.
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
const toRefused = (status, problem) =>
  new Refused(status, problem?.type?.split("/").at(-1) ?? "unknown", problem?.detail ?? `The node returned HTTP ${status}.`);

// `enqueueMany` packs jobs of up to SMALL_BYTES into a multipart form, and sends it on reaching FORM_BYTES or FORM_JOBS.
// The jobs' idempotency keys depend on these limits: changing them makes a repeated call create duplicates.
const SMALL_BYTES = 1 << 20;
const FORM_BYTES = 8 << 20;
const FORM_JOBS = 500;

/** A request selects at most this many jobs by ID. */
const MAX_IDS = 100;

/** The default function is left out, because nodes before 0.13 reject the parameter. @param {string | null} [hash] */
const hashQuery = hash => (hash ?? "sha512") === "sha512" ? {} : { hash };

const OWNER_FILTERS = ["client", "allClients"];
const JOB_FILTERS = [...OWNER_FILTERS, "batch", "search", "state"];
const SELECTION = [...JOB_FILTERS, "ids", "dryRun", "dryRunId"];

/** @param {string} name @param {unknown} value @returns {string} */
function required(name, value) {
  if (!`${value ?? ""}`.trim()) throw new TypeError(`${name} is empty. An empty value never means all jobs.`);
  return `${value}`;
}

/** @param {string} method @param {unknown} options @param {string[]} known @returns {string | undefined} */
function findOptionError(method, options, known) {
  const names = known.join(", ");
  if (typeof options !== "object" || !options || Array.isArray(options)) return `${method} takes its options as { ${names} }.`;
  const unknown = Object.keys(options).find(name => !known.includes(name));
  return unknown && `${method} has no option "${unknown}". Its options are: ${names}.`;
}

/** @type {Set<string>} */
const reportedOptionErrors = new Set();

/**
 * Warns once of an unknown option. The methods that predate 0.12 do not throw, because working programs may pass one.
 * @template T @param {string} method @param {T} options @param {string[]} known @returns {T}
 */
function checked(method, options, known) {
  const error = findOptionError(method, options, known);
  if (error && !reportedOptionErrors.has(error)) {
    reportedOptionErrors.add(error);
    console.warn(`jobnode: ${error}`);
  }
  return options;
}

/**
 * Validates options, and returns the query parameters for their filters, except allClients. A filter that is present must have
 * a value: `{ client: process.env.UNSET }` must not select everybody.
 * @param {string} method @param {import("./jobnode.mjs").Selection} options @param {string[]} known
 * @returns {Record<string, string>}
 */
function queryOf(method, options, known) {
  const error = findOptionError(method, options, known);
  if (error) throw new TypeError(error);
  const filters = ["client", "batch", "search", "state", "dryRunId"].filter(name => name in options);
  const query = Object.fromEntries(filters.map(name => [name, required(name, options[name])]));
  if ("ids" in options) {
    const ids = typeof options.ids === "string" ? [options.ids] : Array.from(options.ids ?? []);
    query.id = required("ids", [...new Set(ids.map(id => required("An ID", id)))].join());
  }
  return options.dryRun ? { ...query, dryRun: "true" } : query;
}

/**
 * The query parameters that say which results a pull takes.
 * @param {{ batch?: string, client?: string }} options @returns {{ batch: string, client?: string }}
 */
function sourceOf(options) {
  const { batch = "", client } = options;
  return Object.hasOwn(options, "client") ? { batch, client: required("client", client) } : { batch };
}

/** Nodes before 0.12 report no state, owners or total. @returns {import("./jobnode.mjs").Batch} */
function toBatch(found) {
  const { pending, completed, pulled, cancelled, paused = 0, expired = 0, client } = found;
  const total = pending + completed + pulled + cancelled + expired;
  const state = pending > 0 ? (paused === pending ? "paused" : "running") : cancelled === total ? "cancelled" : "done";
  return { ...found, paused, expired, total, state: found.state ?? state, owners: found.owners ?? (client ? [client] : []) };
}

/** @param {string} subject */
const warnOfPause = subject => console.warn(`jobnode: ${subject} is paused. Waiting until it is resumed.`);

/** host[:port][/path] */
const ADDRESS = /^(\[.+\]|[^:/]+|[\da-f:.]*::[\da-f:.]*(?=:\d{4})|[\da-f]*:[\da-f]*:[^/]*)(?::(\d+))?(\/.*)?$/i;

/** Parses a URL, or a host with an optional port. Brackets around IPv6 addresses are optional. */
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

/** Imports a Node.js built-in lazily, and hides the import from bundlers: browsers have no such modules. */
const load = name => import(/* webpackIgnore: true */ /* @vite-ignore */ `node:${name}`);

const newKey = async () => {
  // Node.js 18 has no global `crypto`.
  const random = globalThis.crypto ?? (await load("crypto")).webcrypto;
  return Array.from(random.getRandomValues(new Uint8Array(16)), byte => byte.toString(16)).join("-");
};

/** The "once:" prefix makes the first response final, even if empty, so a delayed duplicate cannot remove results. */
const newPullKey = async () => `once:${await newKey()}`;

// Proxies may send Retry-After as an HTTP date. The delay is capped at a minute in case of clock skew.
const retryDelayMs = retryAfter => {
  const wait = isNaN(retryAfter) ? Date.parse(retryAfter) - Date.now() : 1000 * retryAfter;
  return Math.min(60000, Math.max(0, isNaN(wait) ? 1000 : wait));
};

// A worker thread that renews the lease while the consumer blocks the event loop. Each message resets its timer.
const RENEWER_SOURCE = `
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

async function startRenewer() {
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

/** Limits concurrent requests: a node accepts at most 1,024 connections per client address. */
class Semaphore {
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

const fileSlots = new Semaphore(100);
const requestSlots = new Semaphore(100);
/** Long polls have their own limit, so that they cannot starve other requests. */
const longPollSlots = new Semaphore(300);

/** Sends one request. Each chunk read from `blocks` resets the timeout, so that slow uploads do not fail. */
async function send(url, timeoutMs, { blocks, isText, ...options }) {
  const stop = new AbortController();
  const timer = setTimeout(() => stop.abort(new Error(`no response within ${timeoutMs / 1000} s`)), timeoutMs);
  async function* read() {
    for await (const block of blocks()) {
      timer.refresh();
      yield block;
    }
  }
  // Without `redirect` and `window`, Node.js buffers the whole body in memory.
  const upload = blocks && { body: read(), duplex: "half", redirect: "error", window: null };
  try {
    const response = await fetch(url, { ...options, ...upload, signal: stop.signal });
    const content = !response.ok ? response.json().catch(() => {}) : isText ? response.text() : response.json();
    return { response, json: await content };
  } finally {
    clearTimeout(timer);
  }
}

/** Returns the path behind a file: URL or an unread fs.ReadStream. In the latter case, closes the stream. */
function pathOf(data) {
  if (data.protocol === "file:") return data;
  // Suppress the unhandled 'error' event; the error surfaces when the data is read.
  data.on?.("error", () => {});
  const isWhole = data.path && data.bytesRead === 0 && !data.start && data.end === Infinity;
  return isWhole ? data.destroy().path : undefined;
}

/** Opens the data for repeated reads. Pipes and streams are first spooled to a temporary file. */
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
 * Returns a job's bytes if it fits into a form; undefined if it is too large, or a stream of unknown size.
 * @param {import("./jobnode.mjs").Data} data
 * @returns {Promise<Uint8Array | undefined>}
 */
async function readSmall(data) {
  if (isNode && data?.protocol === "file:") {
    const { readFileSync, statSync } = await load("fs");
    // For small files, the overhead of async I/O exceeds the read itself.
    const stats = statSync(data);
    return stats.isFile() && stats.size <= SMALL_BYTES ? readFileSync(data) : undefined;
  }
  if (data instanceof Blob) return data.size <= SMALL_BYTES ? new Uint8Array(await data.arrayBuffer()) : undefined;
  const bytes = typeof data === "string" ? utf8(data)
    : ArrayBuffer.isView(data) ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
    : data instanceof ArrayBuffer ? new Uint8Array(data) : undefined;
  // Copy, because a generator may reuse its buffer.
  return bytes?.length <= SMALL_BYTES ? bytes.slice() : undefined;
}

/** The file name of a File or a file: URL. @param {import("./jobnode.mjs").Data} data @returns {string} */
const nameOf = data => data?.protocol === "file:" ? decodeURIComponent(data.pathname.split("/").at(-1)) : data?.name ?? "";

/**
 * Encodes jobs as multipart/form-data. FormData is slower, and drops a job that has neither name nor data.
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
  // Large chunks are faster than many small writes. Each chunk resets the timeout.
  const size = 1 << 22, bytes = Buffer.concat(parts);
  const blocks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) => bytes.subarray(i * size, (i + 1) * size));
  return { size, blocks: () => blocks };
}

export class Cluster {
  /** The addresses passed to the constructor. */
  #seeds;
  /** The addresses that the nodes advertise. */
  #advertised = [];
  /** All known addresses. The next request goes to the first. */
  #nodes;
  #headers;
  #retryTimeoutMs;
  #discoverAt = 0;
  #hasWarned = false;
  /** Failed pulls that may have removed results. @type {{ batch: string, client?: string, key: string }[]} */
  #unresolvedPulls = [];

  /**
   * `nodes`: one or more nodes, as "host:port" or URL, from which the client discovers the others; or a load balancer.
   * `patience`: the retry timeout, in seconds.
   */
  constructor(nodes = "127.0.0.1:5000", options = {}) {
    const { token, patience = 60 } = checked("Cluster", options, ["token", "patience"]);
    const names = [nodes].flat().flatMap(node => node.split(/[\s,]+/)).filter(node => node);
    if (names.length === 0) throw new TypeError("The node address is empty: specify one, such as 127.0.0.1:5000.");
    const urls = names.map(node => urlOf(node, "http:"));
    // Node.js 18 tries only the first address of a host name, which for localhost may be ::1.
    this.#nodes = this.#seeds = [...new Set(urls.flatMap(url => [url.replace("http://localhost:", "http://127.0.0.1:"), url]))];
    this.#headers = new Headers(token ? { Authorization: `Bearer ${token.trim()}` } : {});
    this.#retryTimeoutMs = 1000 * patience;
  }

  /**
   * Enqueues a job and returns its ID. For FormData, the file in the form is hashed. Repeating the call with the same `key`,
   * even after a restart, creates no duplicate.
   *
   * A file of any size can be sent as a file: URL, an open file or a stream. With `proof`, the cluster keeps the job's
   * checkpoints, which the `proof` method returns. `hash` is sha512 (the default) or sha256.
   */
  async enqueue(data, iterations, options = {}) {
    const { name, batch, priority = 0, key = newKey(), proof, hash } =
      checked("enqueue", options, ["name", "batch", "priority", "key", "proof", "hash"]);
    let type = "application/octet-stream";
    if (data instanceof FormData) {
      const form = new Response(data);
      type = form.headers.get("Content-Type");
      data = form.body;
    }
    const call = async body => {
      const query = { iterations, name: name ?? "", batch: batch ?? "", priority, ...proof && { proof }, ...hashQuery(hash) };
      return (await this.#call("PUT", "/enqueue", query, { key, type, ...body })).id;
    };
    const isStream = data?.[Symbol.asyncIterator] || data?.next || data?.protocol === "file:";
    if (isNode && (isStream || data?.createReadStream)) {
      const path = isStream && pathOf(data);
      return fileSlots.run(async () => {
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
   * Enqueues many jobs and returns their IDs in input order. Small jobs are packed into multipart forms, which a node hashes in
   * SIMD lanes. This is much faster than calling `enqueue` in a loop, except for streams and open files.
   *
   * Each job is data as for `enqueue`, or a [name, data] pair. For a File or file: URL, the name defaults to the file name.
   * The first failure throws an EnqueueError. Repeating the call with the same jobs and `key` creates only the missing ones.
   */
  async enqueueMany(jobs, iterations, options = {}) {
    const { batch, priority = 0, key, proof, hash } =
      checked("enqueueMany", options, ["batch", "priority", "key", "proof", "hash"]);
    if (typeof jobs === "string" || ArrayBuffer.isView(jobs) || !(jobs?.[Symbol.iterator] ?? jobs?.[Symbol.asyncIterator])) {
      throw new TypeError("enqueueMany takes a collection of jobs, such as an array or a Map. For one, use enqueue.");
    }
    // A request's content and idempotency key depend only on the jobs up to its last one, so a rerun replays identical requests
    // before it gets any further.
    const prefix = key || await newKey();
    /** @type {(string | null)[]} */
    const ids = [];
    /** @type {{ index: number, name: string, content: Uint8Array }[]} */
    let form = [];
    let formBytes = 0;
    const sendOne = async (index, name, data) => {
      ids[index] = await this.enqueue(data, iterations, { name, batch, priority, proof, hash, key: `${prefix}-${index}` });
    };
    // The response has an ID or a problem for each job. A final problem may apply to all remaining jobs.
    const findRejection = entries => {
      for (const [part, { index }] of form.entries()) ids[index] = entries[part]?.id ?? ids[index];
      const problem = entries.find(entry => !entry.id);
      return problem && toRefused(problem.status, problem);
    };
    const flush = async () => {
      const boundary = await newKey();
      try {
        const query = { iterations, batch: batch ?? "", priority, ...proof && { proof }, ...hashQuery(hash) };
        await this.#call("POST", "/jobs", query, {
          key: `${prefix}-form-${form[0].index}`, type: `multipart/form-data; boundary=${boundary}`, findRejection,
          ...formOf(form, boundary),
        });
      } catch (error) {
        if (error.status !== 413) throw error;
        // A proxy may limit the request size. Fall back to one request per job.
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
   * Pulls completed results, oldest first. If there are none, long-polls for up to `wait` seconds. Takes the results of any
   * client, unless `client` names one.
   *
   * With a `lease`, results that are not acknowledged within that many seconds are redelivered. To renew the lease, pull again
   * with the same `key`, which returns the results still held.
   *
   * A failed pull without a lease may already have removed results. The next pull of the same batch returns them, as does a
   * pull from any process with the error's `key` property.
   */
  async pull(top = 100, options = {}) {
    const { lease, wait = 0, key } = checked("pull", options, ["batch", "client", "lease", "wait", "key"]);
    const source = sourceOf(options);
    if (key || lease != null) return this.#pull(top, source, lease, wait, key || await newPullKey());
    for (;;) {
      const index = this.#unresolvedPulls.findIndex(pull => pull.batch === source.batch && pull.client === source.client);
      const isRetry = index >= 0;
      const pull = isRetry ? this.#unresolvedPulls.splice(index, 1)[0] : { ...source, key: await newPullKey() };
      try {
        const found = await this.#pull(top, source, null, isRetry ? 0 : wait, pull.key);
        if (found.length > 0 || !isRetry) return found;
      } catch (error) {
        this.#unresolvedPulls.push(pull);
        throw Object.assign(error, { key: pull.key });
      }
    }
  }

  #pull(top, source, lease, wait, key) {
    const query = { top, ...source, ...lease != null && { lease: time(lease) }, ...wait > 0 && { wait: time(wait) } };
    return this.#call("POST", "/pullCompleted", query, { key, wait });
  }

  /**
   * Acknowledges leased results, so that they are not redelivered. Returns the IDs, omitting those that are unknown or were
   * already acknowledged.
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
   * Waits for `count` results, and yields them as they complete: `for await (const result of cluster.results(10)) …`
   *
   * A result is acknowledged when the loop asks for the next one, and the last one when the loop ends. If the process dies
   * before that, the result is redelivered after `lease` seconds; if the loop exits early, after one second. So `ack` the
   * result before a `break`. Warns if the `batch` is paused.
   */
  async * results(count, options = {}) {
    const { lease = 60 } = checked("results", options, ["batch", "client", "lease"]);
    const source = sourceOf(options);
    const held = new LeasedResults(this, source, lease, () => ({ nodes: this.#nodes, headers: [...this.#headers] }));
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

  /** Returns a job's state without pulling its result. */
  read(job) {
    return this.#call("GET", `/jobs/${encodeURIComponent(job)}`, {});
  }

  /** Waits until the job is finished, and warns if it is paused. After `timeout` seconds, throws a TimeoutError. */
  async wait(job, options = {}) {
    const { timeout = Infinity } = checked("wait", options, ["timeout"]);
    const end = performance.now() + 1000 * timeout;
    // The first poll is short, so that a pause is reported early.
    for (let poll = 2, wasPaused = false; ; poll = 20) {
      const left = Math.max(0, end - performance.now());
      const wait = time(Math.min(longPollSlots.isFull ? 1 : poll, left / 1000));
      const found = await this.#call("GET", `/jobs/${encodeURIComponent(job)}`, { wait }, { limit: end + 1000 });
      if (found.state !== "pending" && found.state !== "running") return found;
      if (found.paused && !wasPaused) warnOfPause(`job ${job}`);
      wasPaused = found.paused;
      if (left === 0) throw new DOMException(`The job is still ${found.state} after ${timeout} s.`, "TimeoutError");
    }
  }

  /**
   * Returns the proof of a completed job that was enqueued with `proof: true`, as `jobnode verify --proof-file` reads it.
   * @param {string} job @returns {Promise<string>}
   */
  proof(job) {
    return this.#call("GET", `/jobs/${encodeURIComponent(job)}/proof`, {}, { isText: true });
  }

  /**
   * Lists the caller's jobs, or those of `client` or `allClients`. The other filters are those of `cancelJobs`.
   * @param {import("./jobnode.mjs").JobFilter} filters
   */
  async * jobs(filters = {}) {
    const query = { ...queryOf("jobs", filters, JOB_FILTERS), limit: 1000 };
    do {
      const page = await this.#call("GET", "/jobs", query, { ownJobs: !filters.allClients });
      yield* page.jobs;
      query.cursor = page.nextCursor;
    } while (query.cursor);
  }

  /**
   * Lists the caller's batches, or those of `client` or `allClients`.
   * @param {import("./jobnode.mjs").OwnerFilter} owner
   */
  async batches(owner = {}) {
    const query = queryOf("batches", owner, OWNER_FILTERS);
    return (await this.#call("GET", "/batches", query, { ownJobs: !owner.allClients })).map(toBatch);
  }

  /**
   * Returns the caller's part of a batch, or that of `client` or `allClients`. An unknown batch throws Refused.
   * @param {string} name @param {import("./jobnode.mjs").OwnerFilter} owner
   */
  async batch(name, owner = {}) {
    return this.#batch(name, queryOf("batch", owner, OWNER_FILTERS), { ownJobs: !owner.allClients });
  }

  /**
   * Waits until `batch(name)` has no unfinished jobs, and returns it. Check `cancelled`: those jobs have no result.
   *
   * Warns if the batch is paused, and throws a TimeoutError after `timeout` seconds. `onProgress` is called with the batch at
   * least every two seconds; an error from it ends the wait.
   * @param {string} name @param {import("./jobnode.mjs").WaitBatchOptions} options
   */
  async waitBatch(name, options = {}) {
    const query = queryOf("waitBatch", options, [...OWNER_FILTERS, "timeout", "onProgress"]);
    const { timeout = Infinity, onProgress, allClients } = options;
    const end = performance.now() + 1000 * timeout;
    for (let delayMs = 50, wasPaused = false; ; delayMs = Math.min(2000, 1.5 * delayMs)) {
      const found = await this.#batch(name, query, { ownJobs: !allClients, limit: end + 1000 });
      await onProgress?.(found);
      if (found.pending === 0) return found;
      if (found.state === "paused" && !wasPaused) warnOfPause(`batch ${name}`);
      wasPaused = found.state === "paused";
      const left = end - performance.now();
      if (left <= 0) throw new DOMException(`Batch ${name} is still ${found.state} after ${timeout} s.`, "TimeoutError");
      await sleep(Math.min(delayMs, left));
    }
  }

  /** @param {string} name @param {Record<string, string>} query @param {{ ownJobs: boolean, limit?: number }} settings */
  async #batch(name, query, settings) {
    // Nodes before 0.12 can only list batches, and a URL path cannot hold "." or "..".
    if (![".", ".."].includes(required("name", name))) {
      try {
        return toBatch(await this.#call("GET", `/batches/${encodeURIComponent(name)}`, query, settings));
      } catch (error) {
        if (error.status !== 405) throw error;
      }
    }
    const all = await this.#call("GET", "/batches", query, settings);
    const found = all.find(batch => batch.name.normalize() === `${name}`.normalize());
    if (!found) throw new Refused(404, "batch-unknown", `There is no batch ${name}.`);
    return toBatch(found);
  }

  /** Cancels an unfinished job. */
  async cancel(job, options) {
    if (options?.dryRun) throw new TypeError("cancel has no dry run: use cancelJobs({ ids, dryRun: true }).");
    await this.#call("DELETE", `/jobs/${encodeURIComponent(job)}`, {});
  }

  /**
   * Cancels the unfinished jobs that match all of `ids`, `batch`, `client`, `search` (in the name) and `state`.
   *
   * At least one of these is required, and none may be empty or undefined. Without `ids`, `client` or `allClients`, a caller
   * that has jobs selects only its own. `dryRun` only counts the jobs; repeat the call with its `dryRunId` to change no others.
   * @param {import("./jobnode.mjs").Selection} selection
   */
  cancelJobs(selection) {
    return this.#change("cancelJobs", "/jobs/cancel", selection);
  }

  /**
   * Pauses jobs, selected as for `cancelJobs`. Selecting only by batch or client also pauses jobs enqueued later.
   * @param {import("./jobnode.mjs").Selection} selection
   */
  pauseJobs(selection) {
    return this.#change("pauseJobs", "/jobs/pause", selection);
  }

  /**
   * Resumes paused jobs, selected as for `cancelJobs`.
   * @param {import("./jobnode.mjs").Selection} selection
   */
  resumeJobs(selection) {
    return this.#change("resumeJobs", "/jobs/resume", selection);
  }

  /**
   * Sets the priority of jobs, selected as for `cancelJobs`: from 0 to 9, and higher runs first.
   * @param {number} priority @param {import("./jobnode.mjs").Selection} selection
   */
  async prioritizeJobs(priority, selection) {
    return this.#change("prioritizeJobs", "/jobs/priority", selection, { priority: required("priority", priority) });
  }

  /**
   * @param {string} method @param {string} path @param {import("./jobnode.mjs").Selection} selection
   * @param {Record<string, string>} [settings] @returns {Promise<import("./jobnode.mjs").Change>}
   */
  async #change(method, path, selection, settings) {
    const query = { ...queryOf(method, selection, SELECTION), ...settings };
    if (!["id", "batch", "client", "search", "state"].some(name => name in query)) {
      throw new TypeError(`Select jobs with ids, batch, client, search or state. state: "pending" is all unfinished jobs.`);
    }
    if (!query.id) return this.#sendChange(path, query, selection.allClients);
    const ids = query.id.split(",");
    // Each request had its own dry run.
    const dryRuns = query.dryRunId?.split(" ");
    if (dryRuns && dryRuns.length !== Math.ceil(ids.length / MAX_IDS)) {
      throw new TypeError("dryRunId belongs to a dry run with other ids.");
    }
    const changes = [];
    while (ids.length > 0) {
      const part = { ...query, id: ids.splice(0, MAX_IDS).join(), ...dryRuns && { dryRunId: dryRuns.shift() } };
      changes.push(await this.#sendChange(path, part, selection.allClients));
    }
    return {
      jobs: changes.reduce((sum, change) => sum + change.jobs, 0),
      detail: changes.map(change => change.detail).join(" "),
      ...changes[0].dryRunId && { dryRunId: changes.map(change => change.dryRunId).join(" ") },
    };
  }

  /** @param {string} path @param {Record<string, string>} query @param {boolean} [allClients] */
  async #sendChange(path, query, allClients) {
    const post = more => this.#call("POST", path, { ...query, ...more }, { key: newKey(), ownJobs: true });
    try {
      // Nodes before 0.12 would ignore the Prefer header and change everybody's jobs, but they reject this parameter.
      return await post({ allClients: allClients ?? false });
    } catch (error) {
      if (error.kind !== "parameter-invalid" || !error.message.includes("allClients")) throw error;
      return post(allClients === true || query.client ? {} : { client: await this.clientName() });
    }
  }

  /** Returns the name by which the cluster knows this caller: its token's name, or else its address. */
  async clientName() {
    return (await this.#call("GET", "/caller", {})).name;
  }

  /** Returns the response of GET /status. Its `verdict` is a human-readable health summary. */
  status() {
    return this.#status();
  }

  async #status(limit) {
    const found = await this.#call("GET", "/status", {}, { limit });
    const scheme = new URL(this.#nodes[0]).protocol;
    this.#advertised = found.nodes.filter(node => node.apiAddress).map(node => urlOf(node.apiAddress, scheme));
    this.#nodes = [...new Set([...this.#nodes, ...this.#advertised])];
    return found;
  }

  /**
   * Retries a request until the retry timeout expires or the deadline `limit` passes. `findRejection` inspects the JSON of a
   * successful response; a Refused that it returns is handled like an error response.
   */
  async #call(method, path, query, { key, type, size = 0, wait = 0, limit = Infinity, ownJobs, findRejection, ...body } = {}) {
    if (performance.now() >= this.#discoverAt) {
      // Rediscover periodically: membership changes, and a new cluster may not know all of its nodes yet.
      this.#discoverAt = performance.now() + (this.#nodes.length > 1 ? 60000 : 1000);
      await this.#status(limit);
    }
    const headers = new Headers(this.#headers);
    headers.set("Accept", "application/json");
    if (ownJobs) headers.set("Prefer", "own-jobs");
    if (type) headers.set("Content-Type", type);
    // fetch accepts only Latin-1 header values, but nodes decode them as UTF-8.
    if (key) headers.set("Idempotency-Key", String.fromCharCode(...utf8(await key)));
    for (let end, node; ;) {
      const { response, json, error } = await (query.wait ? longPollSlots : requestSlots).run(() => {
        const now = performance.now();
        end ??= Math.min(limit, now + 1000 * wait + this.#retryTimeoutMs);
        [node] = this.#nodes;
        // Uploads get an extra second per 16 kB.
        const timeoutMs = Math.min(30000 + 1000 * wait + Math.ceil(size / 16), Math.ceil(Math.max(100, limit - now)));
        return send(`${node}${path}?${new URLSearchParams(query)}`, timeoutMs, { method, headers, ...body });
      }).catch(error => ({ error }));
      const failure = error ?? (response.ok ? findRejection?.(json) : toRefused(response.status, json));
      if (!failure) return json;
      // 501 means that the cluster has an older node, so retrying does not help.
      if (response && failure.status !== 429 && (failure.status < 500 || failure.status === 501)) throw failure;
      if (performance.now() > end) {
        throw end === limit ? new DOMException(`Timed out: ${failure.message}`, "TimeoutError") : failure;
      }
      if (error && this.#advertised.length === 0 && !this.#hasWarned) {
        this.#hasWarned = true;
        console.warn(`jobnode: ${node} is unreachable (${error.cause?.message ?? error.message}). Retrying.`);
      }
      this.#failOver(node, Boolean(response));
      const delayMs = response ? retryDelayMs(response.headers.get("Retry-After") ?? "1") : 200;
      await sleep(Math.min(delayMs * (0.5 + Math.random() / 2), Math.max(0, limit - performance.now())));
    }
  }

  /**
   * Fails over to the next address, unless a concurrent request already has. A seed that no node advertises may be a load
   * balancer, and the nodes behind it may not be routable. They are therefore tried only after the balancer fails to respond.
   */
  #failOver(failed, responded) {
    const [first, ...others] = this.#nodes;
    if (first !== failed) return;
    this.#nodes = [...others, failed];
    const balancers = this.#nodes.filter(node => this.#seeds.includes(node) && !this.#advertised.includes(node));
    if (responded || !balancers.includes(failed)) this.#nodes = [...new Set([...balancers, ...this.#nodes])];
  }
}

/**
 * The results leased by one `results` loop. While the loop processes one, a timer renews the lease on all that remain. Clusters
 * with older nodes do not support leases; there, a pull removes results permanently.
 */
class LeasedResults {
  #cluster;
  #source;
  #wasPaused = false;
  #lease;
  #timer;
  #renewer;
  #getTarget;
  #noLeasesUntil = 0;
  #finished = [];
  #acknowledgedAt = performance.now();
  #pulledAt = performance.now();
  /** The idempotency key of the last pull, as long as it holds any results. */
  #key;
  #top = 1;
  #ready = [];
  #started = new Set();

  /** `getTarget` returns the current nodes and headers, for the renewal thread. */
  constructor(cluster, source, lease, getTarget) {
    this.#cluster = cluster;
    this.#source = source;
    this.#lease = lease;
    this.#getTarget = getTarget;
    this.#timer = setInterval(() => this.#renew(), 1000 * lease / 3);
    // An abandoned loop must not keep the process alive. In browsers, the timer is a plain number.
    this.#timer.unref?.();
  }

  /** Returns the next result. `count` is how many the loop still needs. */
  async next(count) {
    for (let checkAt = performance.now() + 10000; this.#ready.length === 0;) {
      if (this.#source.batch && performance.now() > checkAt) {
        await this.#checkForPause();
        checkAt = performance.now() + 10000;
      }
      await this.#acknowledge();
      await this.#pull(count);
    }
    const result = this.#ready.shift();
    this.#started.add(result.id);
    return result;
  }

  async finish(result) {
    if (this.#ready.length === 0) this.#hold(undefined);
    if (result.deliveries) this.#finished.push(result.id);
    if (performance.now() > this.#acknowledgedAt + 1000) await this.#acknowledge();
  }

  /** Acknowledges the processed results, and releases the rest by shortening their lease to a second. */
  async close() {
    clearInterval(this.#timer);
    this.#renewer?.terminate();
    await this.#acknowledge();
    if (this.#key) await this.#cluster.pull(this.#top, { ...this.#source, lease: 1, key: this.#key });
  }

  async #checkForPause() {
    const { batch, client } = this.#source;
    // The batch may have no jobs yet.
    const found = await this.#cluster.batch(batch, { ...client && { client }, allClients: true }).catch(() => null);
    if (found?.state === "paused" && !this.#wasPaused) warnOfPause(`batch ${batch}`);
    this.#wasPaused = found?.state === "paused";
  }

  #hold(key) {
    this.#key = key;
    const { nodes, headers } = this.#getTarget();
    const query = new URLSearchParams({ top: this.#top, ...this.#source, lease: time(this.#lease) });
    this.#renewer?.postMessage({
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
      this.#suspendLeases(error);
      console.warn(`jobnode: ${ids.length} finished results may be delivered again. ${error.message}`);
    }
    this.#acknowledgedAt = performance.now();
  }

  async #pull(count) {
    const key = await newPullKey();
    let found = [];
    if (performance.now() < this.#noLeasesUntil) {
      found = await this.#cluster.pull(Math.min(count, 1000), this.#source);
    } else {
      // Prefetch about one second of work, so that slow work is spread across consumers.
      const speed = 1000 * this.#started.size / Math.max(1, performance.now() - this.#pulledAt);
      this.#top = Math.min(count, 1000, Math.max(1, Math.floor(speed)));
      try {
        found = await this.#cluster.pull(this.#top, { ...this.#source, lease: this.#lease, wait: 20, key });
      } catch (error) {
        this.#suspendLeases(error);
      }
    }
    this.#started = new Set();
    this.#ready = found;
    if (found[0]?.deliveries && this.#renewer === undefined) this.#renewer = await startRenewer();
    this.#hold(found[0]?.deliveries ? key : undefined);
    this.#pulledAt = performance.now();
    if (found.length === 0) await sleep(200);
  }

  /** Disables leases for a minute if the error comes from an older node, which may soon be upgraded. Otherwise rethrows. */
  #suspendLeases(error) {
    if (!["node-outdated", "parameter-invalid", "path-unknown"].includes(error.kind)) throw error;
    this.#noLeasesUntil = performance.now() + 60000;
  }

  async #renew() {
    const key = this.#key;
    if (!key) return;
    try {
      const held = await this.#cluster.pull(this.#top, { ...this.#source, lease: this.#lease, key });
      if (key === this.#key) this.#hold(key);
      // If the lease had already expired, another consumer may hold some of the results now.
      if (key === this.#key) this.#ready = held.filter(result => !this.#started.has(result.id));
    } catch (error) {
      console.warn(`jobnode: could not renew the lease: ${error.message}`);
    }
  }
}
