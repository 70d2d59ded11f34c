// A run: one attempt to give every chosen file a job. The node derives each job's key from the file's path and content, so
// retries and repeated runs create only the jobs that are missing. In a batch, folders supersede their earlier runs.
import { ApiError, headers, request } from "./api.js";
import { delay, newKey } from "./common.js";
import { hashTitleOf } from "./functions.js";
import { escapePath, shorten } from "./names.js";

/**
 * @typedef {object} Item a file, or typed text
 * @property {string} path relative to the dropped folder's parent
 * @property {Blob | null} body null if it could not be listed
 * @property {string} [name] of its job, as the cluster stores it, if that is not derived from the path
 * @property {string} [key] an idempotency key that replaces the derived one, so that the job is a new one
 * @property {string} [digest] kept for the next attempt
 * @property {string} [id] of its job, unless it was uploaded alone
 * @property {"created" | "replayed"} [outcome] set once it has a job
 * @property {string} [warning] why the batch does not list that job
 * @property {boolean} [continues] whether that job has taken over the progress of a cancelled one
 * @property {string} [problem] why it has none
 * @property {number} [sent] bytes uploaded so far
 * @typedef {{ digest?: string, data?: string }} Content
 * @typedef {{ id?: string, replayed?: boolean, warning?: string, continuedFrom?: number, status?: number }} Answer a line
 *   of the response
 * @typedef {{ run?: string, client?: string, warning?: string }} Start see RunView in Contracts.cs
 * @typedef {{ warning?: string, superseded?: number, leftInOtherRun?: number,
 *   lastRun?: import("./results.js").LastRun }} Finish likewise
 */

const maxAttempts = 6, parallelReads = 16, maxDelayMs = 1000;
const maxChunk = { files: 500, hashedBytes: 32 << 20, uploadedBytes: 8 << 20 }, maxLineBytes = 1 << 20;
const maxTinyBytes = 64 << 10;

// Browsers run the timers of a hidden tab once a minute, so the lease outlasts two late heartbeats.
const lease = "150s", heartbeatMs = 10000;

/** WebCrypto cannot stream, and copies its input. `deviceMemory` is in GiB; only Chromium has it. */
const maxHashedBytes = Math.min(8, /** @type {{ deviceMemory?: number }} */ (navigator).deviceMemory ?? 4) * 2 ** 30 / 8;

/** localStorage key of a random ID, by which a cluster without tokens recognizes this browser at a new address. */
const machineKey = "jobnode-machine";

/** The source of files that are sent beside a folder. No folder has this name. */
const looseSource = "loose/files";

const nameProblem = "has a name in it that the browser cannot decode; rename that to UTF-8";

/** The large files of all runs take turns, which bounds memory and leaves connections for the rest of the page. */
let largeFiles = Promise.resolve();

/** @param {Item} item */
export const sizeOf = item => item.body?.size ?? 0;

/** Only such files supersede: without absolute paths, a loose file's name says too little. @param {Item} item */
export const isInFolder = item => !item.key && item.path.includes("/");

/** Whether only the request's files are at fault: too large, too long a path, or changed since. @param {ApiError} error */
const isRefusal = error => [413, 414, 422].includes(error.status);

/** @param {Blob} body @returns {Promise<string>} */
const base64Of = body => new Promise((resolve, reject) => {
  const reader = new FileReader();
  reader.onload = () => resolve(String(reader.result).split(";base64,")[1] ?? "");
  reader.onerror = () => reject(reader.error);
  reader.readAsDataURL(body);
});

export class Run {
  /** Why files are uploaded instead of hashed here; empty if none is. @type {"" | "insecure" | "large"} */
  uploadReason = crypto.subtle ? "" : "insecure";
  /** The error that ended the run, or that is being retried. */
  error = "";
  /** Whether the settings were refused, so that another attempt would be too. */
  isInvalid = false;
  /** @type {Start} */
  start = {};
  /** @type {Finish} */
  finish = {};
  #stop = new AbortController();
  #stopped = new Promise(resolve => this.#stop.signal.addEventListener("abort", resolve));
  #heartbeat = Promise.resolve();
  #isSender = false;
  /** Those of the sender, which must still say that it has stopped when the page has forgotten its token. */
  #headers = headers();
  #id = newKey();

  /**
   * @param {Item[]} items in order. The run records their outcomes, and skips those that keep one from an earlier attempt.
   * @param {Record<string, string>} fields the settings of all jobs
   * @param {string} source what is being sent
   * @param {boolean} replaces whether the batch should then list nothing else of this client's
   */
  constructor(items, fields, source, replaces) {
    this.items = items;
    this.fields = fields;
    this.source = source;
    this.replaces = replaces;
    // The node finishes only a run that has itself sent every file.
    if (fields.batch) for (const item of items.filter(each => this.#isInRun(each))) item.outcome = undefined;
  }

  get isStopped() { return this.#stop.signal.aborted; }

  /** Resolves when the run has ended and the cluster has been told how. @param {(client: string) => void} onOwner */
  async send(onOwner) {
    for (const item of this.items) item.problem = undefined;
    const beat = () => { this.#heartbeat = this.#heartbeat.then(() => this.#renew(lease)); };
    const leave = () => { this.leave(); };
    const timer = setInterval(beat, heartbeatMs);
    addEventListener("pagehide", leave);
    await this.#retry(() => this.#register());
    if (this.start.client) onOwner(this.start.client);
    await Promise.race([this.#sendAll(), this.#stopped]);
    clearInterval(timer);
    await this.#heartbeat; // or it could arrive last, and revive the sender
    if (this.items.every(item => item.outcome)) {
      await this.#retry(async () => {
        if (this.#isSender) this.finish = JSON.parse(await request("DELETE", this.#senderPath()));
        this.#isSender = false;
      });
    }
    await this.#renew("0");
    removeEventListener("pagehide", leave);
  }

  stop() { this.#stop.abort(); }

  /** Stops, and tells the batch at once, because the page or its token will soon be gone. */
  leave() {
    this.stop();
    return this.#renew("0");
  }

  /** @param {Record<string, string>} [extra] */
  #senderPath(extra) {
    const { run } = this.start;
    return `senders?${new URLSearchParams({ batch: this.fields.batch, source: this.source, ...run && { run }, ...extra })}`;
  }

  /** A replace would supersede whatever was sent beside its run. @param {Item} item */
  #isInRun(item) { return this.replaces || isInFolder(item); }

  /** Tells the batch that more is coming. Typed text has no folder to resume from. */
  async #register() {
    const isText = this.items.every(item => item.body && !(item.body instanceof File));
    if (!this.fields.batch || (isText && !this.replaces)) return;
    const files = new Set(this.items.filter(item => this.#isInRun(item)).map(item => item.path)).size;
    if (files > 0) {
      const query = { files: String(files), lease, run: this.#id, machine: localStorage[machineKey] ??= newKey() };
      this.start = JSON.parse(await request("POST", this.#senderPath(this.replaces ? { ...query, replace: "true" } : query)));
    } else {
      await request("POST", this.#senderPath({ files: String(this.items.length), lease }));
    }
    this.#isSender = true;
  }

  /** Best effort, and outlives the page. @param {string} duration 0 says that the sender has stopped */
  async #renew(duration) {
    if (!this.#isSender) return;
    const options = { method: "PUT", headers: this.#headers, keepalive: true, signal: AbortSignal.timeout(heartbeatMs) };
    await fetch(this.#senderPath({ lease: duration }), options).catch(() => {});
  }

  /**
   * Repeats a step after transient errors. Any other error stops the run.
   * @param {() => Promise<void>} step
   */
  async #retry(step) {
    for (let attempt = 1; !this.isStopped; attempt++) {
      try {
        await step();
        if (!this.isStopped) this.error = "";
        return;
      } catch (error) {
        if (!(error instanceof ApiError)) throw error;
        if (this.isStopped) return;
        this.error = error.message;
        this.isInvalid = error.status === 400 && !error.isFromOlderNode;
        const mayPass = error.isTransient || (error.isFromOlderNode && Boolean(this.start.run));
        if (!mayPass || attempt === maxAttempts) this.stop();
        await Promise.race([delay(Math.max(1000 * attempt, error.retryAfterMs)), this.#stopped]);
      }
    }
  }

  /** Reads each chunk while the previous one is submitted. */
  async #sendAll() {
    let submitting = Promise.resolve(), large = Promise.resolve(), largeLeft = 0;
    for (const chunk of this.#chunks()) {
      if (this.isStopped) return;
      if (this.#isLarge(chunk[0])) {
        await submitting;
        largeFiles = largeFiles.then(() => this.#sendLarge(chunk[0])).finally(() => { largeLeft--; });
        large = largeFiles;
        largeLeft++;
        // Keep the order, unless that holds back the later files.
        if (largeLeft === 1) await Promise.race([large, delay(maxDelayMs)]);
      } else {
        const contents = await this.#read(chunk);
        await submitting;
        submitting = this.#retry(() => this.#submit(contents));
      }
    }
    await Promise.all([submitting, large]);
  }

  get #hashes() { return this.uploadReason !== "insecure"; }

  /** @param {Item} item */
  #isLarge(item) { return sizeOf(item) > (this.#hashes ? Math.min(maxChunk.hashedBytes, maxHashedBytes) : maxLineBytes); }

  /** Whether it is sent beside the node's run, which must not supersede it later. @param {Item} item */
  #isLoose(item) { return Boolean(this.start.run) && !this.#isInRun(item); }

  /** Yields consecutive small files together, unless only some are in a folder, and each large one alone. */
  * #chunks() {
    /** @type {Item[]} */
    let chunk = [];
    let size = 0;
    for (const item of this.items.filter(each => !each.outcome)) {
      const isFull = chunk.length === maxChunk.files || this.#isLoose(item) !== this.#isLoose(chunk[0] ?? item)
        || size + sizeOf(item) > (this.#hashes ? maxChunk.hashedBytes : maxChunk.uploadedBytes);
      if (chunk.length > 0 && (isFull || this.#isLarge(item) || this.#isLarge(chunk[0]))) {
        yield chunk;
        chunk = [];
        size = 0;
      }
      chunk.push(item);
      size += sizeOf(item);
    }
    if (chunk.length > 0) yield chunk;
  }

  /** @param {Item} item @param {Blob | ArrayBuffer} body */
  async #digestOf(item, body) {
    if (item.digest) return item.digest;
    const data = body instanceof Blob ? await body.arrayBuffer() : body;
    const digest = await crypto.subtle.digest(hashTitleOf({ hash: this.fields.hash }), data);
    item.digest = Array.from(new Uint8Array(digest), byte => byte.toString(16).padStart(2, "0")).join("");
    return item.digest;
  }

  /** Reads files as one blob, because each read has a high fixed cost. If that fails, none is hashed. @param {Item[]} items */
  async #hashTogether(items) {
    const blob = new Blob(items.map(item => item.body ?? "")), data = await blob.arrayBuffer().catch(() => null);
    if (data?.byteLength !== blob.size) return;
    let end = 0;
    await Promise.all(items.map(item => {
      const start = end;
      end += sizeOf(item);
      return this.#digestOf(item, data.slice(start, end));
    }));
  }

  /** @param {Item} item @param {Blob} body @returns {Promise<Content>} */
  #contentOf(item, body) {
    if (this.#hashes) return this.#digestOf(item, body).then(digest => ({ digest }));
    return base64Of(body).then(data => ({ data }));
  }

  /** Returns the digest or data of each readable file, in order. @param {Item[]} items */
  async #read(items) {
    const tiny = items.filter(item => this.#hashes && !item.digest && sizeOf(item) > 0 && sizeOf(item) <= maxTinyBytes);
    await Promise.all([...Map.groupBy(tiny, (_, index) => index % parallelReads).values()].map(some => this.#hashTogether(some)));
    /** @type {Map<Item, Content>} */
    const contents = new Map(items.map(item => [item, {}])), queue = items.values();
    await Promise.all(Array.from({ length: parallelReads }, async () => {
      for (const item of queue) {
        const { body } = item;
        const content = body && await this.#contentOf(item, body).catch(() => null);
        if (content) {
          contents.set(item, content);
        } else {
          contents.delete(item);
          item.problem = item.path.endsWith("/") ? nameProblem : "cannot be read";
        }
      }
    }));
    return contents;
  }

  /** The fields that identify a file. @param {Item} item */
  #identityOf(item) {
    const path = escapePath(item.path), name = item.name ?? shorten(path);
    return { name, ...name !== path && !item.key && { path } };
  }

  /** @param {Item} item one of the request's @param {Record<string, string>} [extra] */
  #query(item, extra) {
    const { run } = this.start, source = this.#isLoose(item) ? looseSource : this.source;
    return new URLSearchParams({ ...this.fields, source, ...run && this.#isInRun(item) && { run }, ...extra });
  }

  /** Submits those of the files that still lack a job. @param {Map<Item, Content>} contents */
  async #submit(contents) {
    const items = [...contents.keys()].filter(item => !item.outcome && !item.problem);
    if (items.length === 0) return;
    const lines = items.map(item =>
      JSON.stringify({ ...this.#identityOf(item), idempotencyKey: item.key, ...contents.get(item) }));
    const xhr = await this.#exchange("POST", `jobs?${this.#query(items[0])}`, items, `${lines.join("\n")}\n`);
    if (!xhr) return;
    if (xhr.status === 413) {
      for (const half of [items.slice(0, items.length >> 1), items.slice(items.length >> 1)]) {
        await this.#submit(new Map(half.map(item => [item, contents.get(item) ?? {}])));
      }
      return;
    }

    // One line per file, but the response ends early if the cluster stops accepting jobs.
    const answers = xhr.responseText.split("\n").slice(0, -1);
    /** @type {ApiError | undefined} */
    let failure;
    items.forEach((item, index) => {
      /** @type {Answer} */
      const answer = answers[index]?.startsWith("{") ? JSON.parse(answers[index]) : {};
      const { id, replayed, warning, continuedFrom, status = 0 } = answer;
      if (id) {
        item.id = id;
        item.warning = warning;
        item.continues = continuedFrom !== undefined;
        item.outcome = replayed && !item.key ? "replayed" : "created";
        return;
      }
      const error = new ApiError(status, answers[index]);
      if (isRefusal(error)) item.problem = error.message;
      else failure ??= error;
    });
    if (failure) throw failure;
  }

  /** @param {Item} item */
  async #sendLarge(item) {
    if (this.isStopped || !item.body) return;
    // Memory may run out below the limit too. If the file is unreadable instead, the upload finds that out.
    const digest = this.#hashes && sizeOf(item) <= maxHashedBytes && await this.#digestOf(item, item.body).catch(() => "");
    await this.#retry(() => digest ? this.#submit(new Map([[item, { digest }]])) : this.#upload(item));
  }

  /** @param {Item} item */
  async #upload(item) {
    const isReadable = await item.body?.slice(0, 1).arrayBuffer().then(() => true, () => false);
    if (!item.body || !isReadable) {
      item.problem = "cannot be read";
      return;
    }
    this.uploadReason ||= "large";
    const path = `enqueue?${this.#query(item, this.#identityOf(item))}`;
    const xhr = await this.#exchange("PUT", path, [item], item.body, item.key ? { "Idempotency-Key": item.key } : {});
    if (!xhr) return;
    item.outcome = xhr.getResponseHeader("Idempotent-Replayed") === "true" && !item.key ? "replayed" : "created";
    item.continues = xhr.responseText.includes('"continuedFrom"');
  }

  /**
   * Uses XMLHttpRequest, because fetch does not report upload progress.
   * @param {string} method
   * @param {string} path
   * @param {Item[]} items the files in the body
   * @param {Blob | string} body
   * @param {Record<string, string>} [extra] headers
   * @returns {Promise<XMLHttpRequest | null>} null if the files were refused; a 413 if fewer at once may pass
   */
  async #exchange(method, path, items, body, extra) {
    const xhr = new XMLHttpRequest(), abort = () => xhr.abort(), { signal } = this.#stop;
    if (signal.aborted) throw new ApiError(0);
    xhr.open(method, path);
    // A list of files gets a minute, and a second per kB. An upload may take any time.
    if (typeof body === "string") xhr.timeout = 60000 + body.length;
    const type = body instanceof Blob ? "application/octet-stream" : "application/x-ndjson";
    for (const [name, value] of Object.entries(headers({ "Content-Type": type, ...extra }))) xhr.setRequestHeader(name, value);
    xhr.upload.onprogress = ({ loaded, total }) => { for (const item of items) item.sent = sizeOf(item) * loaded / total; };
    signal.addEventListener("abort", abort);
    await new Promise(resolve => {
      xhr.onloadend = resolve;
      xhr.send(body);
    });
    signal.removeEventListener("abort", abort);
    for (const item of items) item.sent = 0;
    if (xhr.status === 200 || (xhr.status === 413 && items.length > 1)) return xhr;
    const error = new ApiError(xhr.status, xhr.responseText, xhr.getResponseHeader("Retry-After"));
    if (!isRefusal(error)) throw error;
    for (const item of items) item.problem = error.message;
    return null;
  }
}
