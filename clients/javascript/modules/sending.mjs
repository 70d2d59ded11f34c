// Submitting jobs in bulk.

import { NO_DEADLINE, within } from "./deadlines.mjs";
import { binary, isNode, load } from "./environment.mjs";
import { isTooLarge, toRefused } from "./failures.mjs";
import { bitsOf, digestOf, isRereadable, readSmall, SMALL_BYTES, withBody } from "./inputs.mjs";
import { withPath } from "./names.mjs";
import { idOf, warnOfUnlisted } from "./reports.mjs";
/** @import { Connection } from "./connection.mjs" */
/** @import { Body } from "./exchanges.mjs" */
/** @import { Input } from "./inputs.mjs" */
/** @import { FileError } from "./public.mjs" */
/** @import { Semaphore } from "./slots.mjs" */

// A request is sent on reaching either limit. The second one bounds the content that is kept in case it must be uploaded.
const CHUNK_JOBS = 1000;
const CHUNK_BYTES = 16 << 20;

/** How many slow files are hashed at once, while later ones overtake them. */
const MAX_SLOW_FILES = 4;

/** @typedef {(index: number, size: number | undefined) => string | Promise<string>} Keys */

/**
 * A job on its way to the node. `hashing` is set while that goes on in the background.
 * @typedef {{ index: number, name: string, data: Input, path?: string, key?: string, digest?: string,
 *   content?: Uint8Array<ArrayBuffer>, body?: Body, hashing?: Promise<void>, error?: unknown }} NewJob
 */

/**
 * The idempotency keys of an `enqueueMany` call. They must never change, or a resumed call would duplicate its jobs.
 *
 * Small jobs are numbered within groups of 500 jobs or 8 MiB, as a node numbers the jobs of a form: after a key and a NUL.
 * @param {string} key @returns {Keys}
 */
export function jobKeys(key) {
  const prefix = key.replace(/^[ \t]+/, "");
  let first = 0, jobs = 0, bytes = 0;
  return (index, size) => {
    if (size === undefined) return `${prefix}-${index}`;
    if (jobs === 0 || jobs === 500 || bytes >= 8 << 20) [first, jobs, bytes] = [index, 0, 0];
    jobs++;
    bytes += size;
    return `${prefix}-form-${first}\0${jobs}`;
  };
}

/**
 * Hashes jobs, and submits their digests in chunks. Jobs have either idempotency keys, which `keys` derives from their index and
 * size, or an `origin`. The latter are files: the node derives their keys, a slow one may be overtaken, and an unreadable one
 * does not stop the others.
 */
export class Submission {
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
      }, slots, this.#closed.signal).catch(error => isOpen ? Promise.reject(error) : this.#fail(job, error));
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
