// Choosing the node that gets the next request.

import { httpsUrlOf, urlOf } from "./addresses.mjs";
import { within } from "./deadlines.mjs";
import { warn } from "./messages.mjs";
import { PROBE_MS } from "./probes.mjs";
/** @import { Deadline } from "./deadlines.mjs" */
/** @import { Membership } from "./logins.mjs" */
/** @import { Http } from "./transport.mjs" */

const MAX_PROBES = 8;

/** How often a client that is on a discovered address probes the given ones. */
const RETURN_MS = 30000;

/** The versions whose /livez does not name their cluster: those before 0.36. */
const WITHOUT_CLUSTER_HEADER = /^0\.([12]?\d|3[0-5])\./;

/**
 * Chooses the address for the next request. The given addresses come first, and define the cluster.
 *
 * Another cluster may listen at a discovered address, as when the given one is a tunnel. So the client moves there only after a
 * probe has found a node ID that it knows. That probe has the token, so without TLS, /livez must first name the cluster.
 */
export class Nodes {
  given;
  /** @type {string[]} */
  #discovered = [];
  http;
  #current;
  /** @type {Set<string>} */
  #ids = new Set();
  /** Its ID, and the addresses of the nodes that are too old to name it. @type {{ id?: string, oldNodes: string[] }} */
  #cluster = { oldNodes: [] };
  /** @type {Set<string>} */
  #foreign = new Set();
  /** The addresses that have failed in this round. @type {Set<string>} */
  #failed = new Set();
  /** Whether an address has failed since the last success. */
  #isFailing = false;
  /** @type {Promise<void> | undefined} */
  #search;
  #awaitsSearch = false;
  #returnAt = 0;

  /** @param {string[]} given @param {Http} http */
  constructor(given, http) {
    this.given = given;
    this.http = http;
    this.#current = given[0];
  }

  get hasAnswered() {
    return this.#ids.size > 0;
  }

  /** @returns {boolean} */
  get knowsOthers() {
    return this.known.addresses.length > 1 || this.#ids.size > 1;
  }

  /** `addresses` begins with the current one. */
  get known() {
    const addresses = [...new Set([this.#current, ...this.given, ...this.#discovered])];
    return { addresses, given: this.given, ids: this.#ids, cluster: this.#cluster };
  }

  /** @param {Deadline} limit */
  async choose(limit) {
    if (this.#search && this.#awaitsSearch) {
      await within(this.#search, Math.min(3 * PROBE_MS + 1000, limit.at - performance.now()), limit.signal);
    }
    if (!this.given.includes(this.#current) && performance.now() >= this.#returnAt) {
      this.#returnAt = performance.now() + RETURN_MS;
      this.#find(this.given).then(found => { this.#current = found ?? this.#current; });
    }
    return this.#current;
  }

  /** Whether the search under way, if any, ends at another address than this one. @param {string} node */
  movesFrom(node) {
    return this.#search?.then(() => this.#current !== node);
  }

  /**
   * Adopts the nodes that may vote. Returns false instead for a status from a discovered address in another cluster.
   * @param {string} reporter @param {Membership} status
   */
  learn(reporter, { node, nodes, leader, clusterId }) {
    const ids = [node, ...nodes].flatMap(each => each?.id || []);
    const isSameCluster = ids.some(id => this.#ids.has(id));
    if (!isSameCluster && !this.given.includes(reporter)) {
      this.#warnOfForeign(reporter);
      return false;
    }
    const advertised = nodes.filter(each => !each.computeOnly).map(each => each.apiAddress ?? "");
    // A node that was given for HTTPS must not get the token over HTTP, because another one has answered that way.
    const others = advertised.filter(address => address && !this.given.includes(httpsUrlOf(address)));
    const { protocol } = new URL(reporter), addresses = others.map(address => urlOf(address, protocol));
    const old = nodes.filter(each => WITHOUT_CLUSTER_HEADER.test(each.version));
    const oldNodes = old.flatMap(each => each.apiAddress ? urlOf(each.apiAddress, protocol) : []);
    // A node without a leader, or a new leader, may not know every node yet.
    const isPartial = !leader || nodes.length === 0 || !advertised.every(Boolean);
    if (isSameCluster && isPartial) {
      ids.push(...this.#ids);
      oldNodes.push(...this.#cluster.oldNodes.filter(address => !addresses.includes(address) && !oldNodes.includes(address)));
      addresses.push(...this.#discovered);
    }
    this.#cluster = { id: clusterId ?? (isSameCluster ? this.#cluster.id : undefined), oldNodes };
    this.#ids = new Set(ids);
    this.#discovered = [...new Set(addresses)].filter(address => !this.given.includes(address));
    return true;
  }

  /** @param {string} node */
  succeed(node) {
    if (node !== this.#current) return;
    this.#failed.clear();
    this.#isFailing = false;
  }

  /**
   * Moves on from an address, unless a concurrent request already has.
   * @param {string} failed @param {boolean} responded @param {boolean} isCallersTimeout
   */
  failOver(failed, responded, isCallersTimeout) {
    if (failed !== this.#current) return;
    this.#isFailing = true;
    this.#failed.add(failed);
    const wasGiven = this.given.includes(failed);
    const untried = this.given.find(node => !this.#failed.has(node));
    if (wasGiven && untried) {
      this.#current = untried;
      return;
    }
    for (const node of this.given) this.#failed.delete(node);
    if (wasGiven) this.#current = this.given[0];
    // What responds, or is merely late for one caller, may be a load balancer whose nodes are out of reach. It stays in use while
    // they are probed.
    if (!isCallersTimeout) this.#awaitsSearch = !(wasGiven && responded);
    this.#search ??= this.#move(wasGiven).finally(() => {
      this.#search = undefined;
      this.#awaitsSearch = false;
    });
  }

  /** @param {boolean} wasGiven */
  async #move(wasGiven) {
    let found = await this.#find(wasGiven ? [] : this.given);
    found ??= await this.#find(this.#discovered.filter(node => !this.#failed.has(node)));
    if (!found) {
      const tried = this.#discovered.filter(node => this.#failed.has(node));
      for (const node of tried) this.#failed.delete(node);
      found = await this.#find(tried);
    }
    if (this.#isFailing && (found || !wasGiven)) {
      this.#returnAt = performance.now() + RETURN_MS;
      this.#current = found ?? this.given[0];
    }
  }

  /**
   * Probes some of the addresses at once, and returns the first that may be used.
   * @param {string[]} addresses @returns {Promise<string | undefined>}
   */
  #find(addresses) {
    const start = Math.floor(Math.random() * addresses.length);
    const sample = [...addresses.slice(start), ...addresses.slice(0, start)].slice(0, MAX_PROBES);
    return Promise.any(sample.map(node => this.#probe(node))).catch(() => undefined);
  }

  /** Returns the address if it may be used, and throws otherwise. @param {string} node */
  async #probe(node) {
    if (!await this.#mayGetToken(node)) throw new Error(`${node} has not named this cluster.`);
    // After a timeout, the `fetch` of Node.js would keep connecting, and thus keep the process alive.
    const isFresh = true, request = { method: "GET", timeoutMs: PROBE_MS };
    const { response, json } = await this.http.send(`${node}/status`, { accept: "application/json" }, request, isFresh);
    if (!response.ok || !this.learn(node, json)) throw new Error(`${node} is not a node of this cluster.`);
    return node;
  }

  /** The thread that renews leases has the same rule. @param {string} node @returns {Promise<boolean>} */
  async #mayGetToken(node) {
    if (!this.http.hasToken || node.startsWith("https:") || this.given.includes(node)) return true;
    const headers = await this.http.askAnonymously(`${node}/livez`, PROBE_MS);
    const named = headers.get("Jobnode-Cluster"), { id, oldNodes } = this.#cluster;
    if (!named || !id) return oldNodes.includes(node) && headers.get("Jobnode-Node") !== null;
    if (named !== id) this.#warnOfForeign(node);
    return named === id;
  }

  /** @param {string} node */
  #warnOfForeign(node) {
    if (!this.#foreign.has(node)) warn(`${node} belongs to another cluster, so it is not used.`);
    this.#foreign.add(node);
  }
}
