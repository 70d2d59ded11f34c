// Listing the files of a folder.

import { binary, load, utf8 } from "./environment.mjs";
import { count, enumerate, warn } from "./messages.mjs";
import { escapeName, toSource, withPath } from "./names.mjs";
/** @import { FileError } from "./public.mjs" */

/** Only * and ? are special. @param {string} pattern */
function toRegExp(pattern) {
  const escaped = pattern.replace(/\/+$/, "").replace(/[$()+.[\\\]^{|}]/g, "\\$&");
  return new RegExp(`^${escaped.replaceAll("*", ".*").replaceAll("?", ".")}$`, "su");
}

/** @param {string} name */
function extensionOf(name) {
  return name.match(/\.[^.]+$/)?.[0] ?? "";
}

/**
 * Expands paths as `jobnode enqueue` does. `files` holds each file's path as given, and the one that identifies it. Paths are
 * strings with one character per byte, because file names need not be UTF-8.
 *
 * `source` names the paths however they are spelled.
 * @param {(string | URL | Uint8Array)[]} paths @param {string[]} exclude
 */
export async function listFiles(paths, exclude) {
  const [{ opendir, readdir, realpath, stat }, { fstatSync, statSync }, { basename, dirname, resolve, sep }, { fileURLToPath }] =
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
  /** @type {string[]} */
  const roots = [];
  /** @type {[string, string][]} */
  const files = [];
  const excludes = exclude.map(pattern => ({ pattern, regExp: toRegExp(pattern), isUsed: false }));
  /** @param {string} raw */
  function isExcluded(raw) {
    if (excludes.length === 0) return false;
    const path = escapeName(raw).replace(/\/+$/, ""), name = basename(path), hasName = name !== "." && name !== "..";
    const matching = excludes.filter(({ regExp }) =>
      regExp.source.includes("/") ? regExp.test(path) : hasName && regExp.test(name));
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
    for (const suffix of ["", extensionOf(all[0].slice(prefix.length))]) {
      const matches = names.filter(name => name.endsWith(suffix)).map(name => prefix + name);
      const others = matches.filter(path => !given.has(path));
      if (matches.length - others.length === given.size && others.every(isOutput)) {
        return [`${asPrefix(await resolved(`${prefix}.`))}*${suffix}`];
      }
    }
  }
  /** The cluster counts one file as its wildcards. Returns the preference that says which of them match other entries. */
  async function findOtherMatches() {
    if (roots.length !== 1 || files.length !== 1) return "";
    const prefix = asPrefix(dirname(roots[0])), ownName = basename(roots[0]), extension = extensionOf(ownName);
    let preference = "";
    try {
      // Names are bytes, like the path. The declared types lack that encoding.
      for await (const entry of await opendir(bytesOf(prefix), { encoding: /** @type {BufferEncoding} */ ("buffer") })) {
        const name = Buffer.from(entry.name).toString("latin1");
        const found = name.endsWith(extension) ? "others-with-extension" : "others-in-directory";
        if (found === preference || name === ownName || name.startsWith(".") || isOutput(prefix + name)) continue;
        if (found === "others-with-extension") return found;
        preference = found;
      }
    } catch {
      // No wildcard could have been expanded there.
      return "others-with-extension";
    }
    return preference;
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
  return { files, errors, source: await toSource(wildcard ?? roots), findOtherMatches };
}
