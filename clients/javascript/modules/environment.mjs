// Node.js or a browser: built-in modules, variables, files and tokens.

/** @param {string} text */
export const utf8 = text => encoder.encode(text);
const encoder = new TextEncoder();

/** Returns a string with one character per byte. @param {Uint8Array} bytes */
export function binary(bytes) {
  let text = "";
  for (let start = 0; start < bytes.length; start += 8192) text += String.fromCharCode(...bytes.subarray(start, start + 8192));
  return text;
}

export const isNode = Boolean(globalThis.process?.versions?.node);

/**
 * @typedef {{
 *   crypto: typeof import("node:crypto"),
 *   dns: { default: typeof import("node:dns") },
 *   fs: typeof import("node:fs"),
 *   "fs/promises": typeof import("node:fs/promises"),
 *   http: typeof import("node:http"),
 *   https: typeof import("node:https"),
 *   net: typeof import("node:net"),
 *   os: typeof import("node:os"),
 *   path: typeof import("node:path"),
 *   stream: typeof import("node:stream"),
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
export const load = name => (modules[name] ??= import(/* webpackIgnore: true */ /* @vite-ignore */ `node:${name}`));
/** @type {Record<string, Promise<any>>} */
const modules = {};

/** Removes quotes and a comment, since Docker passes on the lines of an env file verbatim. @param {string} text */
function unwrap(text) {
  const [, , quoted, bare] = /^(?:(["'])(.*?)\1(?:\s+#(?:\s.*)?)?|(.+?)\s+#(?:\s.*)?)$/s.exec(text.trim()) ?? [];
  return quoted ?? bare ?? text.trim();
}

/** @param {string} name */
export const variable = name => unwrap(globalThis.process?.env?.[name] ?? "");

/** Reads UTF-8, or the UTF-16 that PowerShell writes. @param {string | URL} path @returns {Promise<string>} */
export async function readText(path) {
  const bytes = await (await load("fs/promises")).readFile(path);
  return new TextDecoder({ 255: "utf-16le", 254: "utf-16be" }[bytes[0]] ?? "utf-8").decode(bytes);
}

/** The token of a line, which may be a whole header or a line of the node's token file. */
const TOKEN = /^(?:(?:authorization:\s*)?bearer\s+)?["']?([\w.~+/=-]+)["']?(?!\S)/i;

/**
 * Returns the first token in the file, or without one JOBNODE_TOKEN.
 * @param {string} file @returns {Promise<string | undefined>}
 */
export async function findToken(file) {
  const text = file ? (await readText(file)).split(/[\r\n]/).map(unwrap).find(line => /^[^#*]/.test(line))
    : variable("JOBNODE_TOKEN");
  if (!file && !text) return undefined;
  const [, token] = TOKEN.exec(text ?? "") ?? [];
  if (!token) throw new TypeError(`${file || "JOBNODE_TOKEN"} holds no token: a token has only letters, digits and -._~+/=.`);
  return token;
}

/** Ignores that a file is missing, or hidden from this user. @param {Error & { code?: string }} error @returns {undefined} */
export function ignoreAbsence(error) {
  if (!["ENOENT", "ENOTDIR", "EACCES", "EPERM", "ERR_ACCESS_DENIED"].includes(error.code ?? "")) throw error;
}

/** Node.js throws instead of answering if its permission model hides the path. @param {string} path */
export const isPresent = async path => await load("fs").then(fs => fs.existsSync(path)).catch(ignoreAbsence) ?? false;

/** @param {string} path @returns {Promise<string>} */
export const readIfPresent = async path => await readText(path).catch(ignoreAbsence) ?? "";

/** @param {string} path @returns {Promise<string[]>} */
export const listIfPresent = async path => await (await load("fs/promises")).readdir(path).catch(ignoreAbsence) ?? [];

/** @param {string} path @returns {Promise<string>} */
export const realPathOf = async path =>
  await (await load("fs/promises")).realpath(path).catch(ignoreAbsence) ?? (await load("path")).resolve(path);

/** @param {string | URL} path @returns {Promise<string>} */
export async function readCa(path) {
  const text = await readText(path);
  if (!text.includes("CERTIFICATE-----")) throw new TypeError(`${path} is not a certificate in PEM format.`);
  return text;
}

/** A browser has `randomUUID` only with HTTPS or on localhost. */
export const newKey = () =>
  crypto.randomUUID?.() ?? Array.from(crypto.getRandomValues(new Uint8Array(16)), byte => byte.toString(16)).join("-");
