// The public calls.

import { Connection } from "./connection.mjs";
import { Consumer, consumerLimits, newPullKey, sendPull, settle } from "./consuming.mjs";
import { Deadline, NO_DEADLINE, sleep, timeoutError } from "./deadlines.mjs";
import { binary, isNode, newKey, utf8, variable } from "./environment.mjs";
import { isFinal } from "./failures.mjs";
import { listFiles } from "./files.mjs";
import { describeResult, describeRetry, NOT_A_PLAIN_FUNCTION, runHandlers } from "./handlers.mjs";
import { copySmall, fileAt, nameOf, readOnce, shortHash } from "./inputs.mjs";
import { copyOf, count, enumerate, warn } from "./messages.mjs";
import { escapeName, toName } from "./names.mjs";
import {
  checked, JOB_FILTERS, JOB_SETTINGS, OWNER_FILTERS, queryOf, required, scopeOf, segmentOf, SELECTION, settingsOf, sourceOf,
} from "./options.mjs";
import { EnqueueError, IncompleteBatch, Refused } from "./public.mjs";
import { describeIncomplete, describeSender, idOf, reportRun, warnOfContent, warnOfNames, warnOfPause } from "./reports.mjs";
import { SenderLease } from "./senders.mjs";
import { jobKeys, Submission } from "./sending.mjs";
import { fileSlots, waitSlots } from "./slots.mjs";
/** @import { ConsumerSettings } from "./consuming.mjs" */
/** @import { Head } from "./exchanges.mjs" */
/** @import { Input } from "./inputs.mjs" */
/** @import { Scope } from "./options.mjs" */
/** @import { Batch, BatchResult, Change, ClusterOptions, Data, Handler, Hash } from "./public.mjs" */
/** @import { Job, JobFilter, OwnerFilter, ProcessOptions, Result, Selection, Status, WaitBatchOptions } from "./public.mjs" */
/** @import { Keys } from "./sending.mjs" */

/** Up to this size, `enqueue` sends text and bytes as they are. */
const TINY_BYTES = 16 << 10;

/** A request selects at most this many jobs by ID. */
const MAX_IDS = 100;

/** The key of an `enqueueMany` call that was given none. It names the call's sender, and the prefix of its jobs' keys. */
const GENERATED_KEY = /^generated:([\da-f]+):([\da-f-]+)$/;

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
   * `retryTimeout`: how many seconds to keep retrying a request before throwing. By default, that is 60, and a consumer
   * without a count outlasts any outage once the client has reached the cluster.
   * @param {string | string[]} [nodes] @param {ClusterOptions} [options]
   */
  constructor(nodes = variable("JOBNODE_NODE") || undefined, options = {}) {
    const { token, caFile = variable("JOBNODE_CA"), retryTimeout } =
      checked("Cluster", options, ["token", "caFile", "retryTimeout"]);
    this.#connection = new Connection(nodes, token, caFile, retryTimeout);
  }

  /**
   * Enqueues a job and returns its ID. Repeating the call with the same `key`, even after a restart, creates no duplicate.
   *
   * A file of any size can be passed as a file: URL, an open file or a stream. Only the digest is sent, except for short text and
   * bytes, and for FormData, whose file the node hashes. With `proof`, the cluster keeps the job's checkpoints, which the `proof`
   * method returns. `hash` is sha512 (the default) or sha256. A stream that an earlier call has read is refused.
   *
   * Once `signal` aborts, throws its reason. The job may or may not exist then, so a repeat is safe only with the same `key`.
   * @param {Data} data @param {number | string} iterations
   * @param {{ name?: string | null, key?: string, batch?: string | null, priority?: number, proof?: boolean, hash?: Hash,
   *   signal?: AbortSignal }} options
   * @returns {Promise<string>}
   */
  async enqueue(data, iterations, options = {}) {
    const { name, key, signal } = checked("enqueue", options, ["name", "batch", "priority", "key", "proof", "hash", "signal"]);
    signal?.throwIfAborted();
    const settings = settingsOf(iterations, options), limit = new Deadline({ signal });
    const isTiny = (typeof data === "string" ? data.length : Object(data).byteLength) <= TINY_BYTES;
    const body = isTiny && copySmall(data);
    if (body) {
      const request = { key: key || newKey(), type: "application/octet-stream", size: body.length, body, limit };
      return idOf(await this.#connection.call("PUT", "/enqueue", { ...settings, name: name ?? "" }, request));
    }
    // As a header, which is how uploads send it, the key loses surrounding white space.
    const keys = async () => `${await key || newKey()}`.replace(/^[ \t]+|[ \t]+$/g, "");
    const submission = new Submission(this.#connection, settings, keys, limit);
    try {
      await limit.wait(submission.add(`${name ?? ""}`, data, { slots: fileSlots }));
      await submission.finish();
    } catch (error) {
      submission.close();
      throw error;
    }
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
    const random = newKey(), newId = await shortHash(random);
    const stopped = options.key ? undefined : this.#stoppedSenders.find(sender => sender.batch === batch);
    const key = `${options.key || `generated:${stopped?.id ?? newId}:${random}`}`;
    const [, id, prefix] = GENERATED_KEY.exec(key) ?? [];
    this.#stoppedSenders = this.#stoppedSenders.filter(sender => sender.batch !== batch || sender.id !== id);
    const source = id ? `enqueueMany without a key (${id})` : `enqueueMany with key ${await shortHash(key)}`;
    const limit = new Deadline({ signal });
    /** @type {Keys} */
    const keys = id ? index => `${prefix}-${index}` : jobKeys(key);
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
    checked("enqueueFiles", options, [...JOB_SETTINGS, "exclude", "replace"]);
    if (!isNode) throw new TypeError("enqueueFiles needs Node.js. In a browser, pass File objects to enqueueMany.");
    const isOne = typeof paths === "string" || paths instanceof URL || ArrayBuffer.isView(paths);
    const { batch, exclude, replace } = options, patterns = typeof exclude === "string" ? [exclude] : [...exclude ?? []];
    const { files, errors, source, findOtherMatches } =
      await listFiles(isOne ? [/** @type {Input} */ (paths)] : [...paths], patterns);
    if (replace && !(batch && source)) throw new TypeError("replace needs a batch, and at least one path to send to it.");
    if (batch && files.length + errors.length === 0) warn(`there are no files to send, so batch ${batch} stays as it is.`);
    if (!source) return [];
    const otherMatches = batch ? await findOtherMatches() : "";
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
      reportRun(await sender.finish(undefined, otherMatches), batch);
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
   *
   * Once `signal` aborts, throws its reason, which has no `key`. The pull may have taken results, just like one that has failed.
   * @param {number} top
   * @param {{ batch?: string, client?: string, lease?: number, wait?: number, key?: string, signal?: AbortSignal }} options
   * @returns {Promise<Result[]>}
   */
  async pull(top = 100, options = {}) {
    const { lease, wait = 0, key, signal } = checked("pull", options, ["batch", "client", "lease", "wait", "key", "signal"]);
    const source = sourceOf(options);
    const limit = consumerLimits.get(key) ?? new Deadline({ signal });
    if (key) return sendPull(this.#connection, top, source, lease, { key, wait, limit, isUpkeep: consumerLimits.has(key) });
    for (let left = wait, end = performance.now() + 1000 * wait; ; await sleep(200, signal)) {
      signal?.throwIfAborted();
      const found = lease == null ? await this.#take(top, source, left, limit)
        : await sendPull(this.#connection, top, source, lease, { key: newPullKey(), wait: left, limit });
      // A poll ends early if it had to be repeated.
      left = (end - performance.now() - 200) / 1000;
      if (found.length > 0 || !(left > 0)) return found;
    }
  }

  /**
   * Pulls without a lease. The results of failed pulls come first.
   * @param {number} top @param {{ batch: string, client?: string }} source @param {number} wait @param {Deadline} limit
   */
  async #take(top, source, wait, limit) {
    for (;;) {
      const index = this.#unresolvedPulls.findIndex(({ batch, client }) => batch === source.batch && client === source.client);
      const isRetry = index >= 0;
      const { key } = isRetry ? this.#unresolvedPulls.splice(index, 1)[0] : { key: newPullKey() };
      try {
        const found = await sendPull(this.#connection, top, source, null, { key, wait: isRetry ? 0 : wait, limit });
        if (found.length > 0 || !isRetry) return found;
      } catch (error) {
        this.#unresolvedPulls.push({ ...source, key });
        limit.signal?.throwIfAborted();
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
    checked("process", options, ["concurrency", "count", "batch", "client", "lease", "retryDelay", "onFailure", "signal"]);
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
    if (!(lease > 0)) {
      throw new RangeError("lease must be a number of seconds. Without a lease, a result whose handler fails would be lost.");
    }
    if (options.batch === null) throw new TypeError("batch must be a name. For the results of all batches, omit it.");
    const consumer = this.#consumer(sourceOf(options), { count, lease, retryDelay, signal });
    await Promise.all(Array.from({ length: concurrency }, () => runHandlers(consumer, handler, onFailure, signal)));
    await consumer.close();
  }

  /**
   * Yields `count` results as they complete, or all for Infinity.
   *
   * A result counts as processed when the loop asks for the next one. If the loop ends otherwise, the current result counts as
   * failed, so `ack` it before a `break`, and after a lone `next`. Leases, retries and warnings are those of `process`.
   * @param {number} count @param {{ batch?: string, client?: string, lease?: number }} options @returns {AsyncGenerator<Result>}
   */
  async * results(count, options = {}) {
    const { lease = 60 } = checked("results", options, ["batch", "client", "lease"]);
    const consumer = this.#consumer(sourceOf(options), { count: Number(count), lease, ignoresUpkeepErrors: true });
    try {
      for (let result; (result = await consumer.next());) {
        const { deliveries = 1 } = result;
        if (deliveries > 2) {
          warn(`${describeResult(result)} was not processed in ${deliveries - 1} deliveries. If it fails again, it is `
            + `${describeRetry(result, consumer.backoff(result))}. To drop it, acknowledge it.`);
        }
        let isProcessed = false;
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
    if (batch) return (await this.#batch(batch, client ? { client } : {}, scopeOf({ allClients: true }), limit)).awaitingRetry;
    /** @type {{ name: string, awaitingRetry: number }[]} */
    const rows = await this.#connection.call("GET", "/clients", {}, { limit });
    return rows.filter(({ name }) => !client || name === client).reduce((sum, row) => sum + row.awaitingRetry, 0);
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
  async read(job) {
    return this.#connection.call("GET", jobPath(job), {});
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
        "GET", jobPath(job), {}, { wait: Math.min(seconds, (end - performance.now()) / 1000), limit });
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
  async proof(job, options = {}) {
    const query = checked("proof", options, ["partial"]).partial ? { partial: true } : {};
    return this.#connection.call("GET", `${jobPath(job)}/proof`, query, { isText: true });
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
    /** @param {Head} response */
    const onSuccess = response => {
      scope.isOwn ??= response.headers.get("Preference-Applied") !== null;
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
   * @param {Record<string, unknown>} filters @param {Record<string, string>} query @param {Scope} scope
   * @returns {Promise<Batch[]>}
   */
  async #listBatches(filters, query, scope, limit = NO_DEADLINE) {
    const batches = [];
    for await (const page of this.#pages("/batches", { ...query, ...filters, limit: 1000 }, scope, limit)) {
      batches.push(...page.batches);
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
    const jobs = pages.flatMap(page => page.jobs), { expired, senders, suspect, complete } = pages.at(-1);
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
    const gaps = senders.map(describeSender);
    for (const state of ["unfinished", "cancelled"]) {
      const names = missing.filter(job => (job.state === "cancelled") === (state === "cancelled")).map(job => job.name ?? job.id);
      if (names.length > 0) gaps.push(`${count(names.length, `${state} job`)}: ${enumerate(names)}.`);
    }
    if (expired > 0) gaps.push(`${count(expired, "job")} expired.`);
    if (expired > 0 || missing.some(job => job.state === "cancelled")) {
      gaps.push("To replace lost jobs, send their files again or, for jobs without a file, use a new batch.");
    }
    if (suspect) gaps.push(suspect);
    if (gaps.length === 0 && !complete) gaps.push("It changed while it was read: repeat the call.");
    if (gaps.length > 0) {
      throw new IncompleteBatch(`Batch ${name} is incomplete. ${gaps.join(" ")}`, results, missing.map(job => job.id));
    }
    if (!options.pull) return results;
    await this.ack(jobs.filter(job => job.state === "completed").map(job => job.id));
    await this.#pullSuperseded({ batch: name, ...query }, scope);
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
      const owner = query.client ? `, client: ${JSON.stringify(query.client)}` : ", allClients: true";
      warn(`could not pull ${count(unfinished, "unfinished superseded job")}. `
        + `To cancel that work, call cancelJobs({ batch: ${JSON.stringify(query.batch)}, state: "superseded"`
        + `${scope.isOwn ? "" : owner} }).`);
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
      return this.#read(`/batches/${segmentOf("name", name)}`, query, scope, limit);
    }
    const found = (await this.#listBatches({ search: name }, query, scope, limit)).find(batch => batch.name === name);
    if (!found) throw new Refused(404, "batch-unknown", `There is no batch ${name}.`);
    return found;
  }

  /** Cancels an unfinished job. @param {string} job @param {unknown} [options] It has none. */
  async cancel(job, options) {
    if (Object(options).dryRun) throw new TypeError("cancel has no dry run: use cancelJobs({ ids, dryRun: true }).");
    await this.#connection.call("DELETE", jobPath(job), {});
  }

  /**
   * Cancels the unfinished jobs that match all of `ids`, `batch`, `client`, `search` (in the name) and `state`.
   *
   * At least one of these is required, and none may be empty or undefined. Without `ids`, `client` or `allClients`, only the
   * caller's jobs are selected, and a `batch` that has only others' jobs throws Refused.
   * `dryRun` only counts the jobs; repeat the call with its `dryRunId` to change no others.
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
  async #sendChange(path, query, allClients) {
    const ownJobs = !(allClients || query.client || query.id);
    return this.#connection.call("POST", path, { ...query, allClients: allClients ?? false }, { key: newKey(), ownJobs });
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

/** @param {string} job */
const jobPath = job => `/jobs/${segmentOf("A job ID", job)}`;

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
