// Finding a saved login.

import { areHttps, DEFAULT_NODE, endpointOf, httpsUrlOf } from "./addresses.mjs";
import {
  ignoreAbsence, isPresent, listIfPresent, load, newKey, readCa, readIfPresent, readText, realPathOf, variable,
} from "./environment.mjs";
import { warn } from "./messages.mjs";
import { fetchSubject, isDefaultOpen, isLive } from "./probes.mjs";
import { readRecords, trustedUsers } from "./records.mjs";
/** @import { MachineRecord } from "./records.mjs" */

/** A login's addresses are tried in turn, and may be private to the cluster's network. */
const MAX_SAVED_NODES = 8;

/**
 * What a status says about the nodes.
 * @typedef {{ id: string, apiAddress: string | null, address: string, role: string, version: string, alive: boolean,
 *   computeOnly?: boolean }} Member
 * @typedef {{ node?: { id: string }, nodes: Member[], leader: string | null, clusterId?: string | null }} Membership
 */

/** A cluster's addresses, CA and token, as `jobnode login` saves them for a user, and a node keeps them in its data. */
export class Login {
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
    if (await isPresent(`${folder}/via`) || await isPresent(`${folder}/client`)) {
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
    const temporary = `${this.folder}/${name}.${newKey()}`;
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

/** Finds the login for the addresses that the user has named, if any. All clients follow the same rules. */
export class LoginLookup {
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
  /** @type {MachineRecord[]} */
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
    const { resolve } = await load("path");
    const named = this.#data && await realPathOf(this.#data);
    const meant = (await readRecords()).filter(record => !named || record.directory === named);
    const latest = [...new Map(meant.map(record => [record.directory, record])).values()].reverse();
    // The nodes that scripts have deleted must not hide the machine's own.
    this.#records = latest.filter(each => latest.length === 1 || each.port === endpointOf(DEFAULT_NODE).port || !each.isDeleted);
    for await (const folder of this.#listFolders()) {
      if (!await isPresent(`${folder}/nodes`)) continue;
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
   * @returns {Promise<MachineRecord[]>}
   */
  async #chooseRecords() {
    const { port } = endpointOf(this.#names[0] ?? DEFAULT_NODE), onPort = this.#records.filter(record => record.port === port);
    // Records with one address are of nodes that take turns there, or of cloned machines that share a home.
    /** @param {MachineRecord[]} records */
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
      const { lstat } = await load("fs/promises");
      const found = await Promise.all(["jobnode-data", folder].map(path => lstat(path).catch(ignoreAbsence)));
      if (!found.every(each => each !== undefined)) return "its owner cannot be read, and JOBNODE_DATA_DIR does not name it";
      if (!found.every(each => trustedUsers().has(each.uid))) {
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

  /** @param {MachineRecord} record @returns {Promise<void>} */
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
