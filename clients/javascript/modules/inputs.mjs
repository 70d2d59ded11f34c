// Reading and hashing an input, and only once if it cannot be rewound.

import { Deadline } from "./deadlines.mjs";
import { isNode, load, utf8 } from "./environment.mjs";
/** @import { Body } from "./exchanges.mjs" */
/** @import { Semaphore } from "./slots.mjs" */

/** Up to this size, a job is read into memory. Idempotency keys depend on this limit: see `jobKeys`. */
export const SMALL_BYTES = 1 << 20;

/** WebCrypto cannot hash a stream, so a browser uploads larger data. */
const MAX_WEB_CRYPTO_BYTES = 256 << 20;

/**
 * A job's `Data`. Its kinds are told apart by their properties, because Node.js and browsers have different classes for them.
 * @typedef {any} Input
 */

const NOT_DATA = "The data of a job must be text, bytes, a Blob, a file: URL, an open file, a stream or a form. For JSON, use "
  + "JSON.stringify; for a promise, await; for a Request or a Response, its body.";

/** Unlike `instanceof`, this recognizes the classes of other realms and libraries. @param {Input} data @returns {string} */
const tagOf = data => Object.prototype.toString.call(data).slice("[object ".length, -1);

/**
 * Returns text or bytes, or throws. Responses, Blobs and Buffers would convert any other value, such as a function to its source.
 * @param {Input} data @returns {string | Uint8Array<ArrayBuffer>}
 */
function toTextOrBytes(data) {
  if (typeof data === "string") return data;
  if (!ArrayBuffer.isView(data) && !["ArrayBuffer", "SharedArrayBuffer"].includes(tagOf(data))) throw new TypeError(NOT_DATA);
  const { buffer = data, byteOffset = 0, byteLength } = /** @type {Input} */ (data);
  return new Uint8Array(buffer, byteOffset, byteLength);
}

/** @param {AsyncIterable<unknown>} blocks */
async function* checkBlocks(blocks) {
  for await (const block of blocks) yield toTextOrBytes(block);
}

/** @param {Input} data @returns {Promise<Blob>} */
async function toBlob(data) {
  if (data instanceof Blob) return data;
  // A Response would take a polyfill's stream for text, whereas this pipe is either native or refused.
  if (tagOf(data) === "ReadableStream") return new Response(data.pipeThrough(new TransformStream())).blob();
  return new Blob([tagOf(data) === "URLSearchParams" ? `${data}` : toTextOrBytes(data)]);
}

/** Stands in for a file: URL, which cannot hold a name that is not UTF-8. @param {Uint8Array} rawPath */
export const fileAt = rawPath => ({ protocol: "file:", rawPath });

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

/** How far each pipe that was opened by its path has been read, by device and inode. @type {Map<string, "partly" | "wholly">} */
const readPipes = new Map();

/**
 * Returns the items of a source that cannot be rewound, so that a repeated call does not take the rest of an input for all of it.
 * Refuses one that an earlier call has begun, and one that anybody has exhausted. A source that was empty stays valid.
 * @template T @param {AsyncIterable<T> | Iterable<T>} source
 * @param {(item: T) => boolean} hasContent An empty job counts, but an empty block of a job's data does not.
 * @returns {Promise<AsyncIterable<T>>}
 */
export async function readOnce(source, hasContent = () => true) {
  const earlier = reads.get(source), stream = /** @type {Input} */ (source);
  if (earlier === "partly" || stream.locked) throw new TypeError(ALREADY_READ);
  const isStream = stream.pipe || stream.getReader;
  const isUsed = earlier ? earlier === "wholly" : isNode && isStream && (await load("stream")).Readable.isDisturbed(stream);
  const items = (async function* () {
    let isEmpty = true;
    reads.set(source, "partly");
    for await (const item of source) {
      if (hasContent(item)) isEmpty = false;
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
 * @param {AbortSignal} [signal]
 */
async function openFile(path, stream, signal) {
  const [{ mkdtemp, open, rm, writeFile }, { tmpdir }] = await Promise.all([load("fs/promises"), load("os")]);
  const file = path ? await open(path) : undefined, stats = await file?.stat();
  if (stats?.isFile()) return file;
  const pipe = stats && `${stats.dev} ${stats.ino}`;
  if (pipe && readPipes.get(pipe) === "partly") {
    await file?.close();
    throw new TypeError(ALREADY_READ);
  }
  const reader = file?.createReadStream(), blocks = reader ?? await readOnce(stream, block => block?.length !== 0);
  const folder = await mkdtemp(`${tmpdir()}/jobnode-`);
  const copy = await open(`${folder}/data`, "wx+");
  try {
    await rm(folder, { recursive: true });
    // `writeFile` notices an abort only at the next block, which a stalled stream never yields.
    await new Deadline({ signal }).wait(writeFile(copy, checkBlocks(blocks), { signal }));
    if (pipe && (await copy.stat()).size > 0) readPipes.set(pipe, "wholly");
    else if (pipe && readPipes.has(pipe)) throw new TypeError(ALREADY_READ);
    return copy;
  } catch (error) {
    if (pipe && !reader?.readableEnded) readPipes.set(pipe, "partly");
    reader?.destroy();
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
export async function readSmall(data) {
  if (isNode && data?.protocol === "file:") {
    const { readFileSync, statSync } = await load("fs");
    // For small files, the overhead of async I/O exceeds the read itself.
    const path = pathOf(data), stats = statSync(path);
    return stats.isFile() && stats.size <= SMALL_BYTES ? readFileSync(path) : undefined;
  }
  if (data instanceof Blob) return data.size <= SMALL_BYTES ? new Uint8Array(await data.arrayBuffer()) : undefined;
  return copySmall(data);
}

/**
 * Returns small text or bytes as a copy, since the caller may reuse its buffer; undefined for any other data.
 * @param {Input} data @returns {Uint8Array<ArrayBuffer> | undefined}
 */
export function copySmall(data) {
  const bytes = typeof data === "string" ? utf8(data)
    : ArrayBuffer.isView(data) ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
    : data instanceof ArrayBuffer ? new Uint8Array(data) : undefined;
  return bytes && bytes.length <= SMALL_BYTES ? bytes.slice() : undefined;
}

/** The file name of a File or a file: URL. @param {Input} data @returns {string} */
export const nameOf = data => data?.protocol === "file:" ? decodeURIComponent(data.pathname.split("/").at(-1)) : data?.name ?? "";

/**
 * Calls `use` with the data as a request body that can be read repeatedly. `slots` limits the number of open files.
 * @template T @param {Input} data @param {(body: Body) => Promise<T>} use @param {Semaphore} [slots]
 * @param {AbortSignal} [signal] Stops the reading of a stream. @returns {Promise<T>}
 */
export async function withBody(data, use, slots, signal) {
  let type = "application/octet-stream";
  if (data instanceof FormData) {
    const form = new Response(data);
    type = form.headers.get("Content-Type") ?? type;
    data = form.body;
  }
  const isForeignBlob = ["Blob", "File"].includes(tagOf(data)) && !(data instanceof Blob);
  if (isForeignBlob) data = data.stream?.();
  const isStream = data?.[Symbol.asyncIterator] || data?.next || data?.protocol === "file:";
  if (isNode && (isStream || data?.createReadStream)) {
    const path = isStream && pathOf(data);
    const useFile = async () => {
      const file = isStream ? await openFile(path, data, signal) : data;
      try {
        return await use({ type, size: 1 << 22, blocks: () => readFile(file) });
      } finally {
        if (isStream) await file.close();
      }
    };
    return slots ? slots.run(useFile) : useFile();
  }
  const blob = await toBlob(data);
  const isLarge = isNode && blob.size > 1 << 22;
  return use(isLarge ? { type, size: 1 << 22, blocks: () => blob.stream() } : { type, size: blob.size, body: blob });
}

/**
 * Undefined for a function that is not computed here. Its data is uploaded, and the node validates the name.
 * @param {string} [hash]
 */
export const bitsOf = hash => /^\s*sha-?(256|384|512)\s*$/i.exec(hash || "sha512")?.[1];

/**
 * Hashes bytes, or a body from `withBody`. Returns undefined if only a node can: for a form, and in some browsers.
 * @param {Uint8Array<ArrayBuffer> | Body} content @param {string} hash @param {AbortSignal} [signal]
 * @returns {Promise<string | undefined>}
 */
export async function digestOf(content, hash, signal) {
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
export async function shortHash(text) {
  const digest = await digestOf(utf8(text), "sha512");
  return digest?.slice(24, 32)
    ?? utf8(text).reduce((sum, byte) => Math.imul(sum ^ byte, 16777619) >>> 0, 2166136261).toString(16);
}

/** @param {Input} data */
export async function isRereadable(data) {
  if (isNode && data?.protocol === "file:") return (await load("fs")).statSync(pathOf(data), { throwIfNoEntry: false })?.isFile();
  return data instanceof Blob || typeof data === "string" || ArrayBuffer.isView(data);
}
