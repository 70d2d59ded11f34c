// Requests with failover and retries.

import { DEFAULT_NODE, isLoopback, splitAddresses, urlOf } from "./addresses.mjs";
import { NO_DEADLINE, sleep, timeoutError } from "./deadlines.mjs";
import { isNode } from "./environment.mjs";
import {
  Abandoned, isFinal, isRejectedCertificate, isUnknownToNode, NoResponse, OutageReport, randomBetween, rankOf, retryDelayMs,
  tlsHintOf, toRefused,
} from "./failures.mjs";
import { LoginLookup } from "./logins.mjs";
import { messageOf, printable, warn } from "./messages.mjs";
import { Nodes } from "./nodes.mjs";
import { time, toQuery } from "./options.mjs";
import { Refused, Unreachable } from "./public.mjs";
import { longPollSlots, requestSlots, upkeepSlots } from "./slots.mjs";
import { Http, toHeaders } from "./transport.mjs";
/** @import { Deadline } from "./deadlines.mjs" */
/** @import { Content, Head } from "./exchanges.mjs" */
/** @import { Failure } from "./failures.mjs" */
/** @import { Membership } from "./logins.mjs" */
/** @import { Status } from "./public.mjs" */

const DEFAULT_RETRY_SECONDS = 60;

/** A node ends a long poll after this time. An endless one would overflow its timer. */
const MAX_POLL_MS = 300000;

/** If half of the nodes behind a load balancer are old, one request in two million meets no other within this many repeats. */
const OLD_NODE_REPEATS = 20;

/** The oldest version of a node that this client supports. */
const OLDEST = "0.35";

/** @param {string} version It is empty if a node has not reported it yet. */
const isTooOld = version => Boolean(version) && version.localeCompare(OLDEST, "en", { numeric: true }) < 0;

/**
 * @typedef {Content & { key?: string | Promise<string>, type?: string, size?: number, wait?: number, limit?: Deadline,
 *   ownJobs?: boolean, prefer?: string, isUpkeep?: boolean, findRejection?: (json: any) => Refused | undefined,
 *   onSuccess?: (response: Head) => void }} CallSettings
 */

/** The transport of a `Cluster`: it repeats each request, on one node or another, until there is a final answer. */
export class Connection {
  /** The addresses that the user gave, if any. */
  #names;
  #hasCa;
  /** @type {Promise<void> | undefined} */
  #configured;
  /** Why a login is not used, until a request has succeeded without it. */
  #hint = "";
  #nodes;
  #retryTimeoutMs;
  #hasDefaultTimeout;
  #discoverAt = 0;
  /** The discovery in progress. It yields false if its own caller gave up. @type {Promise<boolean> | undefined} */
  #discovery;
  #isSupported = false;
  #report = new OutageReport();
  /** The first failure since any request last succeeded, and the latest. @type {{ since: number, error: Error } | undefined} */
  #outage;
  /** @type {Set<string>} */
  #warnings = new Set();

  /**
   * @param {string | string[] | undefined} nodes @param {string | undefined} token @param {string | URL | undefined} caFile
   * @param {number | undefined} retryTimeout in seconds
   */
  constructor(nodes, token, caFile, retryTimeout) {
    if (caFile && !isNode) throw new TypeError("caFile needs Node.js: add the CA to the browser's trusted certificates instead.");
    this.#names = nodes === undefined ? [] : splitAddresses(nodes);
    this.#hasCa = Boolean(caFile);
    const given = this.#listGiven([DEFAULT_NODE]);
    this.#nodes = new Nodes(given, new Http(token, caFile, given));
    this.#retryTimeoutMs = 1000 * (retryTimeout ?? DEFAULT_RETRY_SECONDS);
    this.#hasDefaultTimeout = retryTimeout == null;
  }

  /** An address that has never answered may be wrong, and a retry timeout that the user has set is always kept. */
  get mayOutlastOutages() {
    return this.#isSupported && this.#hasDefaultTimeout;
  }

  /** What errors say about a login. @returns {string} */
  get #origin() {
    return ` ${this.#nodes.http.login?.origin ?? this.#hint}`.trimEnd();
  }

  /**
   * @param {string[]} defaults @param {(name: string) => boolean} isPlain Whether an address without a scheme means HTTP.
   * @returns {string[]}
   */
  #listGiven(defaults, isPlain = () => false) {
    const urls = (this.#names.length > 0 ? this.#names : defaults).map(name => urlOf(name, isPlain(name) ? "http:" : "https:"));
    return [...new Set(urls)];
  }

  /** This must precede the first request, since a constructor cannot await files. */
  async #configure() {
    const { http } = this.#nodes;
    await http.configure();
    // An address without a scheme means HTTPS if there is a CA, or if a token would otherwise cross the network unencrypted.
    this.#nodes = new Nodes(this.#listGiven([DEFAULT_NODE], name => !this.#hasCa && (!http.hasToken || isLoopback(name))), http);
    if (isNode) await this.#findLogin();
  }

  /** @returns {Promise<void>} */
  async #findLogin() {
    const { http } = this.#nodes, lookup = new LoginLookup(this.#names, this.#hasCa, text => http.isToken(text));
    const login = http.login ?? await lookup.find();
    if (login && !http.login) {
      const given = this.#listGiven(login.nodes);
      this.#nodes = new Nodes(given, await http.withLogin(login, this.#names.length > 0 || !login.isOfUser ? given : []));
    }
    this.#hint = login ? "" : lookup.hint;
    http.withholdsToken = lookup.withholdsToken;
  }

  /** @param {Nodes} nodes @param {string} reporter @param {Membership} status @returns {Promise<void>} */
  async #learn(nodes, reporter, status) {
    if (!nodes.learn(reporter, status)) throw new Error(`${reporter} belongs to another cluster.`);
    const { login } = nodes.http;
    if (!login?.isOfUser) return;
    await login.follow(reporter, status);
    nodes.given = this.#listGiven(login.nodes);
  }

  /** What a worker thread needs to send requests of its own. */
  getTarget() {
    return { ...this.#nodes.known, ...this.#nodes.http.credentials };
  }

  /** @param {string} message */
  warnOnce(message) {
    if (this.#warnings.has(message)) return;
    this.#warnings.add(message);
    warn(message);
  }

  /** @param {Deadline} [limit] @returns {Promise<Status & Membership>} */
  status(limit) {
    return this.call("GET", "/status", {}, { limit });
  }

  /**
   * Retries a request until the retry timeout has passed since its first failure, or until `limit`.
   *
   * The first attempt long-polls for `wait` seconds. A repeat does not, or a healthy poll would count as part of the outage.
   * `findRejection` inspects the JSON of a successful response; a Refused that it returns is handled like an error response.
   * @param {string} method @param {string} path @param {Record<string, unknown>} query
   * @param {CallSettings} settings @returns {Promise<any>} The JSON of the response, whose type the caller declares.
   */
  async call(method, path, query, settings = {}) {
    const { key, body, blocks, isText, size = 0, wait = 0, limit = NO_DEADLINE, isUpkeep, findRejection, onSuccess } = settings;
    const isStatus = path === "/status", { signal } = limit;
    await (this.#configured ??= this.#configure());
    if (!isStatus) await this.#discoverIfDue(limit);
    const headers = toHeaders(await key, settings);
    const pollEnd = performance.now() + 1000 * wait;
    let node = "", repeats = 0, isFresh = false, waitMs = Math.min(1000 * wait, MAX_POLL_MS), retryEnd = Infinity;
    /** @type {Map<string, Failure>} */
    const failures = new Map();
    const attempt = async () => {
      const nodes = this.#nodes;
      node = await nodes.choose(limit);
      waitMs = Math.max(0, Math.min(waitMs, pollEnd - performance.now()));
      // Uploads get an extra second per 16 kB.
      const timeoutMs = Math.ceil(Math.min(30000 + waitMs + size / 16, Math.max(limit.allowanceMs, waitMs + limit.minAttemptMs)));
      const url = `${node}${path}?${toQuery({ ...query, ...waitMs > 0 && { wait: time(waitMs / 1000) } })}`;
      // A call that has not waited for a search follows it, or it might wait at a dead node. An upload keeps its progress.
      const moves = blocks ? undefined : nodes.movesFrom(node);
      const outgoing = { method, body, blocks, isText, timeoutMs, waitMs, signal, moves };
      const answer = await nodes.http.send(url, headers, outgoing, isFresh);
      // That is a fault of the address, and another one may work.
      if (answer.json?.type === "/problems/https-required") throw new Error(printable(answer.json.detail));
      if (isStatus && answer.response.ok) await this.#learn(nodes, node, answer.json);
      return answer;
    };
    const shortSlots = isUpkeep ? upkeepSlots : requestSlots;
    for (;;) {
      // A node that was down could not show that it belongs to a login.
      if (this.#hint && this.#names.length > 0) await this.#findLogin();
      const slots = waitMs > 0 ? longPollSlots : shortSlots, queuedAt = performance.now();
      /** @type {{ response?: Head, json?: any, error?: any }} */
      const { response, json, error } = await slots.run(() => {
        this.#throwIfOutageLasts(queuedAt);
        return attempt().catch(error => ({ error }));
      }, limit);
      if (error instanceof Abandoned) continue;
      let failure = error;
      if (response) failure = response.ok ? findRejection?.(json) : toRefused(response.status, json);
      if (response && !failure) {
        this.#nodes.succeed(node);
        this.#hint = "";
        this.#outage = undefined;
        // A node without a leader has a status too.
        if (!isStatus) this.#report.end();
        onSuccess?.(response);
        return json;
      }
      // A load balancer may tie each connection to one node.
      const mayBeOld = Boolean(response) && !isStatus && isUnknownToNode(failure) && repeats < OLD_NODE_REPEATS;
      isFresh = mayBeOld && (repeats > 0 || await this.#isMostlyUpgraded(limit));
      if (isFresh) {
        repeats++;
        continue;
      }
      if (response?.status === 401 || response?.status === 403) failure.message += this.#origin;
      if (isFinal(failure)) throw failure;
      // Neither backpressure nor an attempt that the caller has cut short is a fault of the address.
      const isCutShort = failure instanceof NoResponse ? failure.isCutShort : signal?.aborted;
      if (!isCutShort && failure.status !== 429) {
        const isCallersTimeout = limit.hasEnded;
        // Whatever answers next may be another cluster, as after a restore. But that check could make the next caller late too.
        if (!isCallersTimeout) this.#discoverAt = 0;
        this.#nodes.failOver(node, Boolean(response), isCallersTimeout);
      }
      signal?.throwIfAborted();
      if (limit.hasPassed) throw timeoutError(`The timeout passed before the cluster had answered: ${failure.message}`, failure);
      this.#reportFailure(node, failure);
      const now = performance.now();
      this.#outage = { since: this.#outage?.since ?? now, error: this.#explain(node, failure) };
      waitMs = 0;
      retryEnd = Math.min(retryEnd, now + this.#retryTimeoutMs);
      failures.set(node, failure);
      if (now >= retryEnd) throw this.#chooseFailure(failures, node);
      const delayMs = response ? retryDelayMs(response.headers.get("Retry-After")) : randomBetween(100, 200);
      await sleep(Math.min(delayMs, retryEnd - now, limit.at - now), signal);
    }
  }

  /**
   * Returns the most telling failure of the given addresses and the last one, and of equal ones the first.
   * @param {Map<string, Failure>} failures @param {string} last @returns {Failure}
   */
  #chooseFailure(failures, last) {
    const current = [...failures].filter(([address]) => address === last || this.#nodes.given.includes(address));
    const [[node, failure]] = current.sort(([, a], [, b]) => rankOf(b) - rankOf(a));
    return this.#explain(node, failure);
  }

  /**
   * Returns what a caller gets for the failure of an attempt. `fetch` wraps the network's error.
   * @param {string} node @param {Failure} failure @returns {Failure}
   */
  #explain(node, failure) {
    if (failure instanceof Refused) return failure;
    return new Unreachable(this.#describeUnreachable(node, failure), failure.cause ?? failure);
  }

  /**
   * Fails a request that has spent its retry timeout queuing behind an outage. Otherwise, thousands of calls to a silent node
   * would each wait for their own timeouts in turn.
   * @param {number} queuedAt
   */
  #throwIfOutageLasts(queuedAt) {
    if (!this.#outage) return;
    const { since, error } = this.#outage;
    if (performance.now() - Math.max(since, queuedAt) > Math.max(1000, this.#retryTimeoutMs)) throw error;
  }

  /**
   * Concurrent requests share one discovery, and its error. If its caller gives up, the next one takes over.
   * @param {Deadline} limit
   */
  async #discoverIfDue(limit) {
    while (!this.#isSupported || performance.now() >= this.#discoverAt) {
      const shared = this.#discovery;
      if (!shared) {
        const own = this.#discover(limit).finally(() => { this.#discovery = undefined; });
        this.#discovery = own.then(() => true, error => limit.hasEnded ? false : Promise.reject(error));
        // No other request may be waiting for the error.
        this.#discovery.catch(() => {});
        return own;
      }
      await limit.wait(shared);
      if (await shared) return;
    }
  }

  /** Learns the nodes' addresses, and throws Refused if one of them is too old. @param {Deadline} limit */
  async #discover(limit) {
    // Membership changes, and a new cluster may not know all of its nodes yet.
    this.#discoverAt = performance.now() + (this.#nodes.knowsOthers ? 60000 : 1000);
    const old = (await this.status(limit)).nodes.find(node => node.alive && isTooOld(node.version));
    this.#isSupported = !old;
    if (!old) return;
    throw new Refused(501, "node-outdated", `${old.apiAddress ?? old.address} runs jobnode ${old.version}, and this library `
      + `needs ${OLDEST} or later. Stop all nodes and start them with this library's version, `
      + `or upgrade the cluster to ${OLDEST}.`);
  }

  /**
   * Whether at least half of the nodes are newer than the oldest, so that a load balancer will soon pick one of them.
   * @param {Deadline} limit
   */
  async #isMostlyUpgraded(limit) {
    const found = (await this.status(limit)).nodes.map(node => /^(\d+)\.(\d+)/.exec(node.version));
    const versions = found.filter(version => version !== null).map(([, major, minor]) => 1e6 * Number(major) + Number(minor));
    const oldest = Math.min(...versions);
    return versions.length > 0 && 2 * versions.filter(version => version === oldest).length <= versions.length;
  }

  /**
   * A timeout is reported at once, as is an address that has never answered. A full queue is no outage.
   * @param {string} node @param {Failure} failure
   */
  #reportFailure(node, failure) {
    const isUrgent = (failure.cause ?? failure) instanceof NoResponse || !this.#nodes.hasAnswered;
    if (!(failure instanceof Refused)) {
      this.#report.add(this.#describeUnreachable(node, failure), isUrgent, isRejectedCertificate(failure));
    } else if (![429, 507].includes(failure.status)) {
      this.#report.add(`${node}: ${failure.message}`, false);
    }
  }

  /** @param {string} node @param {Failure} error @returns {string} */
  #describeUnreachable(node, error) {
    const text = `${node} is unreachable (${messageOf(error.cause ?? error).trim()}).${tlsHintOf(error)}${this.#origin}`;
    if (!this.#nodes.http.login?.isOfUser) return text;
    return `${text} If all its addresses have changed, run 'jobnode login' with an invitation from `
      + "'jobnode invite client NAME --scopes SCOPE,SCOPE'.";
  }
}
