// The public types, the errors and `sumLine`.

import { binary, utf8 } from "./environment.mjs";
import { count, enumerate, messageOf, printable } from "./messages.mjs";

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
 * @property {string} [batch] Absent if the job has no batch.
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
 * @property {string} [expiresAt] When the cluster forgets the job. Only from `read` and `wait`, and once it is known.
 * @property {true} [proof] Present if the job keeps a proof.
 * @property {true} [secret] Present if the job is part of a time lock.
 * @property {true} [rechecked] Present if the job is unfinished, and every iteration of it is computed twice.
 * @property {number} [earlierIterations] Present if the job continues a saved proof: the iterations before it.
 * @property {number} [provenSeconds] With a proof: how long its chain so far takes on a fast core.
 * @property {string | null} [node] The API address of the node that computes it.
 * @property {string} [nodeName] That node's cluster address, if its API address is on loopback.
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
 * @property {number} superseded Jobs that a later run has taken off the list. No other figure counts them.
 * @property {number} awaitingRetry Results that have failed at a consumer, superseded or not.
 */

/**
 * Without either, the caller's own jobs are selected. If it has none, a read selects everybody's.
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
 * @property {number} [retryTimeout] How many seconds to keep retrying a request after its first failure. By default, that is 60,
 *   and a consumer without a count outlasts any outage once the client has reached the cluster.
 */

/** @typedef {Error & { path: string, code: string }} FileError */

/** The base class of this library's errors. */
export class JobNodeError extends Error {}

/** No node answered within the retry timeout. `cause` is the network's error, and `code` is its code, such as ECONNREFUSED. */
export class Unreachable extends JobNodeError {
  /** @param {string} message @param {Error & { code?: string }} [cause] */
  constructor(message, cause) {
    super(printable(message), { cause });
    this.name = "Unreachable";
    this.code = cause?.code;
  }
}

/** The cluster rejected a request. `kind` is the stable problem type ("iterations-invalid"); the message says what to do. */
export class Refused extends JobNodeError {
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
export class EnqueueError extends JobNodeError {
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
export class IncompleteBatch extends JobNodeError {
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
  const text = name || id, needsEscapes = text === "-" || /[\\\n\r\u241b]/.test(text);
  if (!needsEscapes) return utf8(`${result}  ${text}\n`);
  const raw = binary(utf8(text)).replace(/\xe2\x90\x9b([0-9A-F]{2})/g, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
  const quoted = raw.replaceAll("\\", "\\\\").replaceAll("\n", "\\n").replaceAll("\r", "\\r");
  return Uint8Array.from(`${quoted === raw ? "" : "\\"}${result}  ${raw === "-" ? "./-" : quoted}\n`, byte => byte.charCodeAt(0));
}
