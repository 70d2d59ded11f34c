// Pulling results with leases, and settling them.

import { Deadline, onAbort, sleep, within } from "./deadlines.mjs";
import { newKey } from "./environment.mjs";
import { isOutage, isTooLarge } from "./failures.mjs";
import { count, messageOf, warn } from "./messages.mjs";
import { MAX_LEASE, MIN_LEASE, time, toQuery } from "./options.mjs";
import { NOTHING_TO_RETURN, startRenewer, UNSTARTED, WAITING } from "./renewer.mjs";
/** @import { CallSettings, Connection } from "./connection.mjs" */
/** @import { Result } from "./public.mjs" */

/** How long a consumer that is stopped tries to acknowledge and release its results. */
const RELEASE_MS = 5000;

/** A signal to a whole process group can end a handler's child before the program has turned it into a stop. */
const STOP_GRACE_MS = 500;

/** A pull is about a second of work. What has not been started after this long is left to other consumers. */
const MAX_WAITING_MS = 2000;

/** After this long, a consumer's worker thread hands results back in place of the blocked main thread. */
const MAX_BLOCKED_MS = MAX_WAITING_MS + 1000;

/** A pull with an expired result has at most 1 + (expired results taken so far) / SURVIVALS_PER_RESULT results. */
const SURVIVALS_PER_RESULT = 16;

/** Lets a failure's first retry go ahead of the backlog. A stop does not ask for that. */
const FIRST_RETRY_AHEAD = "first-retry-ahead";

/** The "once:" prefix makes the first response final, even if empty, so a delayed duplicate cannot remove results. */
export const newPullKey = () => `once:${newKey()}`;

/**
 * @param {Connection} connection @param {number} top @param {{ batch: string, client?: string }} source
 * @param {number | null | undefined} lease @param {CallSettings} settings @returns {Promise<Result[]>}
 */
export const sendPull = (connection, top, source, lease, settings) =>
  connection.call("POST", "/pullCompleted", { top, ...source, ...lease != null && { lease: time(lease) } }, settings);

/**
 * Sends an acknowledgement or a nack.
 * @param {Connection} connection @param {string} path @param {Record<string, unknown>} query @param {string[]} ids
 * @param {{ key?: string, limit?: Deadline, prefer?: string }} settings @returns {Promise<string[]>}
 */
export async function settle(connection, path, query, ids, settings) {
  const request = { key: newKey(), body: JSON.stringify(ids), type: "application/json", isUpkeep: true, ...settings };
  try {
    return await connection.call("POST", path, query, request);
  } catch (error) {
    if (!isTooLarge(error) || ids.length === 1) throw error;
    const first = await settle(connection, path, query, ids.slice(0, ids.length >> 1), settings);
    return [...first, ...await settle(connection, path, query, ids.slice(ids.length >> 1), settings)];
  }
}

/**
 * A consumer calls `pull` and `ack`, which a subclass may override, and so cannot pass them more arguments. They find the limit
 * of its request here, by the pull's key or the array of IDs.
 * @type {Map<unknown, Deadline>}
 */
export const consumerLimits = new Map();

/** @template T @param {unknown} argument @param {Deadline} limit @param {() => Promise<T>} call */
async function withLimit(argument, limit, call) {
  consumerLimits.set(argument, limit);
  try {
    return await call();
  } finally {
    consumerLimits.delete(argument);
  }
}

/** @param {string} reason */
const warnOfRelease = reason =>
  warn(`could not acknowledge or release the last results (${reason}). Any that are left return when their lease expires.`);

/** One leased pull. The node leases its results together, and a repeat with its key sets that lease anew. */
class Pull {
  key = "";
  top = 1;
  lease = 0;
  /** When the results that have not been started are left to other consumers. */
  returnAt = Infinity;
  /** The IDs of all its results. @type {string[]} */
  ids = [];
  /** For each of them, a state such as WAITING. @type {Int32Array} */
  states = new Int32Array();
  /** How many are waiting or running. */
  unfinished = 0;
  /** The IDs that are still to be acknowledged. @type {string[]} */
  succeeded = [];
  /** The IDs that a stop has interrupted and that are still to be handed back, by delay in ms. @type {Map<number, string[]>} */
  interrupted = new Map();
  /** Ends the worker thread's watch over the poll. Returns false if that thread has already given up its results. */
  claim = () => true;
  /** Ends the pause between two updates. @type {(value?: unknown) => void} */
  wake = () => {};
  /** Settles when the update in progress has ended, or has had a second. @type {Promise<unknown> | undefined} */
  updating;
  /** Settles once nothing is left to tell the node. @type {Promise<void> | undefined} */
  settled;
}

/** @typedef {{ pull: Pull, index: number, result: Result }} Delivery */

/**
 * @typedef {{ count: number, lease: number, retryDelay?: number, signal?: AbortSignal, ignoresUpkeepErrors?: boolean }}
 *   ConsumerSettings
 */

/**
 * What a consumer needs of its `Cluster`.
 * @typedef {object} Queue
 * @property {(top: number, options: object) => Promise<Result[]>} pull
 * @property {(ids: string[]) => Promise<string[]>} ack
 */

/**
 * What a consumer asks while it gets no results.
 * @typedef {object} IdleChecks
 * @property {(limit: Deadline) => Promise<string | undefined>} findStall
 * @property {(limit: Deadline) => Promise<number>} countRetries
 */

/**
 * Leases results for `process` and `results`, which take each with `next`, and report its end with `finish`.
 *
 * With `ignoresUpkeepErrors`, a request that fails while its pull is still open is only worth a warning.
 */
export class Consumer {
  #cluster;
  #connection;
  #source;
  #checks;
  #lease;
  #retryDelay;
  #signal;
  #ignoresUpkeepErrors;
  #needed;
  /** @type {string | undefined} */
  #warning;
  /** @type {import("node:worker_threads").Worker | null | undefined} */
  #renewer;
  /** @type {unknown} */
  #error;
  #yieldAt = 0;
  // The first ends the search for results, and the second all other requests.
  #stopped = new AbortController();
  #closed = new AbortController();
  /** @type {Set<Pull>} */
  #pulls = new Set();
  /** Whether a pull waits for its results. */
  #isPolling = false;
  // See `#admit`.
  #expiredTaken = 0;
  #maxTop = Infinity;
  #hasReportedRetries = false;
  #hasWaitedForStop = false;
  /** @type {Delivery[]} */
  #waiting = [];
  /** @type {Map<Result, Delivery>} */
  #running = new Map();
  /** The calls of `next` that wait for a change. @type {((value?: unknown) => void)[]} */
  #idle = [];
  /** @type {number[]} */
  #successTimes = [];
  #stopListening;

  /**
   * @param {Queue} cluster @param {Connection} connection @param {{ batch: string, client?: string }} source
   * @param {IdleChecks} checks
   * @param {ConsumerSettings} settings
   */
  constructor(cluster, connection, source, checks, { count, lease, retryDelay = 1, signal, ignoresUpkeepErrors = false }) {
    this.#cluster = cluster;
    this.#connection = connection;
    this.#source = source;
    this.#checks = checks;
    this.#needed = count;
    this.#lease = lease;
    this.#retryDelay = retryDelay;
    this.#signal = signal;
    this.#ignoresUpkeepErrors = ignoresUpkeepErrors;
    this.#stopListening = onAbort(signal, () => this.stop());
    if (signal?.aborted) this.stop();
  }

  /** Returns how many seconds a result stays out of the queue if this delivery fails. @param {{ deliveries?: number }} result */
  backoff({ deliveries = 1 }) {
    return Math.max(MIN_LEASE, this.#retryDelay, Math.min(this.#retryDelay * 2 ** Math.min(deliveries - 1, 64), 3600));
  }

  /**
   * Returns whether a handler's error is a failure, and not the effect of a stop.
   *
   * Only the first error waits for a stop, so that failures do not slow the handlers down.
   */
  async confirmFailure() {
    if (!this.#hasWaitedForStop) {
      await sleep(STOP_GRACE_MS, this.#stopped.signal);
      this.#hasWaitedForStop = true;
    }
    return !this.#signal?.aborted;
  }

  /** Waits for a result. Returns undefined once enough have succeeded, or the consumer has stopped. */
  async next() {
    while (this.#needed > 0 && !this.#stopped.signal.aborted) {
      if (this.#waiting.length === 0) {
        if (!this.#isPolling && this.#running.size < this.#needed) this.#startPull();
        await new Promise(wake => this.#idle.push(wake));
        continue;
      }
      // A handler may block the event loop, or never yield to it. So timers and acknowledgements get their turn first.
      if (performance.now() > this.#yieldAt) {
        await sleep(0);
        await this.#awaitUpdates();
        this.#yieldAt = performance.now() + 100;
      }
      // The upkeep may be stuck in an outage, while the lease runs out.
      if (this.#waiting.length > 0 && this.#returnIfOverdue(this.#waiting[0].pull)) continue;
      const entry = this.#waiting.shift();
      if (!entry) continue;
      if (Atomics.compareExchange(entry.pull.states, entry.index, WAITING, NOTHING_TO_RETURN) === WAITING) {
        this.#running.set(entry.result, entry);
        return entry.result;
      }
      // The worker thread has given it up while a handler blocked this one.
      this.#end(entry);
    }
  }

  /**
   * Without a `delay`, the result has succeeded. Otherwise it should be delivered again after that many seconds.
   * @param {Result} result @param {number} [delay]
   */
  finish(result, delay, hasFailed = false) {
    const entry = /** @type {Delivery} */ (this.#running.get(result)), { pull, index } = entry;
    const id = pull.ids[index], delayMs = Math.round(1000 * (delay ?? 0));
    if (delay === undefined) pull.succeeded.push(id);
    else if (hasFailed) Atomics.store(pull.states, index, delayMs);
    else pull.interrupted.set(delayMs, [...pull.interrupted.get(delayMs) ?? [], id]);
    this.#running.delete(result);
    this.#end(entry);
    if (delay !== undefined) return;
    if (this.#successTimes.push(performance.now()) > 1000) this.#successTimes.shift();
    if (--this.#needed <= 0) this.#wakeIdle();
  }

  /** Hands out no more results. `close` throws the first error. @param {unknown} [error] */
  stop(error) {
    this.#error ??= error;
    this.#stopped.abort();
    this.#returnWaiting(() => true);
    this.#wakeIdle();
  }

  /** Waits until the node knows how each result has ended. No result may be running. */
  async close() {
    this.stop();
    const settled = Promise.all(Array.from(this.#pulls, pull => pull.settled));
    if (this.#isComplete) await within(settled, Infinity, this.#signal);
    if (!await within(settled, RELEASE_MS)) warnOfRelease(`no answer within ${RELEASE_MS / 1000} s`);
    this.#closed.abort();
    this.#renewer?.terminate();
    this.#stopListening();
    if (this.#error !== undefined) throw this.#error;
  }

  /** Whether the call ends because of its count. Its last acknowledgements then get the whole retry timeout. */
  get #isComplete() {
    return this.#needed <= 0 && !this.#signal?.aborted && this.#error === undefined;
  }

  /** A consumer without a count goes on through any outage. @param {unknown} error */
  #outlasts(error) {
    return this.#needed === Infinity && isOutage(error) && this.#connection.mayOutlastOutages;
  }

  /**
   * Each repeat has its own retry timeout, since other calls may be waiting for the discovery that it leads.
   * @template T @param {() => Promise<T>} request @returns {Promise<T>}
   */
  async #repeatThroughOutage(request) {
    for (;;) {
      try {
        return await request();
      } catch (error) {
        if (!this.#outlasts(error)) throw error;
      }
    }
  }

  #wakeIdle() {
    for (const wake of this.#idle.splice(0)) wake();
  }

  #awaitUpdates() {
    return Promise.all(Array.from(this.#pulls, pull => pull.updating));
  }

  /** @param {(entry: Delivery) => boolean} isChosen */
  #returnWaiting(isChosen) {
    for (const entry of this.#waiting.filter(isChosen)) {
      Atomics.store(entry.pull.states, entry.index, UNSTARTED);
      this.#end(entry);
    }
    this.#waiting = this.#waiting.filter(entry => !isChosen(entry));
  }

  /** @param {Pull} pull */
  #returnIfOverdue(pull) {
    const isOverdue = performance.now() >= pull.returnAt;
    if (isOverdue) this.#returnWaiting(entry => entry.pull === pull);
    return isOverdue;
  }

  /** @param {Delivery} entry */
  #end({ pull }) {
    if (--pull.unfinished === 0) pull.wake();
  }

  #startPull() {
    const pull = new Pull();
    this.#isPolling = true;
    this.#pulls.add(pull);
    pull.settled = this.#open(pull).then(() => this.#keep(pull)).catch(error => {
      pull.claim();
      // If `close` has given up, it has said so.
      if (this.#closed.signal.aborted) return;
      if (this.#stopped.signal.aborted && !this.#isComplete) warnOfRelease(messageOf(error));
      else this.stop(error);
    }).finally(() => this.#pulls.delete(pull));
  }

  /** Waits for results, and offers them to `next`. @param {Pull} pull */
  async #open(pull) {
    const { signal } = this.#stopped, limit = new Deadline({ signal });
    let found;
    try {
      found = await this.#admit(pull, await this.#poll(pull, limit), limit);
      // A result may kill the process, which then cannot set its backoff. It is pulled alone after that.
      const only = found.length === 1 ? found[0] : undefined;
      // The results of one crash must return at different times, or concurrent handlers would die together again.
      const jitter = only?.leaseExpired ? (0.5 + 2.5 * Math.random()) * this.#lease : 0;
      pull.lease = Math.min(Math.max(this.#lease, only ? this.backoff(only) : 0) + jitter, MAX_LEASE);
      if (pull.lease > this.#lease) {
        const held = await this.#repeatThroughOutage(() => this.#setLease(pull, pull.lease, limit));
        found = held.filter(({ id }) => id === only?.id);
      }
    } catch (error) {
      if (error !== signal.reason) throw error;
      // The node may have leased results whose response was not read.
      pull.top = 1;
      pull.lease = RELEASE_MS / 1000;
      found = await this.#setLease(pull, pull.lease, new Deadline({ signal: this.#closed.signal }));
    }
    if (found.length > 0 && this.#renewer === undefined) this.#renewer = await startRenewer();
    // For the same reason as above, earlier successes should be acknowledged first.
    await this.#awaitUpdates();
    pull.ids = found.map(result => result.id);
    pull.states = new Int32Array(new (this.#renewer ? SharedArrayBuffer : ArrayBuffer)(4 * found.length));
    pull.unfinished = found.length;
    pull.returnAt = performance.now() + MAX_WAITING_MS;
    if (found.length > 0) {
      this.#delegateRenewal(pull);
      const { key, ids, states } = pull;
      this.#delegate(pull, { name: `nack ${key}`, path: "/nack", everyMs: MAX_BLOCKED_MS, jobs: ids, states });
    }
    this.#waiting.push(...found.map((result, index) => ({ pull, index, result })));
    if (!pull.claim()) this.#returnWaiting(entry => entry.pull === pull);
    this.#isPolling = false;
    if (signal.aborted) this.stop();
    this.#wakeIdle();
  }

  /**
   * Keeps results whose lease has expired apart from the others, since any of them may have killed its consumer.
   *
   * One crash can leave thousands, and a pull for each would be slow. So the pulls grow with the number that this process has
   * survived. Hands back the rest of a larger pull.
   * @param {Pull} pull @param {Result[]} found @param {Deadline} limit
   */
  async #admit(pull, found, limit) {
    const most = 1 + Math.floor(this.#expiredTaken / SURVIVALS_PER_RESULT);
    const firstExpired = found.findIndex(result => result.leaseExpired);
    this.#maxTop = firstExpired < 0 ? Infinity : most;
    const count = Math.max(firstExpired, this.#maxTop);
    const admitted = found.slice(0, count);
    this.#expiredTaken += admitted.filter(result => result.leaseExpired).length;
    const rest = found.slice(count).map(({ id }) => id);
    if (rest.length > 0) await this.#repeatThroughOutage(() => this.#handBack(pull, rest, UNSTARTED, limit));
    return admitted;
  }

  /** @param {Pull} pull @param {Deadline} limit */
  async #poll(pull, limit) {
    // The first poll is short, so that an obstacle is reported early.
    for (let checkAt = performance.now() + 1000, wait = 2; !limit.signal?.aborted; await sleep(200, limit.signal)) {
      // About a second of work.
      const since = performance.now() - 1000, recent = this.#successTimes.filter(at => at >= since).length;
      pull.top = Math.max(1, Math.floor(Math.min(recent, this.#needed - this.#running.size, this.#maxTop)));
      pull.key = newPullKey();
      pull.claim = this.#watchPoll(pull);
      const found = await this.#repeatThroughOutage(() => this.#setLease(pull, this.#lease, limit, wait));
      if (found.length > 0) return found;
      pull.claim();
      if (performance.now() > checkAt) {
        await this.#warnIfStalled();
        [checkAt, wait] = [performance.now() + 10000, 20];
      }
    }
    return [];
  }

  /** Settles results once a second and renews every third of the lease, until every result has ended. @param {Pull} pull */
  async #keep(pull) {
    const interval = 1000 * this.#lease / 3;
    for (let renewAt = performance.now() + interval; pull.unfinished > 0;) {
      let timer;
      await new Promise(wake => {
        pull.wake = wake;
        timer = setTimeout(wake, Math.max(0, Math.min(1000, renewAt - performance.now())));
        // An abandoned loop must not keep the process alive. In browsers, the timer is a plain number.
        timer.unref?.();
      });
      clearTimeout(timer);
      this.#returnIfOverdue(pull);
      if (pull.unfinished === 0) break;
      const isLeaseDue = performance.now() >= renewAt;
      if (isLeaseDue) renewAt = performance.now() + interval;
      await this.#update(pull, isLeaseDue).catch(error => {
        if (this.#outlasts(error)) return;
        if (this.#ignoresUpkeepErrors && !this.#closed.signal.aborted) {
          warn(`could not acknowledge results or renew their lease: ${messageOf(error)}`);
        } else {
          this.stop(error);
        }
      });
    }
    this.#renewer?.postMessage({ name: pull.key });
    await this.#repeatThroughOutage(() => this.#update(pull, false))
      .finally(() => this.#renewer?.postMessage({ name: `nack ${pull.key}` }));
  }

  /** @param {Pull} pull @param {boolean} isLeaseDue */
  #update(pull, isLeaseDue) {
    const update = this.#sendUpdate(pull, isLeaseDue);
    // The caller handles the error.
    pull.updating = within(update.catch(() => {}), 1000);
    return update;
  }

  /** Settles the results that have ended, and renews the lease of the others. @param {Pull} pull @param {boolean} isLeaseDue */
  async #sendUpdate(pull, isLeaseDue) {
    const limit = new Deadline({ signal: this.#closed.signal }), ids = [...pull.succeeded], successes = ids.length;
    if (successes > 0) await withLimit(ids, limit, () => this.#cluster.ack(ids));
    pull.succeeded.splice(0, successes);
    const states = [...pull.states];
    for (const state of new Set(states.filter(state => state !== WAITING && state !== NOTHING_TO_RETURN))) {
      await this.#handBack(pull, pull.ids.filter((_, index) => states[index] === state), state, limit, FIRST_RETRY_AHEAD);
      states.forEach((each, index) => each === state && Atomics.store(pull.states, index, NOTHING_TO_RETURN));
    }
    for (const [delayMs, interrupted] of pull.interrupted) {
      pull.interrupted.delete(delayMs);
      await this.#handBack(pull, interrupted, delayMs, limit);
    }
    if (!isLeaseDue || pull.unfinished === 0) return;
    const held = new Set((await this.#setLease(pull, pull.lease, limit)).map(({ id }) => id));
    if (pull.unfinished > 0) this.#delegateRenewal(pull);
    // If the lease had already expired, another consumer may hold the results now.
    this.#returnWaiting(entry => entry.pull === pull && !held.has(entry.result.id));
  }

  /** @param {Pull} pull @param {string[]} ids @param {number} state @param {Deadline} limit @param {string} [prefer] */
  async #handBack(pull, ids, state, limit, prefer) {
    const query = state === UNSTARTED ? { unstarted: true } : { delay: `${state}ms` };
    await settle(this.#connection, "/nack", query, ids, { key: pull.key, limit, prefer }).catch(error => {
      // A node refuses every command until it knows the versions of the voters.
      if (error.status !== 501) throw error;
      warn(`results could not be handed back, so they return when their lease ends: ${error.message}`);
    });
  }

  /** @param {Pull} pull @param {number} lease @param {Deadline} limit */
  #setLease({ top, key }, lease, limit, wait = 0) {
    return withLimit(key, limit, () => this.#cluster.pull(top, { ...this.#source, lease, wait, key }));
  }

  /** Has the worker thread renew the lease, unless this thread does so first. @param {Pull} pull */
  #delegateRenewal(pull) {
    this.#delegate(pull, { name: pull.key, path: this.#pathOf(pull.top, pull.lease), everyMs: Math.ceil(500 * this.#lease) });
  }

  /**
   * A running handler may block this thread while the node answers a poll. The worker thread then hands its results back.
   * @param {Pull} pull @returns {Pull["claim"]}
   */
  #watchPoll(pull) {
    if (!this.#renewer || this.#running.size === 0) return () => true;
    const name = `poll ${pull.key}`, claim = new Int32Array(new SharedArrayBuffer(4));
    const postpone = () => this.#delegate(pull, { name, path: this.#pathOf(1, this.#lease), everyMs: MAX_BLOCKED_MS, claim });
    const timer = setInterval(postpone, 1000);
    postpone();
    return () => {
      clearInterval(timer);
      this.#renewer?.postMessage({ name });
      return Atomics.compareExchange(claim, 0, WAITING, NOTHING_TO_RETURN) !== UNSTARTED;
    };
  }

  /** @param {number} top @param {number} lease */
  #pathOf(top, lease) {
    return `/pullCompleted?${toQuery({ top, ...this.#source, lease: time(lease) })}`;
  }

  /**
   * @param {Pull} pull
   * @param {{ name: string, path: string, everyMs: number, jobs?: string[], states?: Int32Array, claim?: Int32Array }} task
   */
  #delegate({ key }, task) {
    const target = this.#connection.getTarget();
    const headers = [...target.headers, ["Idempotency-Key", key], ...task.states ? [["Prefer", FIRST_RETRY_AHEAD]] : []];
    this.#renewer?.postMessage({ ...target, ...task, method: "POST", headers });
  }

  async #warnIfStalled() {
    const limit = new Deadline({ at: performance.now() + 5000, signal: this.#stopped.signal });
    // The batch may have no jobs yet.
    const warning = await this.#checks.findStall(limit).catch(() => this.#warning);
    if (warning && warning !== this.#warning) warn(warning);
    this.#warning = warning;
    const retries = this.#hasReportedRetries ? 0 : await this.#checks.countRetries(limit).catch(() => 0);
    if (retries > 0) {
      this.#hasReportedRetries = true;
      warn(`${count(retries, "failed result")} ${retries === 1 ? "awaits" : "await"} a retry. The delay doubles with each `
        + "failure, up to an hour by default.");
    }
  }
}
