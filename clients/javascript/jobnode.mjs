// Iterated SHA-512 and SHA-256 on a jobnode cluster, for Node.js 18 and later and for browsers. No dependencies.
//
//     import { Cluster } from "jobnode";       // after npm install; "./jobnode.mjs" for a copy of this file
//     const cluster = new Cluster("10.0.0.1:5000");
//     const job = await cluster.enqueue("some bytes", "5M", { name: "first" });
//     console.log((await cluster.wait(job)).result);
//
// If a node fails, the client retries on another one with the same idempotency key, so every job is enqueued exactly once and
// no result is lost. `process` uses leases: whatever a crashed consumer left unacknowledged is redelivered.
//
// The parts of this file, in order:
//
//     Public types           the source of jobnode.d.mts, and the errors
//     Constants
//     Options and messages   checking options, and warnings
//     Deadlines              timeouts and cancellation
//     Environment            Node.js or a browser, variables and tokens
//     Logins                 finding a saved login
//     Requests               HTTP, the worker thread, failover and retries
//     Data and names         reading and hashing inputs, and listing files
//     Sending                submitting jobs in bulk
//     Cluster                the public calls
//     Consuming              leases, for `process` and `results`

// ---- Public types ----

/** @typedef {"sha512" | "sha256"} Hash */

/**
 * @typedef {object} Result
 * @property {string} id
 * @property {string} result 128 hexadecimal digits for sha512, 64 for sha256.
 * @property {Hash} hash
 * @property {number} iterations
 * @property {string} completedAt
 * @property {string | null} name
 * @property {number} [deliveries] The attempts, including this one, and the pulls of consumers that died. Only with a lease.
 * @property {string} [batch] Absent if the job has no batch, or the cluster is older than 0.26.
 * @property {true} [proof] Present if the job has a proof, which expires with it.
 * @property {true} [canNack] Present if `POST /nack` can hand the result back.
 * @property {true} [leaseExpired] Present if the lease of its previous delivery has expired, so that consumer may have died.
 */

/**
 * A result as `batchResults` lists it.
 * @typedef {Pick<Result, "id" | "name" | "result" | "iterations" | "hash">} BatchResult
 */

/**
 * @typedef {object} Job
 * @property {string} id
 * @property {"pending" | "running" | "completed" | "pulled" | "cancelled"} state
 * @property {number} iterations
 * @property {number} iterationsDone
 * @property {Hash} hash
 * @property {number} progress From 0 to 1.
 * @property {number | null} etaSeconds Estimated time to completion.
 * @property {number | null} startsInSeconds Estimated time until the job starts; null unless it is waiting.
 * @property {number} priority
 * @property {string} enqueuedAt
 * @property {string | null} completedAt
 * @property {string | null} result
 * @property {string | null} name
 * @property {string | null} batch
 * @property {string | null} [client] The token name or address of the client that enqueued it.
 * @property {boolean} [paused] A paused job is pending.
 * @property {boolean} [superseded] True if a later run has taken the job off its batch's list; otherwise absent.
 */

/**
 * A client that has more jobs to send to a batch.
 * @typedef {object} Sender
 * @property {string} client
 * @property {string} source What it is sending, such as the path of a folder.
 * @property {number} files How many jobs it sends in all; 0 if unknown.
 * @property {boolean} stopped If true, the batch is incomplete.
 */

/**
 * A batch, or one client's part of it.
 * @typedef {object} Batch
 * @property {string} name
 * @property {"running" | "paused" | "sending" | "incomplete" | "done" | "cancelled"} state
 * @property {string[]} owners
 * @property {number} total
 * @property {number} pending All unfinished jobs, including the paused ones.
 * @property {number} paused
 * @property {number} completed
 * @property {number} pulled
 * @property {number} cancelled
 * @property {number} expired Results that nobody pulled in time.
 * @property {number} progress From 0 to 1.
 * @property {number | null} etaSeconds
 * @property {Sender[]} senders
 * @property {number} [superseded] Jobs that a later run has taken off the list. No other figure counts them. Absent up to jobnode
 *   0.17.
 * @property {number} [awaitingRetry] Results that have failed at a consumer, superseded or not. Absent up to jobnode 0.29.
 */

/**
 * Without either, a caller that has jobs selects only its own.
 * @typedef {object} OwnerFilter
 * @property {string} [client]
 * @property {boolean} [allClients]
 */

/**
 * A filter that is present must not be empty or undefined.
 * `search` is part of the name. The state "pending" selects all unfinished jobs.
 * @typedef {OwnerFilter & { batch?: string, search?: string, state?: Job["state"] | "paused" | "superseded" }} JobFilter
 */

/**
 * `dryRun` only counts the jobs. With its `dryRunId`, an action changes no others.
 * @typedef {JobFilter & { ids?: string | Iterable<string>, dryRun?: boolean, dryRunId?: string }} Selection
 */

/**
 * `timeout` is in seconds.
 * @typedef {OwnerFilter & { timeout?: number, onProgress?: (batch: Batch) => unknown, signal?: AbortSignal }} WaitBatchOptions
 */

/**
 * The result is acknowledged once the handler's promise is fulfilled. `signal` aborts when the call is stopped.
 * @typedef {(result: Result, signal: AbortSignal) => unknown} Handler
 */

/**
 * @typedef {object} ProcessOptions
 * @property {number} [concurrency] How many handlers run at once. The default is 1.
 * @property {number} [count] Ends the call after this many successes. By default, it goes on until `signal` aborts.
 * @property {string} [batch]
 * @property {string} [client]
 * @property {number} [lease] In seconds: how soon the results of a program that has died are delivered again. The default is 60.
 * @property {number} [retryDelay] In seconds: how soon a result that has failed once is delivered again. It doubles each time.
 *   The default is 1.
 * @property {(result: Result, error: unknown) => unknown} [onFailure] Replaces the warning about a handler's error. An error from
 *   it ends the call.
 * @property {AbortSignal} [signal] Starts no more handlers. The call returns once the running ones have ended.
 */

/**
 * The outcome of a bulk action.
 * @typedef {object} Change
 * @property {number} jobs How many jobs were changed, or would be. If none, `detail` says why.
 * @property {string} detail
 * @property {string} [dryRunId]
 */

/**
 * @typedef {{ verdict: { health: "well" | "concern" | "down", headline: string, headlineParts?: { summary: string, work: string |
 *   null, remark: string | null }, detail: string, findings: string[], urgent?: boolean }, [field: string]: unknown }} Status
 */

/**
 * For data of any size, pass a file: URL, a FileHandle, a Blob, or a stream.
 * @typedef {string | ArrayBufferLike | ArrayBufferView | URLSearchParams | Blob | FormData | URL | ReadableStream | {
 *   createReadStream(): unknown } | AsyncIterable<string | Uint8Array> | Iterator<string | Uint8Array>} Data
 */

/**
 * @typedef {object} ClusterOptions
 * @property {string} [token] An API token. The default comes from JOBNODE_TOKEN_FILE or JOBNODE_TOKEN.
 * @property {string | URL} [caFile] In Node.js, the certificate of a private CA. The default is JOBNODE_CA.
 * @property {number} [retryTimeout] How many seconds to keep retrying a request after its first failure. The default is 60.
 * @property {number} [patience] Deprecated: use `retryTimeout`.
 */

/** @typedef {Error & { path: string, code: string }} FileError */

/** The cluster rejected a request. `kind` is the stable problem type ("iterations-invalid"); the message says what to do. */
export class Refused extends Error {
  /** @param {number} status @param {string} kind @param {string} detail */
  constructor(status, kind, detail) {
    super(printable(detail));
    this.name = "Refused";
    this.status = status;
    this.kind = kind;
  }
}

/**
 * `enqueueMany` or `enqueueFiles` could not enqueue everything; `cause` is the underlying error. `ids` has one entry per job read
 * so far: its ID, or null if the cluster has not acknowledged it. `unreadable` has an error for each path that `enqueueFiles`
 * could not read. Repeating `enqueueMany` with `key` creates only the missing jobs.
 */
export class EnqueueError extends Error {
  /** @type {string | undefined} */
  key;

  /** @param {unknown} cause @param {(string | null)[]} ids @param {FileError[]} unreadable */
  constructor(cause, ids, unreadable = [], isAllSent = false) {
    const accepted = ids.filter(id => id).length, jobs = count(accepted, "job");
    super(printable(unreadable.some(error => error === cause)
      ? `Could not read ${enumerate(unreadable.map(error => `${error.path} (${error.code})`))}. Enqueued `
        + `${count(accepted, "other file")}. Repeat the call once the rest can be read, or with exclude to leave it out.`
      : `${isAllSent ? `Enqueued ${jobs}, but could not finish the run` : `Stopped after ${jobs}`}: ${messageOf(cause)}`
        + (cause instanceof Refused && cause.kind === "run-ended" ? " Repeating the call does that." : "")), { cause });
    this.name = "EnqueueError";
    /** @type {Error} */
    this.cause = /** @type {Error} */ (cause);
    this.ids = ids;
    this.unreadable = unreadable;
  }
}

/**
 * A batch lacks jobs or results; the message says which. From `batchResults`, `results` are those that exist, and `missing` the
 * IDs of the listed jobs that have none.
 */
export class IncompleteBatch extends Error {
  /** @param {string} message @param {BatchResult[]} results @param {string[]} missing */
  constructor(message, results = [], missing = []) {
    super(printable(message));
    this.name = "IncompleteBatch";
    this.results = results;
    this.missing = missing;
  }
}

/**
 * Returns the line that sha512sum or sha256sum would print, with its newline. Bytes, as file names need not be text.
 * @param {{ id: string, name: string | null, result: string }} result @returns {Uint8Array}
 */
export function sumLine({ id, name, result }) {
  const raw = binary(utf8(name || id)).replace(/\xe2\x90\x9b([0-9A-F]{2})/g, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
  const quoted = raw.replaceAll("\\", "\\\\").replaceAll("\n", "\\n").replaceAll("\r", "\\r");
  return Uint8Array.from(`${quoted === raw ? "" : "\\"}${result}  ${raw === "-" ? "./-" : quoted}\n`, byte => byte.charCodeAt(0));
}

/** Keeps a message that quotes names from moving the cursor, or reordering a line of a log. @param {string} text */
const printable = text => `${text}`.replace(/[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu, "\uFFFD");

/** Anything can be thrown. @param {unknown} error @returns {string} */
const messageOf = error => Object(error).message || Object(error).code || String(error);

/** @param {Error} error */
function copyOf(error) {
  const copy = error instanceof DOMException ? new DOMException(error.message, error.name) : new Error();
  Object.setPrototypeOf(copy, Object.getPrototypeOf(error));
  const properties = Object.getOwnPropertyDescriptors(error);
  return Object.defineProperties(copy, { ...properties, stack: { value: error.stack, writable: true, configurable: true } });
}

/** @param {string} message */
const warn = message => console.warn(`jobnode: ${printable(message)}`);

/**
 * A proxy sends an error page instead of a problem.
 * @param {number} status @param {{ type?: string, detail?: string }} [problem]
 */
function toRefused(status, problem) {
  const kind = typeof problem?.type === "string" ? problem.type.replace(/.*\//, "") : "unknown";
  const advice = status === 413 ? " The request is too large for a proxy: raise its limit." : "";
  return new Refused(status, kind, problem?.detail ?? `The node returned HTTP ${status}.${advice}`);
}

// ---- Constants ----

/** Up to this size, `enqueue` sends text and bytes as they are. */
const TINY_BYTES = 16 << 10;

/** Up to this size, a job is read into memory. Idempotency keys depend on this limit: see `jobKeys`. */
const SMALL_BYTES = 1 << 20;

/** WebCrypto cannot hash a stream, so a browser uploads larger data. */
const MAX_WEB_CRYPTO_BYTES = 256 << 20;

// A request is sent on reaching either limit. The second one bounds the content that is kept in case it must be uploaded.
const CHUNK_JOBS = 1000;
const CHUNK_BYTES = 16 << 20;

/** How many slow files are hashed at once, while later ones overtake them. */
const MAX_SLOW_FILES = 4;

const MAX_NAME_BYTES = 255;
const SHORTENED = "␛…";

/** What to do about a TLS error, by its code. @type {[RegExp, string][]} */
const TLS_HINTS = [
  [/UNABLE_TO_|SELF_SIGNED|CERT_SIGNATURE/,
    " If the cluster has a private CA, run 'jobnode login', or pass its ca.pem as caFile or set JOBNODE_CA."],
  [/CERT_COMPUTE_ONLY/, " Use the address of a voter."],
  [/CERT_HAS_EXPIRED|CERT_NOT_YET_VALID/, " Check this machine's clock, or replace the node's --api-cert."],
  [/CERT_ALTNAME/, " Use a name that is in the node's certificate, or issue one for this name."],
  [/^ERR_SSL_|^EPROTO$/, " If the node has no --api-cert, use http://."],
];

/** A request selects at most this many jobs by ID. */
const MAX_IDS = 100;

// A probe asks an address for its status, before the client moves there.
const PROBE_MS = 2000;
const MAX_PROBES = 8;

/** How often a client that is on a discovered address probes the given ones. */
const RETURN_MS = 30000;

/** If half of the nodes behind a load balancer are old, one request in two million meets no other within this many repeats. */
const OLD_NODE_REPEATS = 20;

const MAX_REDIRECTS = 20;

const DEFAULT_NODE = "127.0.0.1:5000";

/** A login's addresses are tried in turn, and may be private to the cluster's network. */
const MAX_SAVED_NODES = 8;
const SAVED_CONNECT_MS = 5000;

const MACHINE_RECORDS = "/var/lib/jobnode-state";

// The range of leases that a node accepts, in seconds.
const MIN_LEASE = 1;
const MAX_LEASE = 12 * 3600;

/** How long a consumer that is stopped tries to acknowledge and release its results. */
const RELEASE_MS = 5000;

/** A pull is about a second of work. What has not been started after this long is left to other consumers. */
const MAX_WAITING_MS = 2000;

/** After this long, a consumer's worker thread hands results back in place of the blocked main thread. */
const MAX_BLOCKED_MS = MAX_WAITING_MS + 1000;

/** A pull may have one more result whose lease has expired for each this many that the process has survived. */
const SURVIVALS_PER_RESULT = 16;
// Deliveries also count failures, so after an outage, all results of a first crash look suspect. Only this many run alone.
const MAX_ISOLATED = 16;

/** The preference of a nack that lets a result's first retry go ahead of the backlog. */
const FIRST_RETRY_AHEAD = "first-retry-ahead";

// The states of a leased result that a consumer shares with its worker thread. A positive one is the delay of a failure, in ms.
const WAITING = 0;
const UNSTARTED = -1;
const NOTHING_TO_RETURN = -2;

/** A failover or an election takes less, and is not worth a warning. */
const MIN_OUTAGE_MS = 3000;

/** The key of an `enqueueMany` call that was given none. It names the call's sender, and the prefix of its jobs' keys. */
const GENERATED_KEY = /^generated:([\da-f]+):([\da-f-]+)$/;

/** The versions that this client does not support: those before 0.14. */
const OUTDATED = /^0\.(\d|1[0-3])\./;

// ---- Options and messages ----

/** A number above 2^53 is printed with its last digits rounded, which is another count. @param {number | string} number */
const exact = number => Number.isInteger(number) && !Number.isSafeInteger(number) ? `${BigInt(number)}` : number;

/**
 * @param {number | string} iterations @param {{ batch?: string | null, priority?: number, proof?: boolean, hash?: Hash }} options
 */
const settingsOf = (iterations, { batch, priority = 0, proof, hash }) =>
  ({ iterations: exact(iterations), batch: batch ?? "", priority, hash: hash ?? "sha512", ...proof && { proof } });

const JOB_SETTINGS = ["batch", "priority", "proof", "hash"];
const OWNER_FILTERS = ["client", "allClients"];
const JOB_FILTERS = [...OWNER_FILTERS, "batch", "search", "state"];
const SELECTION = [...JOB_FILTERS, "ids", "dryRun", "dryRunId"];

/** @typedef {{ isOwn?: boolean, client?: string }} Scope Whose jobs some reads are about; undecided without `isOwn`. */

/** @param {OwnerFilter} owner @returns {Scope} */
const scopeOf = ({ client, allClients }) => client || allClients ? { isOwn: false } : {};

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
    warn(error);
  }
  return options;
}

/**
 * Validates options, and returns the query parameters for their filters, except allClients. A filter that is present must have
 * a value: `{ client: process.env.UNSET }` must not select everybody.
 * @param {string} method @param {Selection} options @param {string[]} known
 * @returns {Record<string, string>}
 */
function queryOf(method, options, known) {
  const error = findOptionError(method, options, known);
  if (error) throw new TypeError(error);
  const filters = /** @type {const} */ (["client", "batch", "search", "state", "dryRunId"]).filter(name => name in options);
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

/** @param {number} number @param {string} noun */
const count = (number, noun) => `${number} ${noun}${number === 1 ? "" : "s"}`;

/** @param {string[]} names */
const enumerate = names => names.slice(0, 10).join(", ") + (names.length > 10 ? ` and ${names.length - 10} more` : "");

/** @param {Sender} sender */
function describeSender({ client, source, stopped }) {
  if (!stopped) return `${client} is still sending ${source}.`;
  // The sources of files are paths.
  const hint = source.startsWith("enqueue") ? "" : ", with exclude for files that cannot be read";
  const remedy = source.includes(" without a key (")
    ? "Repeat the call with the key of its error, or enqueue what is missing and then call dismissSenders."
    : `Repeat the same call or command to finish it${hint}, or accept the batch as it is with dismissSenders.`;
  return `${client} stopped sending ${source}. ${remedy}`;
}

/** @param {Batch} batch */
const describeIncomplete = ({ name, senders }) =>
  [`Batch ${name} is incomplete.`, ...senders.filter(sender => sender.stopped).map(describeSender)].join(" ");

/** @param {BatchResult[]} results */
function warnOfNames(results) {
  const last = new Map(results.map(({ name, result }) => [name ?? "", result]));
  const changed = [...new Set(results.flatMap(({ name, result }) => name && last.get(name) !== result ? name : []))];
  if (changed.length > 0) {
    warn(`different results have the same name, as if a file had changed: ${enumerate(changed)}.`);
  }
  const shortened = [...last.keys()].filter(name => name.startsWith(SHORTENED));
  if (shortened.length > 0) {
    warn(`${count(shortened.length, "name")} had to be shortened: ${enumerate(shortened)}.`);
  }
}

/**
 * Says what a finished run has changed in its batch.
 * @param {{ warning?: string, client?: string, superseded?: number, supersededPending?: number, leftInOtherRun?: number,
 *   lastRun?: { sent: number } }} report
 * @param {string | null} [batch]
 */
function reportRun({ warning, client, superseded, supersededPending, leftInOtherRun, lastRun }, batch) {
  const name = JSON.stringify(batch), owner = client && `client: ${JSON.stringify(client)}`;
  if (warning) warn(warning);
  if (owner) warn(`your address has changed. To get this run's results, call batchResults(${name}, { ${owner} }).`);
  if (superseded) warn(`superseded ${count(superseded, "job")} of earlier runs, which the batch no longer lists.`);
  if (supersededPending) {
    warn(`the cluster is still computing ${count(supersededPending, "superseded job")}. `
      + `To stop that, call cancelJobs({ batch: ${name}, state: "superseded"${owner ? `, ${owner}` : ""} }).`);
  }
  if (leftInOtherRun) {
    const own = lastRun ? `the ${lastRun.sent}` : "those";
    warn(`the batch still lists ${count(leftInOtherRun, "other job")} besides ${own} of this run. `
      + "To list only what this call sends, repeat it with replace: true.");
  }
}

/**
 * Says what a list has besides its last run, and what it has dropped.
 * @param {{ lastRun?: { sent: number, others: number }, mixed?: boolean, collected?: number }} page
 */
function warnOfContent({ lastRun, mixed, collected }) {
  const remedy = "For a list of one run, call enqueueFiles with all its paths and replace: true.";
  if (lastRun) {
    warn(`the list has ${count(lastRun.sent + lastRun.others, "result")}: ${lastRun.sent} from the last run, `
      + `and ${count(lastRun.others, "other")}. ${remedy}`);
  } else if (mixed) {
    warn(`the list mixes several runs, so it may have files that have been deleted. ${remedy}`);
  }
  if (collected) warn(`the list no longer has ${count(collected, "expired result")} that you pulled with earlier lists.`);
}

/**
 * Says which of the accepted jobs their batch does not list.
 * @param {{ id: string, warning?: string }[]} answers
 */
function warnOfUnlisted(answers) {
  for (const warning of new Set(answers.flatMap(answer => answer.warning ?? []))) {
    warn(`job ${enumerate(answers.filter(answer => answer.warning === warning).map(answer => answer.id))}: ${warning}`);
  }
}

/** @param {{ id: string, warning?: string }} answer of an upload */
function idOf(answer) {
  warnOfUnlisted([answer]);
  return answer.id;
}

/** @param {string} subject */
const warnOfPause = subject => warn(`${subject} is paused. Waiting until it is resumed.`);

/** host[:port][/path] */
const ADDRESS = /^(\[.+\]|[^:/]+|[\da-f:.]*::[\da-f:.]*(?=:\d{4})|[\da-f]*:[\da-f]*:[^/]*)(?::(\d+))?(\/.*)?$/i;

/** A user or password, in an address without its scheme. A password may contain a slash, unless it looks like a port. */
const CREDENTIALS = /^(?:[^/]*|[^/[]*:(?!\d+\/).*)@/;

/**
 * Parses a URL, or a host with an optional port. Brackets around IPv6 addresses are optional.
 * @param {string} node @param {string} scheme
 */
function urlOf(node, scheme) {
  let url = node;
  if (!node.includes("://")) {
    const [, host, port = 5000, path = ""] = ADDRESS.exec(node) ?? [];
    if (!host) throw new TypeError(`"${node}" is not an address: write HOST:PORT or a URL.`);
    url = `${scheme}//${host.includes(":") && !host.startsWith("[") ? `[${host}]` : host}:${port}${path}`;
  }
  return new URL(url).href.replace(/\/$/, "");
}

// ---- Deadlines ----

/**
 * Waits for a promise, but no longer than `ms`, or than until `signal` aborts. Returns whether the promise came first.
 * @param {Promise<unknown> | undefined} promise @param {number} ms @param {AbortSignal} [signal] @returns {Promise<boolean>}
 */
async function within(promise, ms, signal) {
  let timer, giveUp = () => {};
  try {
    return await new Promise((resolve, reject) => {
      giveUp = () => resolve(false);
      // A longer timer would fire at once.
      if (ms < 2 ** 31) timer = setTimeout(giveUp, Math.max(0, ms));
      if (signal) abortListenersOf(signal).add(giveUp);
      if (signal?.aborted) giveUp();
      promise?.then(() => resolve(true), reject);
    });
  } finally {
    clearTimeout(timer);
    if (signal) abortListenersOf(signal).delete(giveUp);
  }
}

/** @param {number} ms @param {AbortSignal} [signal] */
const sleep = (ms, signal) => within(undefined, ms, signal);

/** @type {WeakMap<AbortSignal, Set<() => void>>} */
const abortListeners = new WeakMap();

/** Any number of requests may share a signal, and Node.js warns of more than ten listeners. @param {AbortSignal} signal */
function abortListenersOf(signal) {
  const listeners = abortListeners.get(signal) ?? new Set();
  if (!abortListeners.has(signal)) {
    abortListeners.set(signal, listeners);
    signal.addEventListener("abort", () => listeners.forEach(listener => listener()), { once: true });
  }
  return listeners;
}

/**
 * When the caller gives up on a request: at a time of `performance.now`, or once `signal` aborts. No request is repeated after
 * that time, but an attempt gets at least `minAttemptMs`.
 */
class Deadline {
  /** @param {{ at?: number, minAttemptMs?: number, signal?: AbortSignal }} settings */
  constructor({ at = Infinity, minAttemptMs = 100, signal } = {}) {
    this.at = at;
    this.minAttemptMs = minAttemptMs;
    this.signal = signal;
  }

  /**
   * However short a wait is, a slow node gets the time to answer it once.
   * @param {number} end @param {boolean} hasAnswer @param {AbortSignal} [signal]
   */
  static ofWait(end, hasAnswer, signal) {
    return new Deadline({ at: end + 1000, minAttemptMs: hasAnswer ? 100 : 5000, signal });
  }

  /** A timer may fire a little early. */
  get hasPassed() {
    return performance.now() >= this.at - 5;
  }

  /** How long a step may take if it begins now. */
  get allowanceMs() {
    return Math.max(this.at - performance.now(), this.minAttemptMs);
  }

  /** Waits for a promise that other requests control, or throws. @param {Promise<unknown>} promise */
  async wait(promise) {
    if (!await within(promise, this.allowanceMs, this.signal)) this.fail();
  }

  /** @returns {never} */
  fail() {
    this.signal?.throwIfAborted();
    throw timeoutError("The timeout passed before the cluster had answered.");
  }
}

const NO_DEADLINE = new Deadline();

/** @param {string} message @param {Error} [cause] */
const timeoutError = (message, cause) => Object.assign(new DOMException(message, "TimeoutError"), cause && { cause });

// ---- Environment ----

/** @param {number} seconds */
const time = seconds => `${Math.round(1000 * seconds)}ms`;

/** @param {Record<string, unknown>} parameters */
const toQuery = parameters => new URLSearchParams(Object.entries(parameters).map(([name, value]) => [name, `${value}`]));

/** @param {string} text */
const utf8 = text => encoder.encode(text);
const encoder = new TextEncoder();

/** Returns a string with one character per byte. @param {Uint8Array} bytes */
function binary(bytes) {
  let text = "";
  for (let start = 0; start < bytes.length; start += 8192) text += String.fromCharCode(...bytes.subarray(start, start + 8192));
  return text;
}

const isNode = Boolean(globalThis.process?.versions?.node);

/**
 * @typedef {{
 *   crypto: typeof import("node:crypto"),
 *   fs: typeof import("node:fs"),
 *   "fs/promises": typeof import("node:fs/promises"),
 *   http: typeof import("node:http"),
 *   https: typeof import("node:https"),
 *   net: typeof import("node:net"),
 *   os: typeof import("node:os"),
 *   path: typeof import("node:path"),
 *   stream: typeof import("node:stream"),
 *   "stream/consumers": typeof import("node:stream/consumers"),
 *   "stream/promises": typeof import("node:stream/promises"),
 *   tls: typeof import("node:tls"),
 *   url: typeof import("node:url"),
 *   worker_threads: typeof import("node:worker_threads"),
 * }} BuiltIns
 */

/**
 * Imports a Node.js built-in lazily, and hides the import from bundlers: browsers have no such modules.
 * @template {keyof BuiltIns} Name @param {Name} name @returns {Promise<BuiltIns[Name]>}
 */
const load = name => (modules[name] ??= import(/* webpackIgnore: true */ /* @vite-ignore */ `node:${name}`));
/** @type {Record<string, Promise<any>>} */
const modules = {};

/** Removes quotes and a comment, since Docker passes on the lines of an env file verbatim. @param {string} text */
function unwrap(text) {
  const [, , quoted, bare] = /^(?:(["'])(.*?)\1(?:\s+#(?:\s.*)?)?|(.+?)\s+#(?:\s.*)?)$/s.exec(text.trim()) ?? [];
  return quoted ?? bare ?? text.trim();
}

/** @param {string} name */
const variable = name => unwrap(globalThis.process?.env?.[name] ?? "");

/** Reads UTF-8, or the UTF-16 that PowerShell writes. @param {string | URL} path @returns {Promise<string>} */
async function readText(path) {
  const bytes = await (await load("fs/promises")).readFile(path);
  return new TextDecoder({ 255: "utf-16le", 254: "utf-16be" }[bytes[0]] ?? "utf-8").decode(bytes);
}

/** The token of a line, which may be a whole header or a line of the node's token file. */
const TOKEN = /^(?:(?:authorization:\s*)?bearer\s+)?["']?([\w.~+/=-]+)["']?(?!\S)/i;

/**
 * Returns the first token in the file, or without one JOBNODE_TOKEN.
 * @param {string} file @returns {Promise<string | undefined>}
 */
async function findToken(file) {
  const text = file ? (await readText(file)).split(/[\r\n]/).map(unwrap).find(line => /^[^#*]/.test(line))
    : variable("JOBNODE_TOKEN");
  if (!file && !text) return undefined;
  const [, token] = TOKEN.exec(text ?? "") ?? [];
  if (!token) throw new TypeError(`${file || "JOBNODE_TOKEN"} holds no token: a token has only letters, digits and -._~+/=.`);
  return token;
}

// ---- Logins ----

/** Ignores that a file is missing, or hidden from this user. @param {Error & { code?: string }} error @returns {undefined} */
function ignoreAbsence(error) {
  if (!["ENOENT", "ENOTDIR", "EACCES", "EPERM", "ERR_ACCESS_DENIED"].includes(error.code ?? "")) throw error;
}

/** @param {string} path @returns {Promise<string>} */
const readIfPresent = async path => await readText(path).catch(ignoreAbsence) ?? "";

/** @param {string} path @returns {Promise<string[]>} */
const listIfPresent = async path => await (await load("fs/promises")).readdir(path).catch(ignoreAbsence) ?? [];

/** @param {string} path @returns {Promise<string>} */
const realPathOf = async path =>
  await (await load("fs/promises")).realpath(path).catch(ignoreAbsence) ?? (await load("path")).resolve(path);

/** @param {string | URL} path @returns {Promise<string>} */
async function readCa(path) {
  const text = await readText(path);
  if (!text.includes("CERTIFICATE-----")) throw new TypeError(`${path} is not a certificate in PEM format.`);
  return text;
}

/** The fingerprint of a login's CA; empty if it has none. @param {string} folder @returns {Promise<string>} */
async function readCluster(folder) {
  const { createHash } = await load("crypto");
  const certificates = [...(await readIfPresent(`${folder}/ca.pem`)).matchAll(/BEGIN CERTIFICATE-----([^-]+)-/g)];
  return certificates.map(([, text]) => createHash("sha256").update(text, "base64").digest("hex")).join();
}

/** @param {string} name @returns {string} */
const httpsUrlOf = name => urlOf(name, "https:");

/** @param {string[]} names @returns {boolean} */
const areHttps = names => names.every(name => httpsUrlOf(name).startsWith("https:"));

/** @param {string} name @returns {{ host: string, port: number }} */
function endpointOf(name) {
  const { hostname, port } = new URL(httpsUrlOf(name));
  return { host: hostname.replace(/^\[|\]$/g, ""), port: Number(port || 443) };
}

/**
 * Waits for an event of a socket or a request, and then closes that. Returns undefined if it fails or stays silent.
 * @template T
 * @param {{ on(event: string, listener: (value: any) => void): unknown, destroy(): void }} source
 * @param {string} event @param {number} ms @param {(value: any) => T} read @returns {Promise<T | undefined>}
 */
async function probeFor(source, event, ms, read) {
  /** @type {Promise<T | undefined>} */
  const outcome = new Promise(resolve => {
    source.on(event, value => resolve(read(value)));
    source.on("error", () => resolve(undefined));
  });
  const isInTime = await within(outcome, ms);
  source.destroy();
  return isInTime ? outcome : undefined;
}

/** @returns {Promise<boolean>} */
const isDefaultOpen = async () =>
  await probeFor((await load("net")).connect(endpointOf(DEFAULT_NODE)), "connect", 250, () => true) ?? false;

/**
 * Sends no secret, and so accepts any certificate.
 * @param {"http" | "https"} scheme @param {string} name @returns {Promise<boolean>}
 */
async function isLive(scheme, name) {
  const request = (await load(scheme)).get({ ...endpointOf(name), path: "/livez", agent: false, rejectUnauthorized: false });
  return await probeFor(request, "response", PROBE_MS, response => response.statusCode === 200) ?? false;
}

/**
 * Returns the subject of the certificate at an address, unless a CA is given and has not signed it. No request is sent.
 * @param {string} name @param {string} [ca] @returns {Promise<string | undefined>}
 */
async function fetchSubject(name, ca) {
  const [{ connect }, { isIP }] = await Promise.all([load("tls"), load("net")]);
  const { host, port } = endpointOf(name);
  const options = { host, port, servername: isIP(host) ? "" : host, ca, autoSelectFamily: true };
  const socket = connect({ ...options, rejectUnauthorized: Boolean(ca), checkServerIdentity: () => undefined });
  return probeFor(socket, "secureConnect", PROBE_MS, () => socket.getPeerX509Certificate()?.subject ?? "");
}

/**
 * What a status says about the nodes.
 * @typedef {{ id: string, apiAddress: string | null, address: string, role: string, version: string, alive: boolean,
 *   computeOnly?: boolean }} Member
 * @typedef {{ node?: { id: string }, nodes: Member[], leader: string | null }} Membership
 */

/** A cluster's addresses, CA and token, as `jobnode login` saves them for a user, and a node keeps them in its data. */
class Login {
  /** @type {string[]} */
  nodes = [];
  ca = "";
  /**
   * The addresses that the cluster does not know as its own, such as public ones. Undefined for a login from before 0.28, which
   * has only saved the address that it has used, as the first.
   * @type {string[] | undefined}
   */
  #via;

  /** @param {string} folder an absolute path @param {boolean} isOfUser */
  constructor(folder, isOfUser) {
    this.folder = folder;
    this.isOfUser = isOfUser;
  }

  /** @param {string} folder @param {boolean} isOfUser @returns {Promise<Login>} */
  static async read(folder, isOfUser) {
    const login = new Login((await load("path")).resolve(folder), isOfUser);
    login.nodes = (await readText(`${folder}/nodes`)).match(/\S+/g) ?? [];
    if (login.nodes.length === 0 || !areHttps(login.nodes)) {
      throw new TypeError(`${folder} has no list of HTTPS addresses. Run 'jobnode login' again, or 'jobnode logout'.`);
    }
    login.ca = await readCa(`${folder}/ca.pem`);
    const { existsSync } = await load("fs");
    if (existsSync(`${folder}/via`) || existsSync(`${folder}/client`)) {
      login.#via = (await readIfPresent(`${folder}/via`)).match(/\S+/g) ?? [];
    }
    return login;
  }

  /** A sentence for errors, since the user may have forgotten where the address came from. @returns {string} */
  get origin() {
    return this.isOfUser ? `This is the cluster at ${this.nodes[0]}, from 'jobnode login'; 'jobnode logout' forgets it.`
      : `This is the node whose data is in ${this.folder.replace(/.credentials$/, "")}.`;
  }

  /**
   * Whether these addresses are saved ones, or lead to its cluster. A node's own login is for that node alone.
   * @param {string[]} names @returns {Promise<boolean>}
   */
  async isFor(names) {
    const urls = [...new Set(names.map(httpsUrlOf))], saved = this.nodes.map(httpsUrlOf);
    if (urls.every(url => saved.includes(url))) return true;
    if (this.isOfUser) return (await Promise.all(urls.map(url => fetchSubject(url, this.ca)))).some(Boolean);
    return urls.length === 1 && await this.isNodeAt(urls[0]) === true;
  }

  /**
   * Whether this is the login of the node there; undefined if no node answers. This only chooses, and verifies nothing.
   * @param {string} name @returns {Promise<boolean | undefined>}
   */
  async isNodeAt(name) {
    const subject = await fetchSubject(name), { X509Certificate } = await load("crypto");
    if (subject !== undefined) return subject === new X509Certificate(await readCa(`${this.folder}/node.pem`)).subject;
    return await isLive("http", name) ? false : undefined;
  }

  /**
   * Saves the current voters in place of the earlier ones. The address that has just answered comes first.
   * @param {string} reporter @param {Membership} status @returns {Promise<void>}
   */
  async follow(reporter, status) {
    const voters = status.nodes.filter(node => node.role !== "worker").map(node => node.apiAddress ?? "");
    if (!status.leader || voters.length === 0) return;
    const saved = this.nodes, reached = [...saved, ...voters].filter(node => node && httpsUrlOf(node) === reporter);
    // A new leader may not know every address yet, and those that it knows may be out of reach.
    const kept = reached.length > 0 && voters.every(Boolean) ? [] : saved;
    // The login may be read-only, or gone. The next client then learns the addresses again.
    if (!this.#via) {
      this.#via = saved.slice(0, 1).filter(node => !voters.includes(node));
      await this.#save("via", this.#via).catch(() => {});
    }
    const nodes = [...new Set([...reached, ...this.#via, ...voters, ...kept])].filter(Boolean).slice(0, MAX_SAVED_NODES);
    if (nodes[0] === saved[0] && nodes.length === saved.length && nodes.every(node => saved.includes(node))) return;
    this.nodes = nodes;
    await this.#save("nodes", nodes).catch(() => {});
  }

  /** @param {string} name @param {string[]} nodes @returns {Promise<void>} */
  async #save(name, nodes) {
    const { chmod, rename, rm, writeFile } = await load("fs/promises");
    const temporary = `${this.folder}/${name}.${await newKey()}`;
    try {
      await writeFile(temporary, `${nodes.join("\n")}\n`, { flag: "wx", flush: true });
      // The folder is private. Its owner must be able to read what root has written.
      await chmod(temporary, 0o644);
      if (await readCa(`${this.folder}/ca.pem`) === this.ca) await rename(temporary, `${this.folder}/${name}`);
    } finally {
      await rm(temporary, { force: true });
    }
  }
}

/**
 * What this machine remembers about an enrolled node. The texts are empty if the file is damaged. `isPresent` says that this user
 * can read the node's credentials in `directory`.
 * @typedef {{ port: number, listen: string, directory: string, isPresent: boolean, isDeleted?: boolean }} NodeRecord
 */

/** Finds the login for the addresses that the user has named, if any. All clients follow the same rules. */
class LoginLookup {
  /** For errors: why a login that exists is not used. */
  hint = "";
  /** The user's token may be for a recorded node, so another at its address gets it only if it asks for one. */
  withholdsToken = false;
  #names;
  #hasCa;
  #isToken;
  #data = variable("JOBNODE_DATA_DIR");
  #ofUser;
  #working = "jobnode-data/credentials";
  /** @type {NodeRecord[]} */
  #records = [];

  /** @param {string[]} names @param {boolean} hasCa @param {(text: string) => boolean} isToken */
  constructor(names, hasCa, isToken) {
    this.#isToken = isToken;
    this.#names = names;
    this.#hasCa = hasCa;
    const home = variable("XDG_CONFIG_HOME") || variable("APPDATA") || (variable("HOME") && `${variable("HOME")}/.config`);
    this.#ofUser = home ? [`${home}/jobnode/login`] : [];
  }

  /** @returns {Promise<Login | undefined>} */
  async find() {
    const [{ existsSync }, { resolve }] = await Promise.all([load("fs"), load("path")]);
    const named = this.#data && await realPathOf(this.#data);
    const meant = (await readRecords()).filter(record => !named || record.directory === named);
    const latest = [...new Map(meant.map(record => [record.directory, record])).values()].reverse();
    // The nodes that scripts have deleted must not hide the machine's own.
    this.#records = latest.filter(each => latest.length === 1 || each.port === endpointOf(DEFAULT_NODE).port || !each.isDeleted);
    for await (const folder of this.#listFolders()) {
      if (!existsSync(`${folder}/nodes`)) continue;
      let reason = await this.#findObjection(folder);
      if (!reason) {
        const login = await Login.read(folder, this.#ofUser.includes(folder));
        if (await login.isFor(this.#names)) {
          await this.#warnOfOtherNode(login);
          return login;
        }
        reason = "none of its nodes answers at that address";
      }
      this.hint ||= `The login in ${resolve(folder)} is not used, because ${reason}.`;
    }
    if (this.#names.length === 0 && !this.#hasCa) await this.#requireNoRecord();
    return undefined;
  }

  /** @returns {AsyncGenerator<string>} */
  async *#listFolders() {
    if (this.#data) {
      yield* [`${this.#data}/credentials`, ...this.#ofUser];
      return;
    }
    yield* [...this.#ofUser, "/var/lib/jobnode/credentials", this.#working];
    yield* (await this.#chooseRecords()).filter(record => record.isPresent).map(record => `${record.directory}/credentials`);
  }

  /**
   * Without an address: the node on the default port, or else the only one. A script's own node comes before the latter.
   * @returns {Promise<NodeRecord[]>}
   */
  async #chooseRecords() {
    const { port } = endpointOf(this.#names[0] ?? DEFAULT_NODE), onPort = this.#records.filter(record => record.port === port);
    // Records with one address are of nodes that take turns there, or of cloned machines that share a home.
    /** @param {NodeRecord[]} records */
    const countAddresses = records => new Set(records.map(record => record.listen)).size;
    if (this.#names.length > 0 || (onPort.length > 0 && countAddresses(onPort.filter(each => each.isPresent)) < 2)) return onPort;
    if (countAddresses(this.#records) !== 1) return [];
    const hasOtherDefault = !this.#data && ((await listIfPresent("jobnode-data")).length > 0 || await isDefaultOpen());
    return hasOtherDefault ? [] : this.#records;
  }

  /** @param {string} folder @returns {Promise<string | undefined>} */
  async #findObjection(folder) {
    if (this.#hasCa) return "a CA is given";
    if (!areHttps(this.#names)) return "the address is not for HTTPS";
    if (this.#ofUser.includes(folder)) {
      // The container image sets the variable even if no node runs.
      const namesNode = this.#data && (this.#data !== "/data" || (await listIfPresent("/data")).length > 0);
      return namesNode && this.#names.length === 0 ? "JOBNODE_DATA_DIR is set" : undefined;
    }
    if (folder === this.#working && !this.#data) {
      const { lstatSync } = await load("fs");
      if (!["jobnode-data", folder].every(path => trustedUsers().has(lstatSync(path).uid))) {
        return "it belongs to another user, and JOBNODE_DATA_DIR does not name it";
      }
    }
    const nodes = await readText(`${folder}/nodes`), recorded = [];
    for (const { directory } of this.#records.filter(record => record.isPresent && !this.#data)) {
      const other = `${directory}/credentials`;
      if (await readIfPresent(`${other}/nodes`) === nodes) recorded.push(await realPathOf(other));
    }
    if (recorded.length === 0) return undefined;
    // A record may be stale, so the node that answers decides.
    const login = await Login.read(folder, false), isOwn = await login.isNodeAt(login.nodes[0]);
    if (isOwn === undefined && !recorded.includes(await realPathOf(folder))) {
      return "this machine has recorded another node at its address";
    }
    return isOwn === false ? "another node answers at its address" : undefined;
  }

  /**
   * If a recorded node is meant but has no login, only a node without TLS can still be used in its place.
   * @returns {Promise<void>}
   */
  async #requireNoRecord() {
    const chosen = await this.#chooseRecords(), isOnDefault = chosen[0]?.port === endpointOf(DEFAULT_NODE).port;
    this.withholdsToken = isOnDefault && !this.#data && await isLive("http", DEFAULT_NODE);
    if (this.withholdsToken) return chosen[0].isPresent ? this.#warnOfStoppedNode(chosen[0]) : undefined;
    const directories = this.#records.map(record => record.directory).filter(Boolean).join(" and ");
    const reason = ` ${this.hint}`.trimEnd();
    if (directories) {
      this.hint = `This machine's records name ${directories}. To use such a node, set JOBNODE_DATA_DIR to it.${reason}`;
    }
    for (const { port } of chosen.slice(0, 1)) {
      this.hint = `This machine's node on port ${port} has no credentials that this user can read. `
        + `'jobnode status' says what to do.${reason}`;
      if (this.#data || isOnDefault) throw new Error(this.hint);
    }
  }

  /** @param {NodeRecord} record @returns {Promise<void>} */
  async #warnOfStoppedNode({ directory }) {
    const notice = `this machine's node in ${directory} is not running, and another answers at ${DEFAULT_NODE}, without TLS.`;
    if (this.#isToken((await readIfPresent(`${directory}/credentials/token`)).trim())) {
      throw new Error(`${notice} It does not get that node's token.`);
    }
    warn(`${notice} That one is used.`);
  }

  /** @param {Login} login @returns {Promise<void>} */
  async #warnOfOtherNode(login) {
    if (this.#names.length > 0 || this.#data || login.nodes.join() === DEFAULT_NODE || !await isDefaultOpen()) return;
    const isLiveNode = await isLive("http", DEFAULT_NODE) || await isLive("https", DEFAULT_NODE);
    if (isLiveNode && !await fetchSubject(DEFAULT_NODE, login.ca)) {
      warn(`the node at ${DEFAULT_NODE} is not used. ${login.origin}`);
    }
  }
}

/** Root, this user, and the one who ran sudo. On Windows, every file's owner is 0. @returns {Set<number>} */
const trustedUsers = () => new Set([0, globalThis.process.geteuid?.() || Number(variable("SUDO_UID")) || 0]);

/** The machine's folders, this user's, and under sudo those of both users. @returns {Promise<string[]>} */
async function listRecordFolders() {
  const state = variable("XDG_STATE_HOME"), user = globalThis.process.geteuid?.();
  if (user === undefined) return [state || variable("LOCALAPPDATA")].filter(Boolean).map(each => `${each}/jobnode`);
  const accounts = (await readIfPresent("/etc/passwd")).split("\n").map(line => line.split(":"));
  /** @param {number} id */
  const homeOf = id => accounts.find(account => account[2] === `${id}`)?.[5] ?? "";
  const states = [state.startsWith("/") ? state : `${variable("HOME") || homeOf(user)}/.local/state`];
  if (user === 0 && trustedUsers().size > 1) states.push(...[...trustedUsers()].map(id => `${homeOf(id)}/.local/state`));
  return [MACHINE_RECORDS, `${MACHINE_RECORDS}/users`, ...states.map(each => `${each}/jobnode`)];
}

/** Returns this machine's records that no other user can have planted, the oldest first. @returns {Promise<NodeRecord[]>} */
async function readRecords() {
  const { lstat } = await load("fs/promises");
  /** @type {{ writtenAt: number, record: NodeRecord }[]} */
  const found = [];
  for (const folder of await listRecordFolders()) {
    for (const name of (await listIfPresent(folder)).filter(each => /^node-\d+-[^-]{8}$/.test(each))) {
      const file = await lstat(`${folder}/${name}`).catch(ignoreAbsence);
      if (!file?.isFile() || (folder !== MACHINE_RECORDS && !trustedUsers().has(file.uid))) continue;
      const record = await readRecord(`${folder}/${name}`, Number(name.split("-")[1]));
      if (record) found.push({ writtenAt: file.mtimeMs, record });
    }
  }
  return found.sort((a, b) => a.writtenAt - b.writtenAt).map(each => each.record);
}

/**
 * Returns undefined for the record of another machine that shares this home.
 * @param {string} path @param {number} port @returns {Promise<NodeRecord | undefined>}
 */
async function readRecord(path, port) {
  const [, head = "", directory = ""] = /^(.*?)\ndata-dir (.*)\n$/s.exec(await readIfPresent(path)) ?? [];
  const isDamaged = !(await load("path")).isAbsolute(directory) || directory.includes("\0");
  if (isDamaged) return { port, listen: "", directory: "", isPresent: false };
  const { listen, cluster, machine, mount = "" } = Object.fromEntries(head.split("\n").map(line => line.split(/ (.*)/)));
  if (!path.startsWith(`${MACHINE_RECORDS}/`) && machine !== await readMachineId()) return undefined;
  const isPresent = await readCluster(`${directory}/credentials`) === cluster;
  return { port, listen, directory: await realPathOf(directory), isPresent, isDeleted: await isDeleted(directory, mount) };
}

/**
 * Whether a directory is gone although its disk is mounted.
 * @param {string} directory @param {string} mount @returns {Promise<boolean>}
 */
async function isDeleted(directory, mount) {
  const { lstat } = await load("fs/promises");
  const [found] = await Promise.allSettled([lstat(directory)]);
  if (found.status === "fulfilled" || found.reason.code !== "ENOENT") return false;
  const [top, parent] = await Promise.all([mount, `${mount}/..`].map(path => lstat(path).catch(ignoreAbsence)));
  return Boolean(top && parent && (top.dev !== parent.dev || top.ino === parent.ino));
}

/** The XXH32 of the system's ID, which has 32 digits; empty if there is none. @returns {Promise<string>} */
async function readMachineId() {
  const digits = utf8((await readIfPresent("/etc/machine-id")).trim());
  if (digits.length !== 32) return "";
  const prime1 = 2654435761, prime2 = 2246822519, prime3 = 3266489917;
  /** @param {number} value @param {number} bits */
  const rotate = (value, bits) => value << bits | value >>> (32 - bits);
  const lanes = [prime1 + prime2, prime2, 0, -prime1], words = new DataView(digits.buffer, digits.byteOffset);
  for (let i = 0; i < 8; i++) {
    lanes[i % 4] = Math.imul(rotate(lanes[i % 4] + Math.imul(words.getUint32(4 * i, true), prime2), 13), prime1);
  }
  let mixed = [1, 7, 12, 18].reduce((sum, bits, i) => sum + rotate(lanes[i], bits), digits.length);
  for (const [shift, factor] of [[15, prime2], [13, prime3], [16, 1]]) mixed = Math.imul(mixed ^ mixed >>> shift, factor);
  return (mixed >>> 0).toString(16).padStart(8, "0");
}

// ---- Requests ----

/**
 * A `fetch` for what that of Node.js cannot do: trust only one CA without affecting the whole program, use a new connection, or
 * in version 18, try all addresses of a name. It follows no redirect.
 * @param {string} url @param {RequestInit} options
 * @param {{ agent?: import("node:https").Agent | false }} connection An `agent` of false opens a new connection.
 * @param {number} [connectMs] How long connecting may take.
 * @returns {Promise<Response>}
 */
async function fetchOver(url, options, connection, connectMs) {
  const scheme = url.startsWith("https:") ? "https" : "http";
  const [http, { pipeline }, { buffer }] = await Promise.all([load(scheme), load("stream/promises"), load("stream/consumers")]);
  const { method, headers, body } = new Request(url, options);
  const settings = { ...connection, autoSelectFamily: true, method, headers: Object.fromEntries(headers) };
  const response = await new Promise((resolve, reject) => {
    const request = http.request(url, { ...settings, signal: options.signal ?? undefined });
    request.on("response", resolve).on("error", reject);
    if (connectMs) {
      const timer = setTimeout(() => request.socket?.connecting && request.destroy(new Error("timed out")), connectMs);
      request.on("close", () => clearTimeout(timer));
    }
    pipeline(body ?? [], request).catch(reject);
  });
  const content = await buffer(response);
  return new Response(content.length > 0 ? content : null, { status: response.statusCode, headers: response.headers });
}

const newKey = async () => {
  // Node.js 18 has no global `crypto`.
  const random = globalThis.crypto ?? (await load("crypto")).webcrypto;
  return Array.from(random.getRandomValues(new Uint8Array(16)), byte => byte.toString(16)).join("-");
};

/** The "once:" prefix makes the first response final, even if empty, so a delayed duplicate cannot remove results. */
const newPullKey = async () => `once:${await newKey()}`;

/** @param {number} least @param {number} most */
const randomBetween = (least, most) => least + Math.random() * (most - least);

/**
 * Retry-After is seconds or an HTTP date. The delay is capped at a minute in case of clock skew, and has jitter.
 * @param {string | null} retryAfter
 */
function retryDelayMs(retryAfter) {
  const text = retryAfter ?? "";
  const ms = /^\d+(\.\d+)?$/.test(text) ? 1000 * Number(text) : Date.parse(text) - Date.now();
  if (Number.isNaN(ms)) return randomBetween(500, 1000);
  return Math.min(60000, Math.max(0, ms)) + randomBetween(100, 200);
}

/** 501 means that the cluster has an older voter, so retrying does not help. @param {number} status */
const isTransient = status => status === 408 || status === 429 || (status >= 500 && status !== 501);

/** Whether the cluster has rejected a request, as opposed to leaving its outcome open. @param {unknown} error */
const isFinal = error => error instanceof Refused && !isTransient(error.status);

/** A proxy may limit the request size. @param {unknown} error */
const isTooLarge = error => error instanceof Refused && error.status === 413;

/** @param {number} status @param {string} location @param {string} reason */
const redirectError = (status, location, reason) => new Refused(status, "redirected",
  `The request was redirected to ${location} (HTTP ${status}), but ${reason}. Give the client the node's final address.`);

/**
 * Returns the URL to which a redirect leads, or throws Refused if it must not be followed.
 * @param {string} method @param {string} url @param {Response} response @param {number} redirects
 */
function follow(method, url, { status, headers }, redirects) {
  const location = headers.get("Location") ?? "";
  let target;
  try {
    target = new URL(location, url);
  } catch {
    throw redirectError(status, location, "that is not a URL");
  }
  if (!/^https?:$/.test(target.protocol) || target.username || target.password) {
    throw redirectError(status, target.href, "that is not the address of a node");
  }
  const keepsMethod = { 301: method !== "POST", 302: method !== "POST", 303: method === "GET", 307: true, 308: true }[status];
  if (!keepsMethod) throw redirectError(status, target.href, `a ${method} cannot follow that status`);
  if (redirects > MAX_REDIRECTS) throw redirectError(status, target.href, "the redirects do not end");
  return target.href;
}

/**
 * Whether the node lacks a route, a parameter or a field. This library sends none that a current node lacks.
 * @param {Refused} error
 */
const isUnknownToNode = ({ kind, message }) =>
  ["path-unknown", "method-not-allowed"].includes(kind) || /^Unknown (parameter|field)/.test(message);

// A worker thread that renews leases while the program blocks the event loop. Each message resets the timer of the lease that it
// names. Like the main thread, it uses a discovered address only if the status there has a known node ID, and it trusts
// the same certificates. For a message with `states`, it hands back the results that wait or have failed. For one with a `claim`,
// it repeats a pull whose response the main thread cannot read, and hands back its results.
const RENEWER_SOURCE = `
  const read = (url, options, body) => new Promise((resolve, reject) => require("node:" + url.split(":")[0])
    .request(url, options, resolve).on("error", reject).end(body))
    .then(async response => ({ isOk: response.statusCode < 300, text: await require("node:stream/consumers").text(response) }));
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
        const probe = await read(address + "/status", { ...options, signal: AbortSignal.timeout(${PROBE_MS}) });
        const { node, nodes } = JSON.parse(probe.text);
        if (![node, ...nodes].some(({ id }) => ids.has(id))) return false;
      }
      return read(address + target, { ...options, method, signal: AbortSignal.timeout(everyMs) }, body);
    };
    const send = async (target = path, body) => {
      for (const address of addresses) {
        const response = await sendTo(address, target, body).catch(() => false);
        if (response.isOk) return response;
      }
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
  /** In order of arrival. @type {Set<(value?: unknown) => void>} */
  #queue = new Set();

  /** @param {number} size */
  constructor(size) {
    this.#free = size;
  }

  /** @template T @param {() => Promise<T>} call @param {Deadline} limit @returns {Promise<T>} */
  run(call, limit = NO_DEADLINE) {
    return this.runOr(call, limit, () => limit.fail());
  }

  /**
   * Calls `otherwise` instead if no slot becomes free within the limit.
   * @template T @param {() => Promise<T>} call @param {Deadline} limit @param {() => Promise<T>} otherwise @returns {Promise<T>}
   */
  async runOr(call, limit, otherwise) {
    if (this.#free > 0) {
      this.#free--;
    } else {
      /** @type {(value?: unknown) => void} */
      let begin = () => {};
      const turn = new Promise(resolve => { begin = resolve; });
      this.#queue.add(begin);
      await within(turn, limit.allowanceMs, limit.signal);
      if (this.#queue.delete(begin)) return otherwise();
    }
    try {
      return await call();
    } finally {
      // Node.js reuses a connection only in the next turn of its event loop. An earlier request would open another one.
      (globalThis.setImmediate ?? queueMicrotask)(() => this.#release());
    }
  }

  #release() {
    const [next] = this.#queue;
    if (this.#queue.delete(next)) next();
    else this.#free++;
  }
}

const fileSlots = new Semaphore(100);
const requestSlots = new Semaphore(100);
// Long polls have their own slots, so that they starve nothing. So has the upkeep of leases, so that nothing starves it.
const longPollSlots = new Semaphore(300);
const upkeepSlots = new Semaphore(50);
// Waits for jobs leave some long polls to pulls.
const waitSlots = new Semaphore(250);

/**
 * A body that can be read repeatedly: in memory, or in blocks. Its size only extends the timeout.
 * @typedef {{ type: string, size: number } & ({ body: Blob, blocks?: undefined } | { blocks: Blocks })} Body
 */

/** @typedef {() => AsyncIterable<Uint8Array>} Blocks */

/** @typedef {{ body?: Blob | string, blocks?: Blocks, isText?: boolean }} Content */

/** @typedef {(url: string, options: RequestInit) => Promise<Response>} Fetcher */

/** A request has had its whole timeout. */
class NoResponse extends Error {}

/**
 * Sends one request. Each chunk read from `blocks` resets the timeout, so that slow uploads do not fail.
 * @param {Fetcher} fetcher @param {string} url @param {number} timeoutMs
 * @param {Content & { method: string, headers: HeadersInit, signal?: AbortSignal }} request
 */
async function send(fetcher, url, timeoutMs, { blocks, isText, signal, ...options }) {
  signal?.throwIfAborted();
  const stop = new AbortController(), abort = () => stop.abort(signal?.reason);
  const timer = setTimeout(() => stop.abort(new NoResponse(`no response within ${timeoutMs / 1000} s`)), timeoutMs);
  if (signal) abortListenersOf(signal).add(abort);
  async function* read() {
    for await (const block of blocks?.() ?? []) {
      timer.refresh();
      yield block;
    }
  }
  // Without `redirect` and `window`, Node.js buffers the whole body in memory.
  /** @type {object | undefined} */
  const upload = blocks && { body: read(), duplex: "half", redirect: "error", window: null };
  try {
    // A browser hides a redirect that it is told not to follow.
    const response = await fetcher(url, { redirect: isNode ? "manual" : "follow", ...options, ...upload, signal: stop.signal });
    const content = !response.ok ? response.json().catch(() => {}) : isText ? response.text() : response.json();
    return { response, json: await content };
  } finally {
    clearTimeout(timer);
    if (signal) abortListenersOf(signal).delete(abort);
  }
}

/**
 * Sends single requests with the client's token and CA.
 *
 * A login's CA signs for one cluster only, so the names in a certificate do not matter then: NAT may hide a node's own.
 * A compute-only node is trusted only at the addresses that the user has named.
 */
class Http {
  /** @type {Login | undefined} */
  login;
  /** Whether the token is sent only once a node has asked for one. */
  withholdsToken = false;
  /** The origins of the addresses that the user has named. @type {string[]} */
  #named;
  /** @type {string | undefined} */
  #token;
  #tokenFile = "";
  /** @type {string | URL | undefined} */
  #caFile;
  /** @type {string | undefined} */
  #ca;
  /**
   * Keep the connections that trust the CA, by whether their address is named.
   * @type {Map<boolean, import("node:https").Agent>}
   */
  #agents = new Map();
  /** Whether `fetch` goes on to a name's next address if one is silent. */
  #triesAllAddresses = true;

  /** @param {string | undefined} token @param {string | URL | undefined} caFile @param {string[]} named */
  constructor(token, caFile, named) {
    this.#named = named.map(url => new URL(url).origin);
    this.#token = token;
    this.#caFile = caFile;
  }

  /** @returns {{ headers: [string, string][], ca?: string, named: string[], checksName: boolean }} */
  get credentials() {
    const trust = { ca: this.#ca, named: this.#named, checksName: !this.login };
    return { headers: this.#token && !this.withholdsToken ? [["Authorization", `Bearer ${this.#token}`]] : [], ...trust };
  }

  /** @param {string} text @returns {boolean} */
  isToken(text) {
    return text !== "" && text === this.#token;
  }

  /** Reads the token and the CA, before the first request. */
  async configure() {
    if (isNode) this.#triesAllAddresses = Boolean((await load("net")).getDefaultAutoSelectFamily?.());
    if (this.#token == null) {
      const file = variable("JOBNODE_TOKEN_FILE");
      this.#token = await findToken(file);
      this.#tokenFile = file && (await load("path")).resolve(file);
    }
    this.#token &&= this.#token.trim();
    // The error for an invalid header would quote it.
    if (/[^ -~]/.test(this.#token || "")) throw new TypeError("The token has a character that no token has: copy it again.");
    if (this.#caFile) this.#ca = await readCa(this.#caFile);
  }

  /**
   * Returns a copy, so that no request that is under way without TLS gets the login's token.
   * @param {Login} login @param {string[]} named @returns {Promise<Http>}
   */
  async withLogin(login, named) {
    const other = new Http(this.#token ?? await findToken(`${login.folder}/token`), undefined, named);
    other.login = login;
    other.#ca = login.ca;
    other.#tokenFile = this.#tokenFile;
    return other;
  }

  /**
   * Repeats the request only if its token was refused and has changed since, or after a redirect that keeps its method. The token
   * goes only to the origin of `url`. `isFresh` asks for a new connection, which a browser cannot do.
   * @param {string} url @param {number} timeoutMs
   * @param {Content & { method: string, headers: Headers, isFresh?: boolean, signal?: AbortSignal }} request
   */
  async send(url, timeoutMs, { headers, isFresh = false, ...options }) {
    /** @type {Fetcher} */
    const fetcher = (target, init) => this.#fetch(target, init, isFresh);
    for (let target = url, redirects = 0, redirectStatus = 0, maySendToken = true; ;) {
      const token = this.withholdsToken ? undefined : this.#token;
      const authorized = [...headers, ...maySendToken ? this.credentials.headers : []];
      const answer = await send(fetcher, target, timeoutMs, { ...options, headers: authorized }).catch(error => {
        if (isFresh || error?.cause?.message !== "unexpected redirect") throw error;
      });
      if (!answer) {
        // `fetch` does not say where a streamed upload was redirected.
        isFresh = true;
        continue;
      }
      const { response, json } = answer, { status } = response;
      if (status >= 300 && status < 400 && response.headers.has("Location")) {
        target = follow(options.method, target, response, ++redirects);
        redirectStatus = status;
        maySendToken &&= new URL(target).origin === new URL(url).origin;
        continue;
      }
      if (response.redirected && options.method === "POST" && !response.ok && isUnknownToNode(toRefused(status, json))) {
        throw redirectError(status, response.url, "the browser turned the POST into a GET");
      }
      if ((status === 401 || status === 403) && token && !maySendToken) {
        throw redirectError(redirectStatus, target, "the token is not sent to another origin");
      }
      if (status !== 401) return answer;
      this.withholdsToken = false;
      await this.#reloadToken();
      if (this.#token === token) return answer;
    }
  }

  /** @param {string} url @param {RequestInit} options @param {boolean} isFresh */
  #fetch(url, options, isFresh) {
    if (this.#ca && url.startsWith("https:")) return this.#fetchWithCa(url, options, isFresh);
    if (isFresh && isNode) return fetchOver(url, options, { agent: false });
    if (!this.#triesAllAddresses && !/^[\d.]+$|^\[/.test(new URL(url).hostname)) return fetchOver(url, options, {});
    return fetch(url, options);
  }

  /** @param {string} url @param {RequestInit} options @param {boolean} isFresh @returns {Promise<Response>} */
  async #fetchWithCa(url, options, isFresh) {
    const [{ Agent }, tls] = await Promise.all([load("https"), load("tls")]);
    const isNamed = this.#named.includes(new URL(url).origin);
    /** @param {string} host @param {import("node:tls").PeerCertificate} certificate @returns {Error | undefined} */
    const checkServerIdentity = (host, certificate) => {
      if (certificate.subject?.OU === "compute-only" && !isNamed) {
        return Object.assign(new Error("it is a compute-only node"), { code: "CERT_COMPUTE_ONLY" });
      }
      return this.login ? undefined : tls.checkServerIdentity(host, certificate);
    };
    const trust = { ca: this.#ca, checkServerIdentity };
    if (!this.#agents.has(isNamed)) this.#agents.set(isNamed, new Agent({ ...trust, keepAlive: true }));
    const agent = isFresh ? new Agent(trust) : this.#agents.get(isNamed);
    return fetchOver(url, options, { agent }, this.login && SAVED_CONNECT_MS);
  }

  async #reloadToken() {
    if (!this.#tokenFile) return;
    try {
      this.#token = await findToken(this.#tokenFile);
    } catch (error) {
      warn(`the token was refused, and its file cannot be read again: ${messageOf(error)}`);
    }
  }
}

/**
 * Chooses the address for the next request. The given addresses come first, and define the cluster.
 *
 * Another cluster may listen at a discovered address, as when the given one is a tunnel. So the client moves there only after a
 * probe has found a node ID that it knows.
 */
class Nodes {
  given;
  /** @type {string[]} */
  #discovered = [];
  http;
  #current;
  /** @type {Set<string>} */
  #ids = new Set();
  /** @type {Set<string>} */
  #foreign = new Set();
  /** The addresses that have failed in this round. @type {Set<string>} */
  #failed = new Set();
  /** Whether an address has failed since the last success. */
  #isFailing = false;
  /** @type {Promise<void> | undefined} */
  #search;
  #awaitsSearch = false;
  #returnAt = 0;

  /** @param {string[]} given @param {Http} http */
  constructor(given, http) {
    this.given = given;
    this.http = http;
    this.#current = given[0];
  }

  get hasAnswered() {
    return this.#ids.size > 0;
  }

  /** @returns {boolean} */
  get knowsOthers() {
    return this.known.addresses.length > 1 || this.#ids.size > 1;
  }

  /** `addresses` begins with the current one. */
  get known() {
    return { addresses: [...new Set([this.#current, ...this.given, ...this.#discovered])], given: this.given, ids: this.#ids };
  }

  /** @param {Deadline} limit */
  async choose(limit) {
    if (this.#search && this.#awaitsSearch) {
      await within(this.#search, Math.min(3 * PROBE_MS + 1000, limit.at - performance.now()), limit.signal);
    }
    if (!this.given.includes(this.#current) && performance.now() >= this.#returnAt) {
      this.#returnAt = performance.now() + RETURN_MS;
      this.#find(this.given).then(found => { this.#current = found ?? this.#current; });
    }
    return this.#current;
  }

  /**
   * Adopts the nodes that may vote. Returns false instead for a status from a discovered address in another cluster.
   * @param {string} reporter @param {Membership} status
   */
  learn(reporter, { node, nodes, leader }) {
    const ids = [node, ...nodes].flatMap(each => each?.id || []);
    const isSameCluster = ids.some(id => this.#ids.has(id));
    if (!isSameCluster && !this.given.includes(reporter)) {
      if (!this.#foreign.has(reporter)) warn(`${reporter} belongs to another cluster, so it is not used.`);
      this.#foreign.add(reporter);
      return false;
    }
    const advertised = nodes.filter(each => !each.computeOnly).map(each => each.apiAddress ?? "");
    const addresses = advertised.filter(Boolean).map(address => urlOf(address, new URL(reporter).protocol));
    // A node without a leader, or a new leader, may not know every node yet.
    const isPartial = !leader || nodes.length === 0 || !advertised.every(Boolean);
    if (isSameCluster && isPartial) {
      ids.push(...this.#ids);
      addresses.push(...this.#discovered);
    }
    this.#ids = new Set(ids);
    this.#discovered = [...new Set(addresses)].filter(address => !this.given.includes(address));
    return true;
  }

  /** @param {string} node */
  succeed(node) {
    if (node !== this.#current) return;
    this.#failed.clear();
    this.#isFailing = false;
  }

  /** Moves on from an address, unless a concurrent request already has. @param {string} failed @param {boolean} responded */
  failOver(failed, responded) {
    if (failed !== this.#current) return;
    this.#isFailing = true;
    this.#failed.add(failed);
    const wasGiven = this.given.includes(failed);
    const untried = this.given.find(node => !this.#failed.has(node));
    if (wasGiven && untried) {
      this.#current = untried;
      return;
    }
    for (const node of this.given) this.#failed.delete(node);
    if (wasGiven) this.#current = this.given[0];
    // What responds may be a load balancer, whose nodes are out of reach. It is retried while they are probed.
    this.#awaitsSearch = !(wasGiven && responded);
    this.#search ??= this.#move(wasGiven).finally(() => { this.#search = undefined; });
  }

  /** @param {boolean} wasGiven */
  async #move(wasGiven) {
    let found = await this.#find(wasGiven ? [] : this.given);
    found ??= await this.#find(this.#discovered.filter(node => !this.#failed.has(node)));
    if (!found) {
      const tried = this.#discovered.filter(node => this.#failed.has(node));
      for (const node of tried) this.#failed.delete(node);
      found = await this.#find(tried);
    }
    if (this.#isFailing && (found || !wasGiven)) {
      this.#returnAt = performance.now() + RETURN_MS;
      this.#current = found ?? this.given[0];
    }
  }

  /**
   * Probes some of the addresses at once, and returns the first that may be used.
   * @param {string[]} addresses @returns {Promise<string | undefined>}
   */
  #find(addresses) {
    const start = Math.floor(Math.random() * addresses.length);
    const sample = [...addresses.slice(start), ...addresses.slice(0, start)].slice(0, MAX_PROBES);
    return Promise.any(sample.map(node => this.#probe(node))).catch(() => undefined);
  }

  /** Returns the address if it may be used, and throws otherwise. @param {string} node */
  async #probe(node) {
    // After a timeout, the `fetch` of Node.js would keep connecting, and thus keep the process alive.
    const request = { method: "GET", headers: new Headers({ Accept: "application/json" }), isFresh: true };
    const { response, json } = await this.http.send(`${node}/status`, PROBE_MS, request);
    if (!response.ok || !this.learn(node, json)) throw new Error(`${node} is not a node of this cluster.`);
    return node;
  }
}

/** @param {string | string[]} nodes */
function splitAddresses(nodes) {
  const names = [nodes].flat().flatMap(node => node.split(/[\s,]+/)).filter(node => node);
  if (names.length === 0) throw new TypeError("The node address is empty: specify one, such as 127.0.0.1:5000.");
  // Before any other check, whose error would quote a part of the password.
  if (names.some(node => CREDENTIALS.test(node.replace(/^\w+:\/\//, "")))) {
    throw new TypeError("A node's address cannot have a user or password: remove them, and pass a token.");
  }
  return names;
}

/** @typedef {Error & { code?: string, cause?: any }} Failure */

/** A response tells more than a rejected certificate, and that more than silence. @param {Failure} failure @returns {number} */
function rankOf(failure) {
  if (failure instanceof Refused) return 2;
  return /CERT|UNABLE_TO_/.test((failure.cause ?? failure).code ?? "") ? 1 : 0;
}

/** Reports each outage once, however many requests meet it, and then its end. */
class OutageReport {
  #beganAt = Infinity;
  #isReported = false;

  /** @param {string} failure @param {boolean} isUrgent */
  add(failure, isUrgent) {
    this.#beganAt = Math.min(this.#beganAt, performance.now());
    if (this.#isReported || (!isUrgent && performance.now() - this.#beganAt < MIN_OUTAGE_MS)) return;
    this.#isReported = true;
    warn(`${failure} Retrying.`);
  }

  end() {
    if (this.#isReported) warn("the cluster answers again.");
    this.#beganAt = Infinity;
    this.#isReported = false;
  }
}

/**
 * @typedef {Content & { key?: string | Promise<string>, type?: string, size?: number, wait?: number, limit?: Deadline,
 *   ownJobs?: boolean, prefer?: string, isUpkeep?: boolean, findRejection?: (json: any) => Refused | undefined,
 *   onSuccess?: (response: Response) => void }} CallSettings
 */

/** The transport of a `Cluster`: it repeats each request, on one node or another, until there is a final answer. */
class Connection {
  /** The addresses that the user gave, if any. */
  #names;
  #hasCa;
  /** @type {Promise<void> | undefined} */
  #configured;
  /** Why a login is not used, until a request has succeeded without it. */
  #hint = "";
  #nodes;
  #retryTimeoutMs;
  #discoverAt = 0;
  /** The discovery in progress. It yields false if its own caller gave up. @type {Promise<boolean> | undefined} */
  #discovery;
  #isSupported = false;
  #report = new OutageReport();
  /** The first failure since any request last succeeded, and the latest. @type {{ since: number, error: Error } | undefined} */
  #outage;
  /** @type {Set<string>} */
  #warnings = new Set();

  /**
   * @param {string | string[] | undefined} nodes @param {string | undefined} token @param {string | URL | undefined} caFile
   * @param {number} retryTimeout in seconds
   */
  constructor(nodes, token, caFile, retryTimeout) {
    if (caFile && !isNode) throw new TypeError("caFile needs Node.js: add the CA to the browser's trusted certificates instead.");
    this.#names = nodes === undefined ? [] : splitAddresses(nodes);
    this.#hasCa = Boolean(caFile);
    const given = this.#listGiven([DEFAULT_NODE], caFile ? "https:" : "http:");
    this.#nodes = new Nodes(given, new Http(token, caFile, given));
    this.#retryTimeoutMs = 1000 * retryTimeout;
  }

  /** What errors say about a login. @returns {string} */
  get #origin() {
    return ` ${this.#nodes.http.login?.origin ?? this.#hint}`.trimEnd();
  }

  /** @param {string[]} defaults @param {string} scheme @returns {string[]} */
  #listGiven(defaults, scheme) {
    const urls = (this.#names.length > 0 ? this.#names : defaults).map(node => urlOf(node, scheme));
    // Node.js 18 tries only the first address of a host name, which for localhost may be ::1.
    return [...new Set(urls.flatMap(url => [url.replace("http://localhost:", "http://127.0.0.1:"), url]))];
  }

  /** This must precede the first request, since a constructor cannot await files. */
  async #configure() {
    await this.#nodes.http.configure();
    if (isNode) await this.#findLogin();
  }

  /** @returns {Promise<void>} */
  async #findLogin() {
    const { http } = this.#nodes, lookup = new LoginLookup(this.#names, this.#hasCa, text => http.isToken(text));
    const login = http.login ?? await lookup.find();
    if (login && !http.login) {
      const given = this.#listGiven(login.nodes, "https:");
      this.#nodes = new Nodes(given, await http.withLogin(login, this.#names.length > 0 || !login.isOfUser ? given : []));
    }
    this.#hint = login ? "" : lookup.hint;
    http.withholdsToken = lookup.withholdsToken;
  }

  /** @param {Nodes} nodes @param {string} reporter @param {Membership} status @returns {Promise<void>} */
  async #learn(nodes, reporter, status) {
    if (!nodes.learn(reporter, status)) throw new Error(`${reporter} belongs to another cluster.`);
    const { login } = nodes.http;
    if (!login?.isOfUser) return;
    await login.follow(reporter, status);
    nodes.given = this.#listGiven(login.nodes, "https:");
  }

  /** What a worker thread needs to send requests of its own. */
  getTarget() {
    return { ...this.#nodes.known, ...this.#nodes.http.credentials };
  }

  /** @param {string} message */
  warnOnce(message) {
    if (this.#warnings.has(message)) return;
    this.#warnings.add(message);
    warn(message);
  }

  /** @param {Deadline} [limit] @returns {Promise<Status & Membership>} */
  status(limit) {
    return this.call("GET", "/status", {}, { limit });
  }

  /**
   * Retries a request until the retry timeout has passed since its first failure, or until `limit`.
   *
   * The first attempt long-polls for `wait` seconds. A repeat does not, or a healthy poll would count as part of the outage.
   * `findRejection` inspects the JSON of a successful response; a Refused that it returns is handled like an error response.
   * @param {string} method @param {string} path @param {Record<string, unknown>} query
   * @param {CallSettings} settings @returns {Promise<any>} The JSON of the response, whose type the caller declares.
   */
  async call(method, path, query, settings = {}) {
    const { key, type, size = 0, wait = 0, limit = NO_DEADLINE, ownJobs, prefer, isUpkeep, findRejection, onSuccess, ...body } =
      settings;
    const isStatus = path === "/status", { signal } = limit;
    await (this.#configured ??= this.#configure());
    if (!isStatus) await this.#discoverIfDue(limit);
    const headers = new Headers({ Accept: "application/json" });
    if (ownJobs) headers.set("Prefer", "own-jobs");
    if (prefer) headers.append("Prefer", prefer);
    if (type) headers.set("Content-Type", type);
    // fetch accepts only Latin-1 header values, but nodes decode them as UTF-8.
    if (key) headers.set("Idempotency-Key", String.fromCharCode(...utf8(await key)));
    const pollEnd = performance.now() + 1000 * wait;
    let node = "", repeats = 0, isFresh = false, waitMs = 1000 * wait, retryEnd = Infinity;
    /** @type {Map<string, Failure>} */
    const failures = new Map();
    const attempt = async () => {
      const nodes = this.#nodes;
      node = await nodes.choose(limit);
      waitMs = Math.max(0, Math.min(waitMs, pollEnd - performance.now()));
      // Uploads get an extra second per 16 kB.
      const timeoutMs = Math.ceil(Math.min(30000 + waitMs + size / 16, Math.max(limit.allowanceMs, waitMs + limit.minAttemptMs)));
      const url = `${node}${path}?${toQuery({ ...query, ...waitMs > 0 && { wait: time(waitMs / 1000) } })}`;
      const answer = await nodes.http.send(url, timeoutMs, { method, headers, isFresh, signal, ...body });
      // That is a fault of the address, and another one may work.
      if (answer.json?.type === "/problems/https-required") throw new Error(printable(answer.json.detail));
      if (isStatus && answer.response.ok) await this.#learn(nodes, node, answer.json);
      return answer;
    };
    const shortSlots = isUpkeep ? upkeepSlots : requestSlots;
    for (;;) {
      // A node that was down could not show that it belongs to a login.
      if (this.#hint && this.#names.length > 0) await this.#findLogin();
      const slots = waitMs > 0 ? longPollSlots : shortSlots, queuedAt = performance.now();
      /** @type {{ response?: Response, json?: any, error?: any }} */
      const { response, json, error } = await slots.run(() => {
        this.#throwIfOutageLasts(queuedAt);
        return attempt().catch(error => ({ error }));
      }, limit);
      let failure = error;
      if (response) failure = response.ok ? findRejection?.(json) : toRefused(response.status, json);
      if (response && !failure) {
        this.#nodes.succeed(node);
        this.#hint = "";
        this.#outage = undefined;
        // A node without a leader has a status too.
        if (!isStatus) this.#report.end();
        onSuccess?.(response);
        return json;
      }
      // A load balancer may tie each connection to one node.
      const mayBeOld = Boolean(response) && !isStatus && isUnknownToNode(failure) && repeats < OLD_NODE_REPEATS;
      isFresh = mayBeOld && (repeats > 0 || await this.#isMostlyUpgraded(limit));
      if (isFresh) {
        repeats++;
        continue;
      }
      if (response) failure.message += this.#origin;
      if (isFinal(failure)) throw failure;
      // An attempt that the caller has cut short says nothing about the node.
      signal?.throwIfAborted();
      if (limit.hasPassed) throw timeoutError(`The timeout passed before the cluster had answered: ${failure.message}`, failure);
      this.#reportFailure(node, failure);
      // Backpressure is no fault of the address.
      const isBackpressure = failure.status === 429;
      // Whatever answers next may be another cluster, as after a restore.
      if (!isBackpressure) this.#discoverAt = 0;
      const now = performance.now();
      this.#outage = { since: this.#outage?.since ?? now, error: failure };
      waitMs = 0;
      retryEnd = Math.min(retryEnd, now + this.#retryTimeoutMs);
      failures.set(node, failure);
      if (now >= retryEnd) throw this.#chooseFailure(failures, node);
      if (!isBackpressure) this.#nodes.failOver(node, Boolean(response));
      const delayMs = response ? retryDelayMs(response.headers.get("Retry-After")) : randomBetween(100, 200);
      await sleep(Math.min(delayMs, retryEnd - now, limit.at - now), signal);
    }
  }

  /**
   * Returns the most telling failure of the given addresses and the last one, and of equal ones the first.
   * @param {Map<string, Failure>} failures @param {string} last @returns {Failure}
   */
  #chooseFailure(failures, last) {
    const current = [...failures].filter(([address]) => address === last || this.#nodes.given.includes(address));
    const [[node, failure]] = current.sort(([, a], [, b]) => rankOf(b) - rankOf(a));
    if (!this.#origin || failure instanceof Refused) return failure;
    return Object.defineProperty(failure, "message", { value: this.#describeUnreachable(node, failure), writable: true });
  }

  /**
   * Fails a request that has spent its retry timeout queuing behind an outage. Otherwise, thousands of calls to a silent node
   * would each wait for their own timeouts in turn.
   * @param {number} queuedAt
   */
  #throwIfOutageLasts(queuedAt) {
    if (!this.#outage) return;
    const { since, error } = this.#outage;
    if (performance.now() - Math.max(since, queuedAt) > Math.max(1000, this.#retryTimeoutMs)) throw error;
  }

  /**
   * Concurrent requests share one discovery, and its error. If its caller gives up, the next one takes over.
   * @param {Deadline} limit
   */
  async #discoverIfDue(limit) {
    while (!this.#isSupported || performance.now() >= this.#discoverAt) {
      const shared = this.#discovery;
      if (!shared) {
        const own = this.#discover(limit).finally(() => { this.#discovery = undefined; });
        this.#discovery = own.then(() => true, error => limit.hasPassed || limit.signal?.aborted ? false : Promise.reject(error));
        // No other request may be waiting for the error.
        this.#discovery.catch(() => {});
        return own;
      }
      await limit.wait(shared);
      if (await shared) return;
    }
  }

  /** Learns the nodes' addresses, and throws Refused if one of them is too old. @param {Deadline} limit */
  async #discover(limit) {
    // Membership changes, and a new cluster may not know all of its nodes yet.
    this.#discoverAt = performance.now() + (this.#nodes.knowsOthers ? 60000 : 1000);
    const old = (await this.status(limit)).nodes.find(node => node.alive && OUTDATED.test(node.version));
    this.#isSupported = !old;
    if (!old) return;
    throw new Refused(501, "node-outdated", `${old.apiAddress ?? old.address} runs jobnode ${old.version}, and this library `
      + "needs 0.14 or later. Stop all nodes and start them with this library's version, or upgrade the cluster to 0.16 first.");
  }

  /**
   * Whether at least half of the nodes are newer than the oldest, so that a load balancer will soon pick one of them.
   * @param {Deadline} limit
   */
  async #isMostlyUpgraded(limit) {
    const found = (await this.status(limit)).nodes.map(node => /^(\d+)\.(\d+)/.exec(node.version));
    const versions = found.filter(version => version !== null).map(([, major, minor]) => 1e6 * Number(major) + Number(minor));
    const oldest = Math.min(...versions);
    return versions.length > 0 && 2 * versions.filter(version => version === oldest).length <= versions.length;
  }

  /**
   * A timeout is reported at once, as is an address that has never answered. A full queue is no outage.
   * @param {string} node @param {Failure} failure
   */
  #reportFailure(node, failure) {
    const isUrgent = (failure.cause ?? failure) instanceof NoResponse || !this.#nodes.hasAnswered;
    if (!(failure instanceof Refused)) this.#report.add(this.#describeUnreachable(node, failure), isUrgent);
    else if (![429, 507].includes(failure.status)) this.#report.add(`${node}: ${failure.message}`, false);
  }

  /** @param {string} node @param {Failure} error @returns {string} */
  #describeUnreachable(node, error) {
    const cause = error.cause ?? error, { code = "" } = cause;
    const hint = TLS_HINTS.find(([codes]) => codes.test(code))?.[1] ?? "";
    const text = `${node} is unreachable (${messageOf(cause).trim()}).${hint}${this.#origin}`;
    if (!this.#nodes.http.login?.isOfUser) return text;
    return `${text} If all its addresses have changed, run 'jobnode login' with an invitation from `
      + "'jobnode invite client NAME --scopes SCOPE,SCOPE'.";
  }
}

// ---- Data and names ----

/**
 * A job's `Data`. Its kinds are told apart by their properties, because Node.js and browsers have different classes for them.
 * @typedef {any} Input
 */

/** Stands in for a file: URL, which cannot hold a name that is not UTF-8. @param {Uint8Array} rawPath */
const fileAt = rawPath => ({ protocol: "file:", rawPath });

/** Returns the path behind a file: URL or an unread fs.ReadStream. In the latter case, closes the stream. @param {Input} data */
function pathOf(data) {
  if (data.protocol === "file:") return data.rawPath ?? data;
  // Suppress the unhandled 'error' event; the error surfaces when the data is read.
  data.on?.("error", () => {});
  const isWhole = data.path && data.bytesRead === 0 && !data.start && data.end === Infinity;
  return isWhole ? data.destroy().path : undefined;
}

const ALREADY_READ = "This stream or iterator has been read before, and cannot be rewound: open or create it again.";

/** How far this library has read each stream and iterator. @type {WeakMap<object, "partly" | "wholly" | "empty">} */
const reads = new WeakMap();

/** The device and inode of each pipe that was opened by its path, and had data. @type {Set<string>} */
const readPipes = new Set();

/**
 * Returns the items of a source that cannot be rewound, so that a repeated call does not take the rest of an input for all of it.
 * Refuses one that an earlier call has begun, and one that anybody has exhausted. A source that was empty stays valid.
 * @template T @param {AsyncIterable<T> | Iterable<T>} source @returns {Promise<AsyncIterable<T>>}
 */
async function readOnce(source) {
  const earlier = reads.get(source), stream = /** @type {Input} */ (source);
  if (earlier === "partly" || stream.locked) throw new TypeError(ALREADY_READ);
  const isStream = stream.pipe || stream.getReader;
  const isUsed = earlier ? earlier === "wholly" : isNode && isStream && (await load("stream")).Readable.isDisturbed(stream);
  const items = (async function* () {
    let isEmpty = true;
    reads.set(source, "partly");
    for await (const item of source) {
      isEmpty = false;
      yield item;
    }
    reads.set(source, isEmpty && !isUsed ? "empty" : "wholly");
  })();
  if (!isUsed) return items;
  // An object may start over by itself.
  const first = await items.next();
  if (first.done) throw new TypeError(ALREADY_READ);
  return (async function* () {
    yield first.value;
    yield* items;
  })();
}

/**
 * Opens the data for repeated reads. Pipes and streams are first spooled to a temporary file.
 * @param {import("node:fs").PathLike | undefined} path @param {AsyncIterable<string | Uint8Array>} stream
 */
async function openFile(path, stream) {
  const [{ mkdtemp, open, rm, writeFile }, { tmpdir }] = await Promise.all([load("fs/promises"), load("os")]);
  const file = path ? await open(path) : undefined, stats = await file?.stat();
  if (stats?.isFile()) return file;
  const blocks = file ? file.createReadStream() : await readOnce(stream);
  const folder = await mkdtemp(`${tmpdir()}/jobnode-`);
  const copy = await open(`${folder}/data`, "wx+");
  try {
    await rm(folder, { recursive: true });
    await writeFile(copy, blocks);
    const pipe = stats && `${stats.dev} ${stats.ino}`;
    if (pipe && (await copy.stat()).size > 0) readPipes.add(pipe);
    else if (pipe && readPipes.has(pipe)) throw new TypeError(ALREADY_READ);
    return copy;
  } catch (error) {
    await copy.close();
    throw error;
  }
}

/** @param {import("node:fs/promises").FileHandle} file */
async function* readFile(file) {
  for (let position = 0; ;) {
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(1 << 18), 0, 1 << 18, position);
    if (bytesRead === 0) return;
    yield buffer.subarray(0, bytesRead);
    position += bytesRead;
  }
}

/**
 * Returns a job's bytes if it is small; undefined if it is large, or a stream of unknown size.
 * @param {Input} data
 * @returns {Promise<Uint8Array<ArrayBuffer> | undefined>}
 */
async function readSmall(data) {
  if (isNode && data?.protocol === "file:") {
    const { readFileSync, statSync } = await load("fs");
    // For small files, the overhead of async I/O exceeds the read itself.
    const path = pathOf(data), stats = statSync(path);
    return stats.isFile() && stats.size <= SMALL_BYTES ? readFileSync(path) : undefined;
  }
  if (data instanceof Blob) return data.size <= SMALL_BYTES ? new Uint8Array(await data.arrayBuffer()) : undefined;
  const bytes = typeof data === "string" ? utf8(data)
    : ArrayBuffer.isView(data) ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
    : data instanceof ArrayBuffer ? new Uint8Array(data) : undefined;
  // Copy, because a generator may reuse its buffer.
  return bytes && bytes.length <= SMALL_BYTES ? bytes.slice() : undefined;
}

/** The file name of a File or a file: URL. @param {Input} data @returns {string} */
const nameOf = data => data?.protocol === "file:" ? decodeURIComponent(data.pathname.split("/").at(-1)) : data?.name ?? "";

/**
 * Calls `use` with the data as a request body that can be read repeatedly. `slots` limits the number of open files.
 * @template T @param {Input} data @param {(body: Body) => Promise<T>} use @param {Semaphore} [slots] @returns {Promise<T>}
 */
async function withBody(data, use, slots) {
  let type = "application/octet-stream";
  if (data instanceof FormData) {
    const form = new Response(data);
    type = form.headers.get("Content-Type") ?? type;
    data = form.body;
  }
  const isStream = data?.[Symbol.asyncIterator] || data?.next || data?.protocol === "file:";
  if (isNode && (isStream || data?.createReadStream)) {
    const path = isStream && pathOf(data);
    const useFile = async () => {
      const file = isStream ? await openFile(path, data) : data;
      try {
        return await use({ type, size: 1 << 22, blocks: () => readFile(file) });
      } finally {
        if (isStream) await file.close();
      }
    };
    return slots ? slots.run(useFile) : useFile();
  }
  // A Response would take any other object for the text "[object Request]" or the like.
  const isObject = typeof data === "object" && !ArrayBuffer.isView(data);
  if (data == null || Array.isArray(data) || (isObject && /^\[object (?!(ArrayBuffer|Blob|File|ReadableStream)\])/.test(data))) {
    throw new TypeError("The data of a job must be text, bytes, a Blob, a file, a stream or a form. For JSON, use "
      + "JSON.stringify; for a promise, await; for a Request or a Response, its body.");
  }
  const blob = data instanceof Blob ? data : await new Response(data).blob();
  const isLarge = isNode && blob.size > 1 << 22;
  return use(isLarge ? { type, size: 1 << 22, blocks: () => blob.stream() } : { type, size: blob.size, body: blob });
}

/**
 * Undefined for a function that is not computed here. Its data is uploaded, and the node validates the name.
 * @param {string} [hash]
 */
const bitsOf = hash => /^\s*sha-?(256|384|512)\s*$/i.exec(hash || "sha512")?.[1];

/**
 * Hashes bytes, or a body from `withBody`. Returns undefined if only a node can: for a form, and in some browsers.
 * @param {Uint8Array<ArrayBuffer> | Body} content @param {string} hash @param {AbortSignal} [signal]
 * @returns {Promise<string | undefined>}
 */
async function digestOf(content, hash, signal) {
  const bits = bitsOf(hash) ?? 512;
  const isBytes = content instanceof Uint8Array;
  if (!isBytes && content.type.startsWith("multipart/")) return undefined;
  if (isNode) {
    const state = (await load("crypto")).createHash(`sha${bits}`);
    if (isBytes) return state.update(content).digest("hex");
    for await (const block of content.blocks ? content.blocks() : content.body.stream()) {
      signal?.throwIfAborted();
      state.update(block);
    }
    return state.digest("hex");
  }
  if (!globalThis.crypto?.subtle || (!isBytes && (content.blocks || content.size > MAX_WEB_CRYPTO_BYTES))) return undefined;
  const digest = await crypto.subtle.digest(`SHA-${bits}`, isBytes ? content : await content.body.arrayBuffer());
  return Array.from(new Uint8Array(digest), byte => byte.toString(16).padStart(2, "0")).join("");
}

/** Without WebCrypto, FNV-1a stands in: the hash only has to tell senders apart. @param {string} text */
async function shortHash(text) {
  const digest = await digestOf(utf8(text), "sha512");
  return digest?.slice(24, 32)
    ?? utf8(text).reduce((sum, byte) => Math.imul(sum ^ byte, 16777619) >>> 0, 2166136261).toString(16);
}

/** A character of UTF-8 (RFC 3629), or else a single byte, in a string from `binary`. */
const UTF8_UNIT = new RegExp("[\xc2-\xdf][\x80-\xbf]|(?:\xe0[\xa0-\xbf]|\xed[\x80-\x9f]|[\xe1-\xec\xee\xef][\x80-\xbf]"
  + "|(?:\xf0[\x90-\xbf]|[\xf1-\xf3][\x80-\xbf]|\xf4[\x80-\x8f])[\x80-\xbf])[\x80-\xbf]|.", "gs");

/**
 * Replaces each byte that a name cannot hold with ␛ and two hexadecimal digits. `sumLine` reverses this.
 * @param {string} raw The name's bytes, as from `binary`.
 */
function escapeName(raw) {
  if (/^[!-~][ -~]*$/.test(raw)) return raw;
  /** @param {string} bytes @param {string} mark */
  const hexOf = (bytes, mark) =>
    Array.from(bytes, byte => mark + byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")).join("");
  /** @param {string} unit */
  const decode = unit => unit.length > 1 || unit < "\x80" ? decodeURIComponent(hexOf(unit, "%")) : "␛";
  const units = raw.match(UTF8_UNIT) ?? [], characters = units.map(decode);
  if (/^\p{White_Space}+$/u.test(characters.join(""))) return hexOf(raw, "␛");
  return characters.map((character, index) => /[\p{Cc}␛]/u.test(character) ? hexOf(units[index], "␛") : character).join("");
}

/** Cuts off the start of a name that is too long, but not within a character or an escape. @param {string} escaped */
function shorten(escaped) {
  if (3 * escaped.length <= MAX_NAME_BYTES || utf8(escaped).length <= MAX_NAME_BYTES) return escaped;
  const units = escaped.match(/␛..|./gsu) ?? [];
  let start = units.length, room = MAX_NAME_BYTES - utf8(SHORTENED).length;
  while ((room -= utf8(units[start - 1]).length) >= 0) start--;
  return SHORTENED + units.slice(start).join("");
}

/** @param {string} raw The name's bytes, as from `binary`. */
function toName(raw) {
  const escaped = escapeName(raw), stored = shorten(escaped);
  if (stored !== escaped) {
    warn(`a name has more than ${MAX_NAME_BYTES} bytes, so only its end is stored: ${escaped}`);
  }
  return stored;
}

/**
 * Describes what is being sent. `jobnode enqueue` uses the same text, so either can finish or supersede the other's run.
 * @param {string[]} roots
 */
async function toSource(roots) {
  const paths = roots.map(escapeName).sort(), text = paths.join("\0");
  if (paths.length < 2 && shorten(text) === text) return text;
  return shorten(`${paths[0]}${paths.length > 1 ? ` and ${paths.length - 1} more` : ""} (${await shortHash(text)})`);
}

/** Names the file in an error of the file system. @param {Error & { code: string }} error @param {string} raw */
const withPath = (error, raw) => Object.assign(error, { path: escapeName(raw) });

/** Only * and ? are special. @param {string} pattern */
function toRegExp(pattern) {
  const escaped = pattern.replace(/\/+$/, "").replace(/[$()+.[\\\]^{|}]/g, "\\$&");
  return new RegExp(`^${escaped.replaceAll("*", ".*").replaceAll("?", ".")}$`, "su");
}

/**
 * Expands paths as `jobnode enqueue` does. `files` holds each file's path as given, and the one that identifies it. Paths are
 * strings with one character per byte, because file names need not be UTF-8.
 *
 * `source` names the paths however they are spelled, and `listSource` exactly these paths, even if they are a wildcard's.
 * @param {(string | URL | Uint8Array)[]} paths @param {string[]} exclude
 */
async function listFiles(paths, exclude) {
  const [{ readdir, realpath, stat }, { fstatSync, statSync }, { basename, dirname, resolve, sep }, { fileURLToPath }] =
    await Promise.all([load("fs/promises"), load("fs"), load("path"), load("url")]);
  /** @param {string} raw */
  const bytesOf = raw => Buffer.from(raw, "latin1");
  /** @param {string} directory */
  const asPrefix = directory => directory.endsWith(sep) ? directory : directory + sep;
  /** @param {string} path */
  const resolved = path => realpath(bytesOf(path), "latin1").catch(() => resolve(binary(utf8(process.cwd())), path));
  const outputs = [fstatSync(1), fstatSync(2)].filter(output => output.isFile());
  /** @param {string} path */
  function isOutput(path) {
    try {
      // The overhead of async I/O exceeds the call itself.
      const { dev, ino } = statSync(bytesOf(path));
      return outputs.some(output => output.dev === dev && output.ino === ino);
    } catch {
      return false;
    }
  }
  /** @type {FileError[]} */
  const errors = [];
  /** @type {string[]} */
  const links = [];
  const files = [], roots = [];
  const excludes = exclude.map(pattern => ({ pattern, regExp: toRegExp(pattern), isUsed: false }));
  /** @param {string} raw */
  function isExcluded(raw) {
    if (excludes.length === 0) return false;
    const path = escapeName(raw).replace(/\/+$/, "");
    const matching = excludes.filter(({ regExp }) => regExp.test(regExp.source.includes("/") ? path : basename(path)));
    for (const each of matching) each.isUsed = true;
    return matching.length > 0;
  }
  /** @param {string} prefix @param {string[]} found */
  async function walk(prefix, found) {
    const entries = await readdir(bytesOf(prefix), { withFileTypes: true, encoding: "buffer" }).catch(error => {
      errors.push(withPath(error, prefix));
      return [];
    });
    for (const entry of entries) {
      const path = prefix + entry.name.toString("latin1");
      if (isExcluded(path)) continue;
      if (entry.isSymbolicLink()) links.push(path);
      else if (entry.isDirectory()) await walk(path + sep, found);
      else if (!entry.isFile()) errors.push(withPath(Object.assign(new Error("Not a regular file"), { code: "EINVAL" }), path));
      else if (outputs.length === 0 || !isOutput(path)) found.push(path);
      else warn(`skipped ${escapeName(path)}, which is this program's output.`);
    }
    return found;
  }
  /** Returns [DIRECTORY/*] or [DIRECTORY/*.EXTENSION] if the paths are exactly what that matches now. @param {string[]} all */
  async function findWildcard(all) {
    const given = new Set(all), prefix = all[0].slice(0, all[0].lastIndexOf(sep) + 1);
    const names = (await readdir(bytesOf(`${prefix}.`), "latin1").catch(() => [])).filter(name => !name.startsWith("."));
    for (const suffix of ["", ...all[0].slice(prefix.length).match(/\.[^.]+$/) ?? []]) {
      const matches = names.filter(name => name.endsWith(suffix)).map(name => prefix + name);
      const others = matches.filter(path => !given.has(path));
      if (matches.length - others.length === given.size && others.every(isOutput)) {
        return [`${asPrefix(await resolved(`${prefix}.`))}*${suffix}`];
      }
    }
  }
  const all = paths.map(path => Buffer.from(typeof path === "string" || ArrayBuffer.isView(path) ? path : fileURLToPath(path))
    .toString("latin1"));
  for (const given of all) {
    const stats = await stat(bytesOf(given)).catch(() => {}), isDirectory = stats?.isDirectory();
    const root = isDirectory ? await resolved(given) : asPrefix(await resolved(dirname(given))) + basename(given);
    // The real path of a pipe, such as /dev/fd/3, differs from process to process.
    roots.push(!stats || isDirectory || stats.isFile() ? root : given);
    if (isExcluded(given)) continue;
    if (!isDirectory) {
      files.push([given, root]);
      continue;
    }
    const prefix = asPrefix(given);
    for (const file of (await walk(prefix, [])).sort()) files.push([file, asPrefix(root) + file.slice(prefix.length)]);
  }
  if (links.length > 0) {
    warn(`skipped ${count(links.length, "symbolic link")}: ${enumerate(links.sort().map(escapeName))}.`);
  }
  const unused = excludes.filter(each => !each.isUsed).map(each => each.pattern);
  if (unused.length > 0) warn(`exclude matches nothing: ${enumerate(unused)}.`);
  const wildcard = roots.length > 1 ? await findWildcard(all) : undefined;
  return { files, errors, source: await toSource(wildcard ?? roots), listSource: await toSource(roots) };
}

// ---- Sending ----

/** @typedef {(index: number, size: number | undefined) => string | Promise<string>} Keys */

/**
 * A job on its way to the node. `hashing` is set while that goes on in the background.
 * @typedef {{ index: number, name: string, data: Input, path?: string, key?: string, digest?: string,
 *   content?: Uint8Array<ArrayBuffer>, body?: Body, hashing?: Promise<void>, error?: unknown }} NewJob
 */

/**
 * The idempotency keys of an `enqueueMany` call. They equal those of 0.13, so that a run that it began can be resumed.
 *
 * That version sent large jobs and streams individually, and packed small ones into forms of 500 jobs or 8 MiB. A node derives
 * the key of a form's job from the request's key, a NUL and the job's position. A form that a proxy rejected was sent as
 * individual jobs.
 * @param {Connection} connection @param {string} key @param {Deadline} limit @returns {Keys}
 */
function jobKeys(connection, key, limit) {
  const prefix = `${key}`.replace(/^[ \t]+/, "");
  let first = 0, jobs = 0, bytes = 0, wasSplit = false;
  return async (index, size) => {
    const individual = `${prefix}-${index}`;
    if (size === undefined) return individual;
    if (jobs === 0 || jobs === 500 || bytes >= 8 << 20) {
      [first, jobs, bytes] = [index, 0, 0];
      wasSplit = await connection.call("GET", `/jobs/${encodeURIComponent(`key:${individual}`)}`, {}, { limit })
        .then(Boolean, error => error instanceof Refused ? false : Promise.reject(error));
    }
    jobs++;
    bytes += size;
    return wasSplit ? individual : `${prefix}-form-${first}\0${jobs}`;
  };
}

/**
 * Hashes jobs, and submits their digests in chunks. Jobs have either idempotency keys, which `keys` derives from their index and
 * size, or an `origin`. The latter are files: the node derives their keys, a slow one may be overtaken, and an unreadable one
 * does not stop the others.
 */
class Submission {
  /** @type {(string | null)[]} */
  ids = [];
  /** @type {FileError[]} */
  unreadable = [];
  /** The parameters that name the source and the run. @type {{ source: string, run?: string } | undefined} */
  origin;
  /** A request without a response may have created jobs that `ids` lacks. */
  hasSent = false;
  #connection;
  #limit;
  #settings;
  #knowsFunction;
  #keys;
  /** @type {Buffer<ArrayBuffer> | undefined} */
  #buffer;
  /** @type {Set<NewJob>} */
  #slow = new Set();
  /** @type {NewJob[]} */
  #chunk = [];
  #chunkBytes = 0;
  #flushAt = performance.now() + 1000;
  #closed = new AbortController();

  /** @param {Connection} connection @param {{ hash: string }} settings @param {Keys} [keys] */
  constructor(connection, settings, keys, limit = NO_DEADLINE) {
    this.#limit = limit;
    this.#connection = connection;
    this.#settings = settings;
    this.#knowsFunction = Boolean(bitsOf(settings.hash));
    this.#keys = keys;
  }

  /** The IDs of a submission that has succeeded. */
  get accepted() {
    return /** @type {string[]} */ (this.ids);
  }

  /**
   * Unless `isStable` promises that the data outlives the call, it is not read after this method has returned. With `slots`, a
   * file takes one of them and is streamed, so that any number of submissions can run at once.
   * @param {string} name @param {Input} data @param {{ isStable?: boolean, path?: string, slots?: Semaphore }} options
   */
  async add(name, data, { isStable, path, slots }) {
    /** @type {NewJob} */
    const job = { index: this.ids.push(null) - 1, name, data, path };
    try {
      job.digest = this.origin && this.#knowsFunction ? await this.#hashSmallFile(data.rawPath) : undefined;
      job.content = slots || job.digest ? undefined : await readSmall(data);
    } catch (error) {
      return this.#fail(job, error);
    }
    const assignKey = async () => { job.key = await this.#keys?.(job.index, job.content?.length); };
    /** @param {Uint8Array<ArrayBuffer> | Body} content */
    const hash = async content => { job.digest = await digestOf(content, this.#settings.hash, this.#closed.signal); };
    if (job.digest) return this.#accept(job);
    if (job.content) {
      await assignKey();
      await hash(job.content);
    } else if (isStable && await isRereadable(data)) {
      await assignKey();
      job.hashing = withBody(data, hash).catch(error => { job.error = error; }).then(() => { job.hashing = undefined; });
      if (!await this.#waitFor(job)) return;
    } else {
      // The body is gone afterwards, so the job cannot wait for others.
      let isOpen = false;
      return withBody(data, async body => {
        await assignKey();
        await hash(body);
        isOpen = true;
        await this.#append({ ...job, body });
        await this.#flush();
      }, slots).catch(error => isOpen ? Promise.reject(error) : this.#fail(job, error));
    }
    await this.#accept(job);
  }

  /** Submits the remaining jobs. */
  async finish() {
    await this.#collect(0);
    await this.#flush();
  }

  close() {
    this.#closed.abort();
  }

  /**
   * Hashes a small regular file through one buffer, since allocating one per file costs more than the read.
   * @param {Buffer} path @returns {Promise<string | undefined>}
   */
  async #hashSmallFile(path) {
    const { closeSync, openSync, readSync, statSync } = await load("fs"), stats = statSync(path);
    if (!stats.isFile() || stats.size > SMALL_BYTES) return undefined;
    const buffer = this.#buffer ??= Buffer.allocUnsafe(SMALL_BYTES), file = openSync(path, "r");
    try {
      // A file that has grown, or whose size is wrong as in /proc, is left to the general case.
      return readSync(file, buffer) === stats.size ? digestOf(buffer.subarray(0, stats.size), this.#settings.hash) : undefined;
    } finally {
      closeSync(file);
    }
  }

  /** Appends a job, after the slow files that have become ready. @param {NewJob} job */
  async #accept(job) {
    if (this.#slow.size > 0) await this.#collect(MAX_SLOW_FILES);
    await this.#append(job);
  }

  /** Waits for a job's digest, or returns false after setting a slow file aside. @param {NewJob} job */
  async #waitFor(job) {
    await within(job.hashing, 1000);
    if (job.hashing) await this.#flush();
    if (job.hashing && this.origin) {
      this.#slow.add(job);
      await this.#collect(MAX_SLOW_FILES);
      return false;
    }
    if (job.hashing) await this.#limit.wait(job.hashing);
    return true;
  }

  /** Moves slow files to the chunk as their digests are ready, and waits until at most `keep` are left. @param {number} keep */
  async #collect(keep) {
    for (;;) {
      for (const job of this.#slow) if (!job.hashing && this.#slow.delete(job)) await this.#append(job);
      if (this.#slow.size <= keep) return;
      await this.#flush();
      await Promise.race(Array.from(this.#slow, job => job.hashing));
    }
  }

  /**
   * Records an unreadable file. Any other failure ends the submission, after the jobs that precede it.
   * @param {NewJob} job @param {any} error
   */
  async #fail(job, error) {
    if (this.origin && error.syscall) {
      this.unreadable.push(withPath(error, binary(job.data.rawPath)));
      return;
    }
    await this.#flush();
    throw error;
  }

  /** @param {NewJob} job */
  async #append(job) {
    if (job.error) return this.#fail(job, job.error);
    this.#chunk.push(job);
    this.#chunkBytes += job.content?.length ?? 0;
    const isFull = this.#chunk.length === CHUNK_JOBS || this.#chunkBytes >= CHUNK_BYTES;
    if (isFull || performance.now() > this.#flushAt) await this.#flush();
  }

  async #flush() {
    const jobs = this.#chunk;
    [this.#chunk, this.#chunkBytes] = [[], 0];
    this.hasSent ||= jobs.length > 0;
    for (const run of runsOf(jobs, job => Boolean(job.digest))) {
      if (!run[0].digest && !isNode) {
        this.#connection.warnOnce("this browser cannot hash all of the data, so the data is uploaded instead of its digests.");
      }
      await (run[0].digest && this.#knowsFunction ? this.#sendLines(run, false) : this.#sendData(run));
    }
    this.#flushAt = performance.now() + 1000;
  }

  /** @param {NewJob[]} jobs */
  async #sendData(jobs) {
    for (const run of runsOf(jobs, job => Boolean(job.content))) {
      if (run[0].content) await this.#sendLines(run, true);
      else for (const job of run) await this.#upload(job);
    }
  }

  /** @param {NewJob} job */
  async #upload(job) {
    let data = job.content ?? job.data, key = job.key;
    if (job.content && key?.includes("\0")) {
      // A header cannot hold this key, but a form can. Only small jobs have such keys.
      data = new FormData();
      data.set("idempotencyKey", key);
      data.set("data", new Blob([job.content]));
      key = undefined;
    }
    /** @param {Body} body */
    const put = async body => {
      const query = { ...this.#settings, name: job.name, ...this.origin && { ...this.origin, path: job.path } };
      this.ids[job.index] = idOf(await this.#connection.call("PUT", "/enqueue", query, { key, limit: this.#limit, ...body }));
    };
    await (job.body ? put(job.body) : withBody(data, put).catch(error => this.#fail(job, error)));
  }

  /** @param {NewJob[]} jobs @param {boolean} withData */
  async #sendLines(jobs, withData) {
    const body = JSON.stringify(jobs.map(({ content, digest, name, key, path }) => ({
      ...withData && content ? { data: isNode ? Buffer.from(content).toString("base64") : btoa(binary(content)) } : { digest },
      name,
      ...key ? { idempotencyKey: key } : { path },
    })));
    // The response has an ID or a problem for each job. A final problem may apply to all remaining jobs.
    /** @param {{ id: string, status: number, detail: string }[]} entries */
    const findRejection = entries => {
      for (const [line, { index }] of jobs.entries()) this.ids[index] = entries[line]?.id ?? this.ids[index];
      warnOfUnlisted(entries);
      const problem = entries.find(entry => !entry.id);
      return problem && toRefused(problem.status, { ...problem, detail: problem.detail.replace(/^Line \d+: /, "") });
    };
    const query = { ...this.#settings, ...this.origin };
    try {
      const request = { type: "application/json", size: body.length, body, findRejection, limit: this.#limit };
      await this.#connection.call("POST", "/jobs", query, request);
    } catch (error) {
      if (!isTooLarge(error) || (jobs.length === 1 && !withData)) throw error;
      if (jobs.length === 1) return this.#upload(jobs[0]);
      await this.#sendLines(jobs.slice(0, jobs.length >> 1), withData);
      await this.#sendLines(jobs.slice(jobs.length >> 1), withData);
    }
  }
}

/** Splits a list wherever the value of `kindOf` changes. @template T @param {T[]} items @param {(item: T) => unknown} kindOf */
function runsOf(items, kindOf) {
  /** @type {T[][]} */
  const runs = [];
  for (const item of items) {
    const last = runs.at(-1);
    if (last && kindOf(last[0]) === kindOf(item)) last.push(item);
    else runs.push([item]);
  }
  return runs;
}

/** @param {Input} data */
async function isRereadable(data) {
  if (isNode && data?.protocol === "file:") return (await load("fs")).statSync(pathOf(data), { throwIfNoEntry: false })?.isFile();
  return data instanceof Blob || typeof data === "string" || ArrayBuffer.isView(data);
}

/** Tells the cluster that a batch has more to come. Does nothing without a batch. */
class SenderLease {
  #connection;
  /** The parameters that tie a file to this sender. @type {{ source: string, run?: string }} */
  origin;
  #batch;
  #isRegistered = false;
  /** A registration without a response may have taken effect. */
  #mayBeRegistered = false;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  /** @type {import("node:worker_threads").Worker | null | undefined} */
  #renewer;
  /** @type {Promise<boolean> | undefined} */
  #heartbeat;

  /** @param {Connection} connection @param {string | null | undefined} batch @param {string} source */
  constructor(connection, batch, source) {
    this.#connection = connection;
    this.#batch = batch;
    this.origin = { source };
  }

  /**
   * `mayBlock` says that the program may keep the event loop busy, as a generator does while it computes the next job. A finished
   * run supersedes the earlier ones of its source.
   * @param {number | undefined} files
   * @param {{ mayBlock?: boolean, isRun?: boolean, replace?: boolean, limit?: Deadline }} options
   */
  async start(files, { mayBlock = false, isRun = false, replace = false, limit }) {
    if (!this.#batch) return;
    const query = { lease: "10s", ...files && { files } };
    // By this hash, a cluster without tokens recognizes the machine at a new address.
    const asRun = isRun
      && { run: await newKey(), machine: await shortHash((await load("os")).hostname().split(".")[0].toLowerCase()) };
    const request = { ...query, ...asRun, ...replace && { replace: "true" } };
    this.#mayBeRegistered = true;
    const { run, warning } = await this.#send("POST", request, limit).catch(async error => {
      this.#mayBeRegistered = !isFinal(error);
      if (!isRun || !["parameter-invalid", "node-outdated"].includes(error.kind)) throw error;
      if (replace) {
        throw new Error("replace needs jobnode 0.22 on every voter and on the node that you ask. "
          + "Upgrade the cluster, or use a new batch.", { cause: error });
      }
      await this.#send("POST", query);
      return { warning: "until every node runs jobnode 0.18, a batch keeps listing files that were deleted or have changed." };
    });
    if (run) this.origin.run = run;
    if (warning) warn(warning);
    this.#isRegistered = true;
    this.#timer = setInterval(() => { this.#heartbeat = this.#trySend("PUT", { lease: "10s" }); }, 2500);
    this.#timer.unref?.();
    this.#renewer = mayBlock ? await startRenewer() : null;
    const renewal = new URLSearchParams({ batch: this.#batch, ...this.origin, lease: "10s" });
    this.#renewer?.postMessage({ ...this.#connection.getTarget(), method: "PUT", path: `/senders?${renewal}`, everyMs: 3000 });
  }

  /** Says that every job has been sent, and returns what that has changed. @param {Deadline} [limit] */
  async finish(limit) {
    const report = this.#isRegistered ? await this.#send("DELETE", {}, limit) : {};
    this.#isRegistered = false;
    return report;
  }

  /**
   * Leaves an unfinished batch incomplete at once, rather than when the lease expires. Best effort. With `withdraw`, removes the
   * sender instead, and returns whether it is gone.
   */
  async stop({ withdraw = false } = {}) {
    clearInterval(this.#timer);
    this.#renewer?.terminate();
    // A heartbeat in flight would revive the lease.
    if (this.#isRegistered) await this.#heartbeat;
    if (withdraw) return !this.#mayBeRegistered || await this.#trySend("DELETE", {});
    if (this.#isRegistered) await this.#trySend("PUT", { lease: "0" });
    return false;
  }

  /** @param {string} method @param {Record<string, unknown>} query */
  #trySend(method, query) {
    return this.#send(method, query, new Deadline({ at: performance.now() + 2000 })).then(() => true, () => false);
  }

  /** @param {string} method @param {Record<string, unknown>} query @param {Deadline} [limit] */
  #send(method, query, limit) {
    const settings = { limit, isUpkeep: method === "PUT" };
    return this.#connection.call(method, "/senders", { batch: this.#batch, ...this.origin, ...query }, settings);
  }
}

// ---- Cluster ----

let hasWarnedOfResults = false;

export class Cluster {
  #connection;
  /** Failed pulls that may have removed results. @type {{ batch: string, client?: string, key: string }[]} */
  #unresolvedPulls = [];
  /** Failed `enqueueMany` calls without a key. @type {{ batch?: string | null, id: string }[]} */
  #stoppedSenders = [];
  /** Keys of failed `enqueueMany` calls that had read jobs. @type {Set<string>} */
  #unfinishedKeys = new Set();

  /**
   * `nodes`: one or more nodes, as "host:port" or URL, from which the client discovers the others; or a load balancer.
   * `token`: an API token. `caFile`, in Node.js: the certificate of a private CA, which also makes HTTPS the default.
   * Where these are undefined, they come from JOBNODE_NODE, JOBNODE_TOKEN_FILE or JOBNODE_TOKEN, and JOBNODE_CA, or else from
   * what `jobnode login` has saved, as in the CLI.
   * `retryTimeout`: how many seconds to keep retrying a request before throwing; `patience` is its old name.
   * @param {string | string[]} [nodes] @param {ClusterOptions} [options]
   */
  constructor(nodes = variable("JOBNODE_NODE") || undefined, options = {}) {
    const { token, caFile = variable("JOBNODE_CA"), patience, retryTimeout = patience ?? 60 } =
      checked("Cluster", options, ["token", "caFile", "retryTimeout", "patience"]);
    if (patience !== undefined && variable("NODE_PENDING_DEPRECATION") === "1") {
      warn("the option patience is now called retryTimeout.");
    }
    this.#connection = new Connection(nodes, token, caFile, retryTimeout);
  }

  /**
   * Enqueues a job and returns its ID. Repeating the call with the same `key`, even after a restart, creates no duplicate.
   *
   * A file of any size can be passed as a file: URL, an open file or a stream. Only the digest is sent, except for short text and
   * bytes, and for FormData, whose file the node hashes. With `proof`, the cluster keeps the job's checkpoints, which the `proof`
   * method returns. `hash` is sha512 (the default) or sha256. A stream that an earlier call has read is refused.
   * @param {Data} data @param {number | string} iterations
   * @param {{ name?: string | null, key?: string, batch?: string | null, priority?: number, proof?: boolean, hash?: Hash }}
   *   options
   * @returns {Promise<string>}
   */
  async enqueue(data, iterations, options = {}) {
    const { name, key } = checked("enqueue", options, ["name", "batch", "priority", "key", "proof", "hash"]);
    const settings = settingsOf(iterations, options);
    if ((typeof data === "string" ? data.length : Object(data).byteLength) <= TINY_BYTES) {
      const query = { ...settings, name: name ?? "" };
      /** @param {Body} body */
      const put = body => this.#connection.call("PUT", "/enqueue", query, { key: key || newKey(), ...body });
      return idOf(await withBody(data, put));
    }
    // As a header, which is how uploads send it, the key loses surrounding white space.
    const keys = async () => `${await key || await newKey()}`.replace(/^[ \t]+|[ \t]+$/g, "");
    const submission = new Submission(this.#connection, settings, keys);
    await submission.add(`${name ?? ""}`, data, { slots: fileSlots });
    await submission.finish();
    return submission.accepted[0];
  }

  /**
   * Enqueues many jobs and returns their IDs in input order. This is much faster than calling `enqueue` in a loop, except for
   * streams and open files.
   *
   * Each job is data as for `enqueue`, or a [name, data] pair. For a File or file: URL, the name defaults to the file name.
   * The first failure throws an EnqueueError, and so does an abort of `signal`. Repeating the call with the same jobs and `key`
   * creates only the missing ones. If the call had no key, use that of its error.
   *
   * After a failure, the `batch` is incomplete until such a repeat succeeds. Without a key, this client's next call for the batch
   * also completes it.
   * @param {Iterable<Data | readonly [string, Data]> | AsyncIterable<Data | readonly [string, Data]>} jobs
   * @param {number | string} iterations
   * @param {{ key?: string, signal?: AbortSignal, batch?: string | null, priority?: number, proof?: boolean, hash?: Hash }}
   *   options
   * @returns {Promise<string[]>}
   */
  async enqueueMany(jobs, iterations, options = {}) {
    const { batch, signal } = checked("enqueueMany", options, ["batch", "priority", "key", "proof", "hash", "signal"]);
    const input = /** @type {Input} */ (jobs);
    if (typeof jobs === "string" || ArrayBuffer.isView(jobs) || !(input?.[Symbol.iterator] ?? input?.[Symbol.asyncIterator])) {
      throw new TypeError("enqueueMany takes a collection of jobs, such as an array or a Map. For one, use enqueue.");
    }
    const items = input.next || input.pipe || input.getReader ? await readOnce(jobs) : jobs;
    const random = await newKey(), newId = await shortHash(random);
    const stopped = options.key ? undefined : this.#stoppedSenders.find(sender => sender.batch === batch);
    const key = `${options.key || `generated:${stopped?.id ?? newId}:${random}`}`;
    const [, id, prefix] = GENERATED_KEY.exec(key) ?? [];
    this.#stoppedSenders = this.#stoppedSenders.filter(sender => sender.batch !== batch || sender.id !== id);
    const source = id ? `enqueueMany without a key (${id})` : `enqueueMany with key ${await shortHash(key)}`;
    const limit = new Deadline({ signal });
    /** @type {Keys} */
    const keys = id ? index => `${prefix}-${index}` : jobKeys(this.#connection, key, limit);
    const submission = new Submission(this.#connection, settingsOf(iterations, options), keys, limit);
    const sender = new SenderLease(this.#connection, batch, source);
    // A generator may change a file or a buffer once it is resumed.
    const size = input.length ?? input.size, isStable = size !== undefined;
    const addAll = async () => {
      for await (const job of items) {
        signal?.throwIfAborted();
        const [name, data] = Array.isArray(job) ? job : [nameOf(job), job];
        await submission.add(toName(binary(utf8(name ?? ""))), data, { isStable });
      }
    };
    try {
      await sender.start(size, { mayBlock: !isStable, limit });
      // An abort need not wait for a generator or a stream that has stalled.
      await limit.wait(addAll());
      await submission.finish();
      if (this.#unfinishedKeys.has(key) && submission.ids.length === 0 && !isStable) {
        throw new TypeError("The failed call with this key had jobs, and this one has none: produce them again.");
      }
      await sender.finish(limit);
    } catch (error) {
      submission.close();
      if (submission.ids.length > 0) this.#unfinishedKeys.add(key);
      // A first call that has certainly created nothing should leave no trace in the batch.
      const isVoid = id === newId && !submission.ids.some(job => job) && (!submission.hasSent || isFinal(error));
      const isWithdrawn = await sender.stop({ withdraw: isVoid });
      if (id && batch && !isWithdrawn) this.#stoppedSenders.push({ batch, id });
      throw Object.assign(new EnqueueError(error, submission.ids), { key });
    }
    await sender.stop();
    this.#unfinishedKeys.delete(key);
    return submission.accepted;
  }

  /**
   * Enqueues files, and directories recursively in sorted order, as `jobnode enqueue` does. Returns the IDs in that order. Needs
   * Node.js.
   *
   * A job is named after its path as given. Repeating the call creates jobs only for files that are new or have changed. Once it
   * succeeds, the `batch` lists these paths as it has sent them, and the other jobs of earlier calls are superseded. With
   * `replace`, so are all your other jobs in the batch. If a folder has no files but the batch lists earlier ones, as when its
   * disk is not mounted, an EnqueueError is thrown.
   *
   * `exclude` leaves out files and directories by name, or by whole path if a pattern has a slash. Only * and ? are special.
   * Symbolic links within directories are skipped with a warning. A file that cannot be read does not stop the others, but then
   * an EnqueueError is thrown, and the `batch` is incomplete until a call with the same paths succeeds.
   * @param {string | URL | Uint8Array | Iterable<string | URL | Uint8Array>} paths @param {number | string} iterations
   * @param {{ exclude?: string | Iterable<string>, replace?: boolean, batch?: string | null, priority?: number, proof?: boolean,
   *   hash?: Hash }} options
   * @returns {Promise<string[]>}
   */
  async enqueueFiles(paths, iterations, options = {}) {
    const optionError = findOptionError("enqueueFiles", options, [...JOB_SETTINGS, "exclude", "replace"]);
    if (optionError) throw new TypeError(optionError);
    if (!isNode) throw new TypeError("enqueueFiles needs Node.js. In a browser, pass File objects to enqueueMany.");
    const isOne = typeof paths === "string" || paths instanceof URL || ArrayBuffer.isView(paths);
    const { batch, exclude, replace } = options, patterns = typeof exclude === "string" ? [exclude] : [...exclude ?? []];
    const { files, errors, source, listSource } =
      await listFiles(isOne ? [/** @type {Input} */ (paths)] : [...paths], patterns);
    if (replace && !(batch && source)) throw new TypeError("replace needs a batch, and at least one path to send to it.");
    if (batch && files.length + errors.length === 0) warn(`there are no files to send, so batch ${batch} stays as it is.`);
    if (!source) return [];
    const submission = new Submission(this.#connection, settingsOf(iterations, options));
    const sender = new SenderLease(this.#connection, batch, source);
    submission.unreadable = errors;
    let isAllSent = false;
    try {
      await sender.start(new Set(files.map(([, path]) => path)).size, { isRun: true, replace });
      submission.origin = sender.origin;
      for (const [file, path] of files) {
        await submission.add(toName(file), fileAt(Buffer.from(file, "latin1")), { isStable: true, path: escapeName(path) });
      }
      await submission.finish();
      if (errors.length > 0) throw errors[0];
      isAllSent = true;
      // Up to 0.17, a wildcard's sender was named after its paths.
      if (batch && listSource !== source) await this.#connection.call("DELETE", "/senders", { batch, source: listSource });
      reportRun(await sender.finish(), batch);
      return submission.accepted;
    } catch (error) {
      throw new EnqueueError(error, submission.ids, errors, isAllSent);
    } finally {
      submission.close();
      await sender.stop();
    }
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
   * @param {number} top @param {{ batch?: string, client?: string, lease?: number, wait?: number, key?: string }} options
   * @returns {Promise<Result[]>}
   */
  async pull(top = 100, options = {}) {
    const { lease, wait = 0, key } = checked("pull", options, ["batch", "client", "lease", "wait", "key"]);
    const source = sourceOf(options);
    const limit = consumerLimits.get(key);
    if (key) return sendPull(this.#connection, top, source, lease, { key, wait, limit, isUpkeep: Boolean(limit) });
    for (let left = wait, end = performance.now() + 1000 * wait; ; await sleep(200)) {
      const found = lease == null ? await this.#take(top, source, left)
        : await sendPull(this.#connection, top, source, lease, { key: await newPullKey(), wait: left });
      // A poll ends early if it had to be repeated.
      left = (end - performance.now() - 200) / 1000;
      if (found.length > 0 || !(left > 0)) return found;
    }
  }

  /**
   * Pulls without a lease. The results of failed pulls come first.
   * @param {number} top @param {{ batch: string, client?: string }} source @param {number} wait
   */
  async #take(top, source, wait) {
    for (;;) {
      const index = this.#unresolvedPulls.findIndex(({ batch, client }) => batch === source.batch && client === source.client);
      const isRetry = index >= 0;
      const { key } = isRetry ? this.#unresolvedPulls.splice(index, 1)[0] : { key: await newPullKey() };
      try {
        const found = await sendPull(this.#connection, top, source, null, { key, wait: isRetry ? 0 : wait });
        if (found.length > 0 || !isRetry) return found;
      } catch (error) {
        this.#unresolvedPulls.push({ ...source, key });
        // Concurrent requests may share an error, and each pull needs its own key.
        throw Object.assign(copyOf(/** @type {Error} */ (error)), { key });
      }
    }
  }

  /**
   * Acknowledges leased results, so that they are not redelivered. Returns the IDs, omitting those that are unknown or were
   * already acknowledged.
   * @param {string | string[]} ids @returns {Promise<string[]>}
   */
  async ack(ids) {
    const left = [ids].flat(), limit = consumerLimits.get(ids);
    const done = [];
    while (left.length > 0) done.push(...await settle(this.#connection, "/ack", {}, left.splice(0, 4096), { limit }));
    return done;
  }

  /**
   * Calls `handler(result, signal)` for each result, and acknowledges the result once its promise has been fulfilled.
   *
   * Returns after `count` successes, or once `signal` has aborted and the running handlers have ended. Up to `concurrency`
   * handlers run at once. Leases are renewed meanwhile.
   *
   * If the handler throws, `onFailure(result, error)` is called, or else a warning is printed. The result is delivered again
   * after `retryDelay` seconds, and after twice as long each time. An error from `onFailure` ends the call.
   * @param {Handler} handler @param {ProcessOptions} options
   */
  async process(handler, options = {}) {
    const known = ["concurrency", "count", "batch", "client", "lease", "retryDelay", "onFailure", "signal"];
    const optionError = findOptionError("process", options, known);
    if (optionError) throw new TypeError(optionError);
    const { concurrency = 1, lease = 60, retryDelay = 1, onFailure } = options;
    const count = options.count ?? Infinity, signal = options.signal ?? new AbortController().signal;
    if (typeof handler !== "function") throw new TypeError("process takes a function, which it calls with each result.");
    if (/GeneratorFunction$/.test(Object(handler)[Symbol.toStringTag])) throw new TypeError(NOT_A_PLAIN_FUNCTION);
    if (onFailure != null && typeof onFailure !== "function") throw new TypeError("onFailure must be a function.");
    if (!(Number.isInteger(concurrency) && concurrency >= 1)) {
      throw new RangeError("concurrency must be a whole number, and at least 1.");
    }
    if (!(count === Infinity || (Number.isInteger(count) && count >= 0))) {
      throw new RangeError("count must be a whole number, and at least 0. For no limit, omit it.");
    }
    if (!(retryDelay >= 0 && retryDelay <= MAX_LEASE)) throw new RangeError(`retryDelay must be from 0 to ${MAX_LEASE} seconds.`);
    if (!(lease > 0)) {
      throw new RangeError("lease must be a number of seconds. Without a lease, a result whose handler fails would be lost.");
    }
    if (options.batch === null) throw new TypeError("batch must be a name. For the results of all batches, omit it.");
    const consumer = this.#consumer(sourceOf(options), { count, lease, retryDelay, signal });
    await Promise.all(Array.from({ length: concurrency }, () => runHandlers(consumer, handler, onFailure, signal)));
    await consumer.close();
  }

  /**
   * Yields `count` results as they complete. Deprecated unless `count` is Infinity: use `process`.
   *
   * A result counts as processed when the loop asks for the next one. If the loop ends otherwise, the current result counts as
   * failed, so `ack` it before a `break`. But the last of `count` results is acknowledged however the loop ends, unless it has
   * been delivered before. Leases, retries and warnings are those of `process`.
   * @param {number} count @param {{ batch?: string, client?: string, lease?: number }} options @returns {AsyncGenerator<Result>}
   */
  async * results(count, options = {}) {
    const { lease = 60 } = checked("results", options, ["batch", "client", "lease"]);
    if (count !== Infinity && !hasWarnedOfResults) {
      hasWarnedOfResults = true;
      const message = "results(count) acknowledges its last result even if the loop's body fails. "
        + "Use process(handler, { count }).";
      if (isNode) process.emitWarning(`jobnode: ${message}`, "DeprecationWarning");
      else warn(message);
    }
    const consumer = this.#consumer(sourceOf(options), { count: Number(count), lease, outlastsOutages: true });
    try {
      for (let result; (result = await consumer.next()); count--) {
        const { deliveries = 1 } = result;
        if (deliveries > 2) {
          warn(`${describeResult(result)} was not processed in ${deliveries - 1} deliveries. If it fails again, it is `
            + `${describeRetry(result, consumer.backoff(result))}. To drop it, acknowledge it.`);
        }
        let isProcessed = count === 1 && deliveries === 1;
        try {
          yield result;
          isProcessed = true;
        } finally {
          consumer.finish(result, isProcessed ? undefined : consumer.backoff(result));
        }
      }
    } finally {
      await consumer.close();
    }
  }

  /** @param {{ batch: string, client?: string }} source @param {ConsumerSettings} settings */
  #consumer(source, settings) {
    return new Consumer(this, this.#connection, source, {
      findStall: limit => this.#findStall(source, limit),
      countRetries: limit => this.#countRetries(source, limit),
    }, settings);
  }

  /** @param {{ batch: string, client?: string }} source @param {Deadline} limit @returns {Promise<number>} */
  async #countRetries({ batch, client }, limit) {
    if (batch) {
      return (await this.#batch(batch, client ? { client } : {}, scopeOf({ allClients: true }), limit)).awaitingRetry ?? 0;
    }
    /** @type {{ name: string, awaitingRetry?: number }[]} */
    const rows = await this.#connection.call("GET", "/clients", {}, { limit });
    return rows.filter(({ name }) => !client || name === client).reduce((sum, row) => sum + (row.awaitingRetry ?? 0), 0);
  }

  /**
   * Says why results may never come, or returns undefined.
   * @param {{ batch: string, client?: string }} source @param {Deadline} limit
   */
  async #findStall({ batch, client }, limit) {
    /** @type {Record<string, string>} */
    const owner = client ? { client } : {};
    const batches = batch ? [await this.#batch(batch, owner, scopeOf({ allClients: true }), limit)]
      : await this.#listBatches({ unfinished: true }, owner, scopeOf(owner), limit);
    if (batch && batches[0].state === "paused") return `batch ${batch} is paused. Waiting until it is resumed.`;
    const incomplete = batches.find(({ state }) => state === "incomplete");
    if (incomplete) return `${describeIncomplete(incomplete)} Still waiting for results.`;
    /** @param {Record<string, string>} filter @returns {Promise<Job | undefined>} */
    const findJob = async filter => {
      const query = { ...owner, ...batch && { batch }, ...filter, limit: 1 };
      return (await this.#connection.call("GET", "/jobs", query, { ownJobs: !batch, limit })).jobs[0];
    };
    const job = await findJob({ state: "pending" }) ? undefined : await findJob({ state: "cancelled", order: "newest" });
    return job && `job ${job.name ?? job.id} was cancelled, and no job is unfinished. Waiting for new jobs.`;
  }

  /** Returns a job's state without pulling its result. @param {string} job @returns {Promise<Job>} */
  read(job) {
    return this.#connection.call("GET", `/jobs/${encodeURIComponent(job)}`, {});
  }

  /**
   * Waits until the job is finished, and warns if it is paused. After `timeout` seconds, throws a DOMException named
   * TimeoutError. Once `signal` aborts, ends its request, and throws the signal's reason.
   * @param {string} job @param {{ timeout?: number, signal?: AbortSignal }} options @returns {Promise<Job>}
   */
  async wait(job, options = {}) {
    const { timeout = Infinity, signal } = checked("wait", options, ["timeout", "signal"]);
    const start = performance.now(), end = start + 1000 * timeout;
    /** @type {Job | undefined} */
    let last;
    /** @param {Deadline} limit @returns {Promise<Job>} */
    const poll = limit => {
      /** @param {number} seconds */
      const read = seconds => this.#connection.call(
        "GET", `/jobs/${encodeURIComponent(job)}`, {}, { wait: Math.min(seconds, (end - performance.now()) / 1000), limit });
      // If other waits have all places, this one looks at once, and again whenever its age has doubled.
      const now = performance.now(), at = last ? Math.min(end, now + Math.min(now - start + 50, 10000)) : now;
      // The first poll is short, so that a pause is reported early.
      return waitSlots.runOr(() => read(last ? 20 : 2), new Deadline({ at, minAttemptMs: 0, signal }), () => read(0));
    };
    for (;;) {
      const { found, cause } = await look(poll, end, last, signal);
      if (found.state !== "pending" && found.state !== "running") return found;
      if (found.paused && !last?.paused) warnOfPause(`job ${job}`);
      if (performance.now() >= end) throw timeoutError(`The job is still ${found.state} after ${timeout} s.`, cause);
      last = found;
    }
  }

  /**
   * Returns the proof of a completed job that was enqueued with `proof: true`, as `jobnode verify` reads it. With `partial`, an
   * unfinished job has a proof too, of the iterations that it has done so far.
   * @param {string} job @param {{ partial?: boolean }} [options] @returns {Promise<string>}
   */
  proof(job, options = {}) {
    const query = checked("proof", options, ["partial"]).partial ? { partial: true } : {};
    return this.#connection.call("GET", `/jobs/${encodeURIComponent(job)}/proof`, query, { isText: true });
  }

  /**
   * Lists the caller's jobs, or those of `client` or `allClients`. The other filters are those of `cancelJobs`.
   * @param {JobFilter} filters
   * @returns {AsyncGenerator<Job>}
   */
  async * jobs(filters = {}) {
    const query = { ...queryOf("jobs", filters, JOB_FILTERS), limit: 1000 };
    for await (const page of this.#pages("/jobs", query, scopeOf(filters))) yield* page.jobs;
  }

  /** @param {string} path @param {Record<string, unknown>} query @param {Scope} scope */
  async * #pages(path, query, scope, limit = NO_DEADLINE) {
    /** @type {string | undefined} */
    let cursor;
    do {
      const page = await this.#read(path, { ...query, ...cursor && { cursor } }, scope, limit);
      yield page;
      cursor = page.nextCursor;
    } while (cursor);
  }

  /**
   * A node decides "your own jobs, if any" per request, so a series of reads keeps the first answer.
   * @param {string} path @param {Record<string, unknown>} query @param {Scope} scope
   */
  async #read(path, query, scope, limit = NO_DEADLINE) {
    if (scope.isOwn) scope.client ??= (await this.#connection.call("GET", "/caller", {}, { limit })).name;
    /** @param {Response} response */
    const onSuccess = response => {
      scope.isOwn ??= response.headers.has("Preference-Applied");
    };
    const settings = { limit, ownJobs: scope.isOwn === undefined, onSuccess };
    return this.#connection.call("GET", path, { ...query, ...scope.client && { client: scope.client } }, settings);
  }

  /**
   * Lists the caller's batches, or those of `client` or `allClients`, sorted by name.
   * @param {OwnerFilter} owner
   */
  async batches(owner = {}) {
    return this.#listBatches({}, queryOf("batches", owner, OWNER_FILTERS), scopeOf(owner));
  }

  /**
   * May return more than `filters` select: nodes up to 0.16 can only list all batches at once.
   * @param {Record<string, unknown>} filters @param {Record<string, string>} query @param {Scope} scope
   * @returns {Promise<Batch[]>}
   */
  async #listBatches(filters, query, scope, limit = NO_DEADLINE) {
    const batches = [];
    try {
      for await (const page of this.#pages("/batches", { ...query, ...filters, limit: 1000 }, scope, limit)) {
        batches.push(...page.batches);
      }
    } catch (error) {
      if (!(error instanceof Refused) || error.kind !== "parameter-invalid") throw error;
      return this.#read("/batches", query, scope, limit);
    }
    return batches.sort((one, other) => one.name < other.name ? -1 : 1);
  }

  /**
   * Returns the caller's part of a batch, or that of `client` or `allClients`. An unknown batch throws Refused.
   * @param {string} name @param {OwnerFilter} owner
   */
  async batch(name, owner = {}) {
    return this.#batch(name, queryOf("batch", owner, OWNER_FILTERS), scopeOf(owner));
  }

  /**
   * Waits until `batch(name)` has no unfinished jobs and no senders. Check its `cancelled`: those jobs have no result.
   *
   * Throws IncompleteBatch if a sender has stopped, and a TimeoutError after `timeout` seconds. Warns if the batch is paused.
   * `onProgress` is called with the batch at least every two seconds; an error from it ends the wait, as does `signal`.
   * @param {string} name @param {WaitBatchOptions} options
   * @returns {Promise<Batch>}
   */
  async waitBatch(name, options = {}) {
    const query = queryOf("waitBatch", options, [...OWNER_FILTERS, "timeout", "onProgress", "signal"]);
    const { timeout = Infinity, onProgress, signal } = options;
    const scope = scopeOf(options);
    const end = performance.now() + 1000 * timeout;
    /** @type {Batch | undefined} */
    let last;
    for (let delayMs = 50; ; delayMs = Math.min(2000, 1.5 * delayMs)) {
      const { found, cause } = await look(limit => this.#batch(name, query, scope, limit), end, last, signal);
      await onProgress?.(found);
      if (found.state === "incomplete") throw new IncompleteBatch(describeIncomplete(found));
      if (found.pending === 0 && found.senders.length === 0) return found;
      if (found.state === "paused" && last?.state !== "paused") warnOfPause(`batch ${name}`);
      last = found;
      const left = end - performance.now();
      if (left <= 0) throw timeoutError(`Batch ${name} is still ${found.state} after ${timeout} s.`, cause);
      await sleep(Math.min(delayMs, left), signal);
    }
  }

  /**
   * Returns every result of `batch(name)` in the order sent, pulled or not. It does not wait, and can be repeated.
   *
   * Throws IncompleteBatch unless the list is complete. Otherwise, `pull` also takes the results out of the queue, and the
   * superseded ones with them. Warns if a name has different results or was shortened, if the list has more than its last run
   * sent, and if other clients have jobs in the batch.
   * @param {string} name @param {OwnerFilter & { pull?: boolean }} options
   * @returns {Promise<BatchResult[]>}
   */
  async batchResults(name, options = {}) {
    const query = queryOf("batchResults", options, [...OWNER_FILTERS, "pull"]);
    const pages = [], scope = scopeOf(options);
    for await (const page of this.#pages("/results", { batch: required("name", name), ...query }, scope)) pages.push(page);
    const jobs = pages.flatMap(page => page.jobs), { expired, senders, complete, changed } = pages.at(-1);
    const results = jobs.filter(job => job.result)
      .map(({ id, name, result, iterations, hash }) => ({ id, name, result, iterations, hash }));
    warnOfNames(results);
    warnOfContent(pages.at(-1));
    // Without a token, a client is its address. If that changes, `enqueueMany` leaves its jobs with two clients.
    const whole = scope.isOwn && await this.batch(name, { allClients: true });
    if (whole && whole.owners.length > 1 && whole.total > jobs.length + expired) {
      warn(`this list has only your part of batch ${name}, which has jobs of ${enumerate(whole.owners)}. `
        + "To include all, for example because your address has changed, pass allClients: true.");
    }
    const missing = jobs.filter(job => !job.result);
    // The sender of a list that has changed is a placeholder for older clients.
    const gaps = changed ? [] : senders.map(describeSender);
    for (const state of ["unfinished", "cancelled"]) {
      const names = missing.filter(job => (job.state === "cancelled") === (state === "cancelled")).map(job => job.name ?? job.id);
      if (names.length > 0) gaps.push(`${count(names.length, `${state} job`)}: ${enumerate(names)}.`);
    }
    if (expired > 0) gaps.push(`${count(expired, "job")} expired.`);
    if (expired > 0 || missing.some(job => job.state === "cancelled")) {
      gaps.push("To replace lost jobs, send their files again or, for jobs without a file, use a new batch.");
    }
    // Nodes up to 0.17 give no verdict, only its reasons.
    if (gaps.length === 0 && complete === false) gaps.push("It changed while it was read: repeat the call.");
    if (gaps.length > 0) {
      throw new IncompleteBatch(`Batch ${name} is incomplete. ${gaps.join(" ")}`, results, missing.map(job => job.id));
    }
    if (options.pull) await this.ack(jobs.filter(job => job.state === "completed").map(job => job.id));
    // Nodes up to 0.17 have no superseded jobs.
    if (options.pull && complete !== undefined) await this.#pullSuperseded({ batch: name, ...query }, scope);
    return results;
  }

  /**
   * Superseded results would otherwise stay in the queue for ever, and count against their client's quota.
   * @param {Record<string, string>} query names the batch @param {Scope} scope
   */
  async #pullSuperseded(query, scope) {
    let unfinished = 0;
    for await (const page of this.#pages("/jobs", { ...query, state: "superseded", limit: 1000 }, scope)) {
      /** @type {Job[]} */
      const jobs = page.jobs;
      await this.ack(jobs.filter(job => job.state === "completed").map(job => job.id));
      unfinished += jobs.filter(job => !["completed", "pulled", "cancelled"].includes(job.state)).length;
    }
    if (unfinished > 0) {
      warn(`could not pull ${count(unfinished, "unfinished superseded job")}. `
        + `To cancel that work, call cancelJobs({ batch: ${JSON.stringify(query.batch)}, state: "superseded" }).`);
    }
  }

  /**
   * Accepts an incomplete batch as it is, by removing the caller's senders. An operator removes everybody's.
   * @param {string} batch
   */
  async dismissSenders(batch) {
    await this.#connection.call("DELETE", "/senders", { batch: required("batch", batch) });
  }

  /** @param {string} name @param {Record<string, string>} query @param {Scope} scope @returns {Promise<Batch>} */
  async #batch(name, query, scope, limit = NO_DEADLINE) {
    // A URL path cannot hold these two names.
    if (![".", ".."].includes(required("name", name))) {
      return this.#read(`/batches/${encodeURIComponent(name)}`, query, scope, limit);
    }
    const found = (await this.#listBatches({ search: name }, query, scope, limit)).find(batch => batch.name === name);
    if (!found) throw new Refused(404, "batch-unknown", `There is no batch ${name}.`);
    return found;
  }

  /** Cancels an unfinished job. @param {string} job @param {unknown} [options] It has none. */
  async cancel(job, options) {
    if (Object(options).dryRun) throw new TypeError("cancel has no dry run: use cancelJobs({ ids, dryRun: true }).");
    await this.#connection.call("DELETE", `/jobs/${encodeURIComponent(job)}`, {});
  }

  /**
   * Cancels the unfinished jobs that match all of `ids`, `batch`, `client`, `search` (in the name) and `state`.
   *
   * At least one of these is required, and none may be empty or undefined. Without `ids`, `client` or `allClients`, a caller
   * that has jobs selects only its own. `dryRun` only counts the jobs; repeat the call with its `dryRunId` to change no others.
   * @param {Selection} selection
   */
  cancelJobs(selection) {
    return this.#change("cancelJobs", "/jobs/cancel", selection);
  }

  /**
   * Pauses jobs, selected as for `cancelJobs`. Selecting only by batch or client also pauses jobs enqueued later.
   * @param {Selection} selection
   */
  pauseJobs(selection) {
    return this.#change("pauseJobs", "/jobs/pause", selection);
  }

  /**
   * Resumes paused jobs, selected as for `cancelJobs`.
   * @param {Selection} selection
   */
  resumeJobs(selection) {
    return this.#change("resumeJobs", "/jobs/resume", selection);
  }

  /**
   * Sets the priority of jobs, selected as for `cancelJobs`: from 0 to 9, and higher runs first.
   * @param {number} priority @param {Selection} selection
   */
  async prioritizeJobs(priority, selection) {
    return this.#change("prioritizeJobs", "/jobs/priority", selection, { priority: required("priority", priority) });
  }

  /**
   * @param {string} method @param {string} path @param {Selection} selection
   * @param {Record<string, string>} [settings] @returns {Promise<Change>}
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

  /** @param {string} path @param {Record<string, unknown>} query @param {boolean} [allClients] */
  #sendChange(path, query, allClients) {
    return this.#connection.call("POST", path, { ...query, allClients: allClients ?? false }, { key: newKey(), ownJobs: true });
  }

  /**
   * Returns the name by which the cluster knows this caller: its token's name, or else its address.
   * @returns {Promise<string>}
   */
  async clientName() {
    return (await this.#connection.call("GET", "/caller", {})).name;
  }

  /** Returns the response of GET /status. Its `verdict` is a human-readable health summary. @returns {Promise<Status>} */
  status() {
    return this.#connection.status();
  }
}

/**
 * One look of a wait that ends at `end`. If its time runs out, the `last` answer stands.
 * @template T @param {(limit: Deadline) => Promise<T>} read @param {number} end @param {T | undefined} last
 * @param {AbortSignal} [signal] @returns {Promise<{ found: T, cause?: Error }>}
 */
async function look(read, end, last, signal) {
  const limit = Deadline.ofWait(end, Boolean(last), signal);
  try {
    return { found: await read(limit) };
  } catch (error) {
    // The reason of AbortSignal.timeout is a TimeoutError too.
    signal?.throwIfAborted();
    if (!last || !(error instanceof DOMException) || error.name !== "TimeoutError") throw error;
    return { found: last, cause: error };
  }
}

// ---- Consuming ----

/**
 * @param {Connection} connection @param {number} top @param {{ batch: string, client?: string }} source
 * @param {number | null | undefined} lease @param {CallSettings} settings @returns {Promise<Result[]>}
 */
const sendPull = (connection, top, source, lease, settings) =>
  connection.call("POST", "/pullCompleted", { top, ...source, ...lease != null && { lease: time(lease) } }, settings);

/**
 * Sends an acknowledgement or a nack.
 * @param {Connection} connection @param {string} path @param {Record<string, unknown>} query @param {string[]} ids
 * @param {{ key?: string, limit?: Deadline, prefer?: string }} settings @returns {Promise<string[]>}
 */
async function settle(connection, path, query, ids, settings) {
  const request = { key: newKey(), body: JSON.stringify(ids), type: "application/json", isUpkeep: true, ...settings };
  try {
    return await connection.call("POST", path, query, request);
  } catch (error) {
    if (!isTooLarge(error) || ids.length === 1) throw error;
    const first = await settle(connection, path, query, ids.slice(0, ids.length >> 1), settings);
    return [...first, ...await settle(connection, path, query, ids.slice(ids.length >> 1), settings)];
  }
}

/**
 * A consumer calls `pull` and `ack`, which a subclass may override, and so cannot pass them more arguments. They find the limit
 * of its request here, by the pull's key or the array of IDs.
 * @type {Map<unknown, Deadline>}
 */
const consumerLimits = new Map();

/** @template T @param {unknown} argument @param {Deadline} limit @param {() => Promise<T>} call */
async function withLimit(argument, limit, call) {
  consumerLimits.set(argument, limit);
  try {
    return await call();
  } finally {
    consumerLimits.delete(argument);
  }
}

/** @param {Result} result */
const describeResult = ({ id, name }) => `the result of ${name || "a job"} (${id})`;

/** Only the first retry goes ahead of the backlog. @param {Result} result @param {number} delay */
const describeRetry = ({ deliveries = 1 }, delay) =>
  `retried in ${delay} s${deliveries > 1 ? ", or later if other results are waiting" : ""}`;

/** Doubles a time for each earlier delivery, up to an hour. @param {number} first @param {{ deliveries?: number }} result */
const double = (first, { deliveries = 1 }) => Math.min(first * 2 ** Math.min(deliveries - 1, 64), Math.max(3600, first));

/** @param {string} reason */
const warnOfRelease = reason =>
  warn(`could not acknowledge or release the last results (${reason}). Any that are left return when their lease expires.`);

const NOT_A_PLAIN_FUNCTION = "process cannot take a generator: its body would not have run when its result is acknowledged.";

/**
 * One of the concurrent loops of `process`. Whatever ends it stops the others too.
 * @param {Consumer} consumer @param {Handler} handler
 * @param {ProcessOptions["onFailure"]} onFailure @param {AbortSignal} signal
 */
async function runHandlers(consumer, handler, onFailure, signal) {
  for (let result; (result = await consumer.next());) {
    /** @type {number | undefined} */
    let delay = consumer.backoff(result);
    try {
      const returned = await handler(result, signal);
      if (Array.isArray(returned)) await Promise.all(returned);
      if (/Generator$/.test(Object(returned)[Symbol.toStringTag])) consumer.stop(new TypeError(NOT_A_PLAIN_FUNCTION));
      else delay = undefined;
    } catch (error) {
      if (signal.aborted && (error === signal.reason || Object(error).name === "AbortError")) {
        delay = MIN_LEASE;
      } else if (onFailure) {
        await (async () => onFailure(result, error))().catch(fatal => consumer.stop(fatal ?? error));
      } else {
        warn(`${describeResult(result)} failed in delivery ${result.deliveries}: ${messageOf(error)}. `
          + `It is ${describeRetry(result, consumer.backoff(result))}.`);
      }
    } finally {
      consumer.finish(result, delay);
    }
  }
}

/** One leased pull. The node leases its results together, and a repeat with its key sets that lease anew. */
class Pull {
  key = "";
  top = 1;
  lease = 0;
  /** Whether the cluster is older than 0.28, so that only the end of the lease can return its single result. */
  returnsByLease = false;
  /** No other pull starts before this time, unless this one has ended. */
  aloneUntil = -Infinity;
  /** Whether its only result should run with no other beside it. */
  isIsolated = false;
  /** The IDs of all its results. @type {string[]} */
  ids = [];
  /** For each of them, a state such as WAITING. @type {Int32Array} */
  states = new Int32Array();
  /** How many are waiting or running. */
  unfinished = 0;
  /** The IDs that are still to be acknowledged. @type {string[]} */
  succeeded = [];
  /** Ends the worker thread's watch over the poll. Returns false if that thread has already given up its results. */
  claim = () => true;
  /** Ends the pause between two updates. @type {(value?: unknown) => void} */
  wake = () => {};
  /** Settles when the update in progress has ended, or has had a second. @type {Promise<unknown> | undefined} */
  updating;
  /** Settles once nothing is left to tell the node. @type {Promise<void> | undefined} */
  settled;
}

/** @typedef {{ pull: Pull, index: number, result: Result }} Delivery */

/**
 * @typedef {{ count: number, lease: number, retryDelay?: number, signal?: AbortSignal, outlastsOutages?: boolean }}
 *   ConsumerSettings
 */

/**
 * What a consumer needs of its `Cluster`.
 * @typedef {object} Queue
 * @property {(top: number, options: object) => Promise<Result[]>} pull
 * @property {(ids: string[]) => Promise<string[]>} ack
 */

/**
 * What a consumer asks while it gets no results.
 * @typedef {object} IdleChecks
 * @property {(limit: Deadline) => Promise<string | undefined>} findStall
 * @property {(limit: Deadline) => Promise<number>} countRetries
 */

/**
 * Leases results for `process` and `results`, which take each with `next`, and report its end with `finish`.
 *
 * Each pull sends its requests one after another, so that no renewal can overtake the final lease. With `outlastsOutages`, a
 * request that fails while its pull is still open is only worth a warning.
 */
class Consumer {
  #cluster;
  #connection;
  #source;
  #checks;
  #lease;
  #retryDelay;
  #signal;
  #outlastsOutages;
  #needed;
  /** @type {string | undefined} */
  #warning;
  /** @type {import("node:worker_threads").Worker | null | undefined} */
  #renewer;
  /** @type {unknown} */
  #error;
  #yieldAt = 0;
  // The first ends the search for results, and the second all other requests.
  #stopped = new AbortController();
  #closed = new AbortController();
  /** @type {Set<Pull>} */
  #pulls = new Set();
  /** How many pulls wait for their results. */
  #polling = 0;
  #canNack = false;
  /** A cluster before 0.28 needs a pull for each result, so each idle handler has its own for as long as they find any. */
  #pullsOverlap = false;
  // See `#admit`.
  #expiredTaken = 0;
  #isolated = 0;
  #maxTop = Infinity;
  #hasReportedRetries = false;
  /** @type {Delivery[]} */
  #waiting = [];
  /** @type {Map<Result, Delivery>} */
  #running = new Map();
  /** The calls of `next` that wait for a change. @type {((value?: unknown) => void)[]} */
  #idle = [];
  /** @type {number[]} */
  #successTimes = [];
  #onAbort = () => this.stop();

  /**
   * @param {Queue} cluster @param {Connection} connection @param {{ batch: string, client?: string }} source
   * @param {IdleChecks} checks
   * @param {ConsumerSettings} settings
   */
  constructor(cluster, connection, source, checks, { count, lease, retryDelay = 1, signal, outlastsOutages = false }) {
    this.#cluster = cluster;
    this.#connection = connection;
    this.#source = source;
    this.#checks = checks;
    this.#needed = count;
    this.#lease = lease;
    this.#retryDelay = retryDelay;
    this.#signal = signal;
    this.#outlastsOutages = outlastsOutages;
    if (signal) abortListenersOf(signal).add(this.#onAbort);
    if (signal?.aborted) this.stop();
  }

  /** Returns how many seconds a result stays out of the queue if this delivery fails. @param {{ deliveries?: number }} result */
  backoff(result) {
    return Math.max(MIN_LEASE, double(this.#retryDelay, result));
  }

  /** Waits for a result. Returns undefined once enough have succeeded, or the consumer has stopped. */
  async next() {
    while (this.#needed > 0 && !this.#stopped.signal.aborted) {
      if (this.#waiting.length === 0) {
        if (this.#mayPull()) this.#startPull();
        await new Promise(wake => this.#idle.push(wake));
        continue;
      }
      // A handler may block the event loop, or never yield to it. So timers and acknowledgements get their turn first.
      if (performance.now() > this.#yieldAt) {
        await sleep(0);
        await this.#awaitUpdates();
        this.#yieldAt = performance.now() + 100;
      }
      const entry = this.#waiting.shift();
      if (!entry) continue;
      if (Atomics.compareExchange(entry.pull.states, entry.index, WAITING, NOTHING_TO_RETURN) === WAITING) {
        this.#running.set(entry.result, entry);
        return entry.result;
      }
      // The worker thread has given it up while a handler blocked this one.
      this.#end(entry);
    }
  }

  /**
   * Without a `delay`, the result has succeeded. Otherwise it should be delivered again after that many seconds.
   * @param {Result} result @param {number} [delay]
   */
  finish(result, delay) {
    const entry = /** @type {Delivery} */ (this.#running.get(result)), { pull, index } = entry;
    if (delay === undefined) pull.succeeded.push(pull.ids[index]);
    else Atomics.store(pull.states, index, Math.round(1000 * delay));
    this.#running.delete(result);
    this.#end(entry);
    if (delay !== undefined) return;
    if (this.#successTimes.push(performance.now()) > 1000) this.#successTimes.shift();
    if (--this.#needed <= 0) this.#wakeIdle();
  }

  /** Hands out no more results. `close` throws the first error. @param {unknown} [error] */
  stop(error) {
    this.#error ??= error;
    this.#stopped.abort();
    this.#returnWaiting(() => true);
    this.#wakeIdle();
  }

  /** Waits until the node knows how each result has ended. No result may be running. */
  async close() {
    this.stop();
    const settled = Promise.all(Array.from(this.#pulls, pull => pull.settled));
    if (this.#isComplete) await within(settled, Infinity, this.#signal);
    if (!await within(settled, RELEASE_MS)) warnOfRelease(`no answer within ${RELEASE_MS / 1000} s`);
    this.#closed.abort();
    this.#renewer?.terminate();
    if (this.#signal) abortListenersOf(this.#signal).delete(this.#onAbort);
    if (this.#error !== undefined) throw this.#error;
  }

  /** Whether the call ends because of its count. Its last acknowledgements then get the whole retry timeout. */
  get #isComplete() {
    return this.#needed <= 0 && !this.#signal?.aborted && this.#error === undefined;
  }

  #wakeIdle() {
    for (const wake of this.#idle.splice(0)) wake();
  }

  #awaitUpdates() {
    return Promise.all(Array.from(this.#pulls, pull => pull.updating));
  }

  /** @param {(entry: Delivery) => boolean} isChosen */
  #returnWaiting(isChosen) {
    for (const entry of this.#waiting.filter(isChosen)) {
      Atomics.store(entry.pull.states, entry.index, UNSTARTED);
      this.#end(entry);
    }
    this.#waiting = this.#waiting.filter(entry => !isChosen(entry));
  }

  /** @param {Delivery} entry */
  #end({ pull }) {
    if (--pull.unfinished === 0) pull.wake();
  }

  /** A call of `next` asks this before it becomes idle. */
  #mayPull() {
    const most = this.#pullsOverlap ? this.#idle.length + 1 : 1;
    if (this.#polling >= Math.min(most, this.#needed - this.#running.size)) return false;
    return ![...this.#pulls].some(pull => pull.unfinished > 0 && performance.now() < pull.aloneUntil);
  }

  #startPull() {
    const pull = new Pull();
    this.#polling++;
    this.#pulls.add(pull);
    pull.settled = this.#open(pull).then(() => this.#keep(pull)).catch(error => {
      pull.claim();
      // If `close` has given up, it has said so.
      if (this.#closed.signal.aborted) return;
      if (this.#stopped.signal.aborted && !this.#isComplete) warnOfRelease(messageOf(error));
      else this.stop(error);
    }).finally(() => this.#pulls.delete(pull));
  }

  /** Waits for results, and offers them to `next`. @param {Pull} pull */
  async #open(pull) {
    const { signal } = this.#stopped, limit = new Deadline({ signal });
    let found;
    try {
      found = await this.#admit(pull, await this.#poll(pull, limit), limit);
      // A result may kill the process, which then cannot set its backoff. It is pulled alone after that.
      const only = found.length === 1 ? found[0] : undefined;
      pull.lease = Math.max(only?.leaseExpired ? double(this.#lease, only) : this.#lease, only ? this.backoff(only) : 0);
      if (pull.lease > this.#lease) found = (await this.#setLease(pull, pull.lease, limit)).filter(({ id }) => id === only?.id);
    } catch (error) {
      if (error !== signal.reason) throw error;
      // The node may have leased results whose response was not read.
      pull.top = 1;
      pull.lease = RELEASE_MS / 1000;
      found = await this.#setLease(pull, pull.lease, new Deadline({ signal: this.#closed.signal }));
    }
    if (found.length > 0 && this.#renewer === undefined) this.#renewer = await startRenewer();
    // For the same reason as above, earlier successes should be acknowledged first.
    await this.#awaitUpdates();
    this.#canNack = found.some(result => result.canNack);
    pull.returnsByLease = found.length === 1 && !this.#canNack;
    this.#pullsOverlap = pull.returnsByLease;
    // If it kills the process again, the results that have died with it before must not be leased.
    if (pull.isIsolated) pull.aloneUntil = performance.now() + 1000 * this.#lease;
    pull.ids = found.map(result => result.id);
    pull.states = new Int32Array(new (this.#renewer ? SharedArrayBuffer : ArrayBuffer)(4 * found.length));
    pull.unfinished = found.length;
    if (found.length > 0) this.#delegateRenewal(pull);
    if (this.#canNack) {
      const { key, ids, states } = pull;
      this.#delegate(pull, { name: `nack ${key}`, path: "/nack", everyMs: MAX_BLOCKED_MS, jobs: ids, states });
    }
    this.#waiting.push(...found.map((result, index) => ({ pull, index, result })));
    if (!pull.claim()) this.#returnWaiting(entry => entry.pull === pull);
    this.#polling--;
    if (signal.aborted) this.stop();
    this.#wakeIdle();
  }

  /**
   * Keeps results whose lease has expired apart from the others, since any of them may have killed its consumer.
   *
   * One crash can leave thousands, and a pull for each would be slow. So the pulls grow with the number that this process has
   * survived. A result that had been delivered before may be in its second crash, so the first of those run entirely alone.
   * Hands back the rest of a larger pull.
   * @param {Pull} pull @param {Result[]} found @param {Deadline} limit
   */
  async #admit(pull, found, limit) {
    const most = 1 + Math.floor(this.#expiredTaken / SURVIVALS_PER_RESULT);
    /** @param {Result} result */
    const isSuspect = ({ leaseExpired, deliveries = 1 }) => leaseExpired && deliveries > 2 && this.#isolated < MAX_ISOLATED;
    let count = 0;
    this.#maxTop = Infinity;
    for (const [index, result] of found.entries()) {
      if (result.leaseExpired) this.#maxTop = Math.min(this.#maxTop, isSuspect(result) ? 1 : most);
      if (index < this.#maxTop) count++;
    }
    const admitted = found.slice(0, count);
    this.#expiredTaken += admitted.filter(result => result.leaseExpired).length;
    pull.isIsolated = admitted.some(isSuspect);
    if (pull.isIsolated) this.#isolated++;
    if (count < found.length) await this.#handBack(pull, found.slice(count).map(({ id }) => id), UNSTARTED, limit);
    return admitted;
  }

  /** @param {Pull} pull @param {Deadline} limit */
  async #poll(pull, limit) {
    // The first poll is short, so that an obstacle is reported early.
    for (let checkAt = performance.now() + 1000, wait = 2; !limit.signal?.aborted; await sleep(200, limit.signal)) {
      // About a second of work. A cluster before 0.28 cannot take single results back, so there each has its own pull.
      const since = performance.now() - 1000, recent = this.#successTimes.filter(at => at >= since).length;
      pull.top = this.#canNack ? Math.max(1, Math.floor(Math.min(recent, this.#needed - this.#running.size, this.#maxTop))) : 1;
      pull.key = await newPullKey();
      pull.claim = this.#watchPoll(pull);
      const found = await this.#setLease(pull, this.#lease, limit, wait);
      if (found.length > 0) return found;
      pull.claim();
      if (this.#polling > 1) break;
      if (performance.now() > checkAt) {
        await this.#warnIfStalled();
        [checkAt, wait] = [performance.now() + 10000, 20];
      }
    }
    return [];
  }

  /** Settles results once a second and renews every third of the lease, until every result has ended. @param {Pull} pull */
  async #keep(pull) {
    const interval = 1000 * this.#lease / 3, returnAt = performance.now() + MAX_WAITING_MS;
    for (let renewAt = performance.now() + interval; pull.unfinished > 0;) {
      let timer;
      await new Promise(wake => {
        pull.wake = wake;
        timer = setTimeout(wake, Math.max(0, Math.min(1000, renewAt - performance.now())));
        // An abandoned loop must not keep the process alive. In browsers, the timer is a plain number.
        timer.unref?.();
      });
      clearTimeout(timer);
      if (performance.now() >= returnAt) this.#returnWaiting(entry => entry.pull === pull);
      if (pull.unfinished === 0) break;
      if (pull.aloneUntil > 0) this.#wakeIdle();
      const isLeaseDue = performance.now() >= renewAt;
      if (isLeaseDue) renewAt = performance.now() + interval;
      await this.#update(pull, isLeaseDue).catch(error => {
        if (this.#outlastsOutages && !this.#closed.signal.aborted) {
          warn(`could not acknowledge results or renew their lease: ${messageOf(error)}`);
        } else {
          this.stop(error);
        }
      });
    }
    this.#renewer?.postMessage({ name: pull.key });
    await this.#update(pull, false).finally(() => this.#renewer?.postMessage({ name: `nack ${pull.key}` }));
  }

  /** @param {Pull} pull @param {boolean} isLeaseDue */
  #update(pull, isLeaseDue) {
    const update = this.#sendUpdate(pull, isLeaseDue);
    // The caller handles the error.
    pull.updating = within(update.catch(() => {}), 1000);
    return update;
  }

  /** Settles the results that have ended, and renews the lease of the others. @param {Pull} pull @param {boolean} isLeaseDue */
  async #sendUpdate(pull, isLeaseDue) {
    const limit = new Deadline({ signal: this.#closed.signal }), ids = [...pull.succeeded], successes = ids.length;
    if (successes > 0) await withLimit(ids, limit, () => this.#cluster.ack(ids));
    pull.succeeded.splice(0, successes);
    const states = [...pull.states];
    for (const state of new Set(states.filter(state => state !== WAITING && state !== NOTHING_TO_RETURN))) {
      await this.#handBack(pull, pull.ids.filter((_, index) => states[index] === state), state, limit);
      states.forEach((each, index) => each === state && Atomics.store(pull.states, index, NOTHING_TO_RETURN));
    }
    if (!isLeaseDue || pull.unfinished === 0) return;
    const held = new Set((await this.#setLease(pull, pull.lease, limit)).map(({ id }) => id));
    if (pull.unfinished > 0) this.#delegateRenewal(pull);
    // If the lease had already expired, another consumer may hold the results now.
    this.#returnWaiting(entry => entry.pull === pull && !held.has(entry.result.id));
  }

  /** @param {Pull} pull @param {string[]} ids @param {number} state @param {Deadline} limit */
  async #handBack(pull, ids, state, limit) {
    if (pull.returnsByLease) {
      await this.#setLease(pull, state === UNSTARTED ? MIN_LEASE : state / 1000, limit);
      return;
    }
    const query = state === UNSTARTED ? { unstarted: true } : { delay: `${state}ms` };
    await settle(this.#connection, "/nack", query, ids, { key: pull.key, limit, prefer: FIRST_RETRY_AHEAD }).catch(error => {
      // A failover has led to an older node.
      if (error.status !== 501 && !isUnknownToNode(error)) throw error;
      warn(`results could not be handed back, so they return when their lease ends: ${error.message}`);
    });
  }

  /** @param {Pull} pull @param {number} lease @param {Deadline} limit */
  #setLease({ top, key }, lease, limit, wait = 0) {
    return withLimit(key, limit, () => this.#cluster.pull(top, { ...this.#source, lease, wait, key }));
  }

  /** Has the worker thread renew the lease, unless this thread does so first. @param {Pull} pull */
  #delegateRenewal(pull) {
    this.#delegate(pull, { name: pull.key, path: this.#pathOf(pull.top, pull.lease), everyMs: Math.ceil(500 * this.#lease) });
  }

  /**
   * A running handler may block this thread while the node answers a poll. The worker thread then hands its results back.
   * @param {Pull} pull @returns {Pull["claim"]}
   */
  #watchPoll(pull) {
    if (!this.#renewer || !this.#canNack || this.#running.size === 0) return () => true;
    const name = `poll ${pull.key}`, claim = new Int32Array(new SharedArrayBuffer(4));
    const postpone = () => this.#delegate(pull, { name, path: this.#pathOf(1, this.#lease), everyMs: MAX_BLOCKED_MS, claim });
    const timer = setInterval(postpone, 1000);
    postpone();
    return () => {
      clearInterval(timer);
      this.#renewer?.postMessage({ name });
      return Atomics.compareExchange(claim, 0, WAITING, NOTHING_TO_RETURN) !== UNSTARTED;
    };
  }

  /** @param {number} top @param {number} lease */
  #pathOf(top, lease) {
    return `/pullCompleted?${toQuery({ top, ...this.#source, lease: time(lease) })}`;
  }

  /**
   * @param {Pull} pull
   * @param {{ name: string, path: string, everyMs: number, jobs?: string[], states?: Int32Array, claim?: Int32Array }} task
   */
  #delegate({ key }, task) {
    const target = this.#connection.getTarget();
    const headers = [...target.headers, ["Idempotency-Key", key], ...task.states ? [["Prefer", FIRST_RETRY_AHEAD]] : []];
    this.#renewer?.postMessage({ ...target, ...task, method: "POST", headers });
  }

  async #warnIfStalled() {
    const limit = new Deadline({ at: performance.now() + 5000, signal: this.#stopped.signal });
    // The batch may have no jobs yet.
    const warning = await this.#checks.findStall(limit).catch(() => this.#warning);
    if (warning && warning !== this.#warning) warn(warning);
    this.#warning = warning;
    const retries = this.#hasReportedRetries ? 0 : await this.#checks.countRetries(limit).catch(() => 0);
    if (retries > 0) {
      this.#hasReportedRetries = true;
      warn(`${count(retries, "failed result")} ${retries === 1 ? "awaits" : "await"} a retry. The delay doubles with each `
        + "failure, up to an hour by default.");
    }
  }
}
