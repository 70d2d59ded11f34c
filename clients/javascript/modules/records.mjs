// What this machine remembers about its own nodes.

import { ignoreAbsence, listIfPresent, load, readIfPresent, realPathOf, utf8, variable } from "./environment.mjs";

const MACHINE_RECORDS = "/var/lib/jobnode-state";

/** The fingerprint of a login's CA; empty if it has none. @param {string} folder @returns {Promise<string>} */
async function readCluster(folder) {
  const { createHash } = await load("crypto");
  const certificates = [...(await readIfPresent(`${folder}/ca.pem`)).matchAll(/BEGIN CERTIFICATE-----([^-]+)-/g)];
  return certificates.map(([, text]) => createHash("sha256").update(text, "base64").digest("hex")).join();
}

/**
 * What this machine remembers about an enrolled node. The texts are empty if the file is damaged. `isPresent` says that this user
 * can read the node's credentials in `directory`.
 * @typedef {{ port: number, listen: string, directory: string, isPresent: boolean, isDeleted?: boolean }} MachineRecord
 */

/** Root, this user, and the one who ran sudo. On Windows, every file's owner is 0. @returns {Set<number>} */
export const trustedUsers = () => new Set([0, globalThis.process.geteuid?.() || Number(variable("SUDO_UID")) || 0]);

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

/** Returns this machine's records that no other user can have planted, the oldest first. @returns {Promise<MachineRecord[]>} */
export async function readRecords() {
  const { lstat } = await load("fs/promises");
  /** @type {{ writtenAt: number, record: MachineRecord }[]} */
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
 * @param {string} path @param {number} port @returns {Promise<MachineRecord | undefined>}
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
