// File names as the cluster stores them, and as sha512sum prints them. The CLI and the libraries follow the same rules.

const maxBytes = 255, cutMark = "␛…";
const utf8 = new TextEncoder();

/** An unpaired surrogate, which Windows allows in names, is encoded as in WTF-8. @param {string} char */
const bytesOf = char => {
  const code = char.charCodeAt(0);
  return char.isWellFormed() ? [...utf8.encode(char)] : [0xED, 0x80 | code >> 6 & 0x3F, 0x80 | code & 0x3F];
};

/** Replaces each byte that a stored name cannot have with ␛ and two hex digits. @param {string} path */
export const escapePath = path => path.replace(/^\p{White_Space}+$/u.test(path) ? /./gsu : /[\p{Cc}\p{Cs}␛]/gu,
  char => bytesOf(char).map(byte => `␛${byte.toString(16).toUpperCase().padStart(2, "0")}`).join(""));

/** Keeps the tail of an escaped path that is too long for a name. @param {string} path */
export const shorten = path => {
  if (utf8.encode(path).length <= maxBytes) return path;
  let tail = "";
  for (const unit of (path.match(/␛..|./gsu) ?? []).reverse()) {
    if (utf8.encode(cutMark + unit + tail).length > maxBytes) break;
    tail = unit + tail;
  }
  return cutMark + tail;
};

/** @param {string | null} name */
export const isShortened = name => name?.startsWith(cutMark) === true;

/**
 * Sorts by UTF-8 bytes. JavaScript's own order, by UTF-16 units, differs above U+D7FF.
 * @template T
 * @param {T[]} items
 * @param {(item: T) => string} textOf
 */
export const sortByBytes = (items, textOf) => items
  .map(item => ({ item, key: String.fromCharCode(...utf8.encode(textOf(item))) }))
  .sort((one, other) => Number(one.key > other.key) - Number(one.key < other.key)).map(({ item }) => item);

/** Names a run, alike whenever the same files and folders are chosen. @param {string[]} roots their names */
export const sourceOf = roots => {
  const sorted = sortByBytes([...new Set(roots)], String), first = escapePath(sorted[0]);
  if (sorted.length === 1 && shorten(first) === first) return first;
  // FNV-1a, because WebCrypto may be unavailable.
  const hash = utf8.encode(sorted.join("/")).reduce((sum, byte) => Math.imul(sum ^ byte, 0x1000193) >>> 0, 0x811C9DC5);
  return shorten(`${first}${sorted.length > 1 ? ` and ${sorted.length - 1} more` : ""} (${hash.toString(16).padStart(8, "0")})`);
};

/**
 * A line in the format of GNU sha512sum. It has the file name's original bytes, which need not be UTF-8.
 * @param {{ id: string, name: string | null, result: string | null }} job
 * @returns {string | Blob}
 */
export const sumLine = ({ id, name, result }) => {
  const path = name === "-" ? "./-" : name ?? id;
  const quoted = path.replace(/\\|␛5C/g, "\\\\").replace(/\n|␛0A/g, "\\n").replace(/\r|␛0D/g, "\\r");
  const parts = `${quoted === path ? "" : "\\"}${result}  ${quoted}\n`.split(/␛([0-9A-F]{2})/);
  if (parts.length === 1) return parts[0];
  // Text alternates with the hex digits of an escaped byte.
  return new Blob(parts.map((part, index) => index % 2 === 0 ? part : Uint8Array.of(Number.parseInt(part, 16))));
};
