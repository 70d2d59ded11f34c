// Timeouts and cancellation.

/**
 * Waits for a promise, but no longer than `ms`, or than until `signal` aborts. Returns whether the promise came first.
 * @param {Promise<unknown> | undefined} promise @param {number} ms @param {AbortSignal} [signal] @returns {Promise<boolean>}
 */
export async function within(promise, ms, signal) {
  let timer, stopListening = () => {};
  try {
    return await new Promise((resolve, reject) => {
      const giveUp = () => resolve(false);
      // A longer timer would fire at once.
      if (ms < 2 ** 31) timer = setTimeout(giveUp, Math.max(0, ms));
      stopListening = onAbort(signal, giveUp);
      if (signal?.aborted) giveUp();
      promise?.then(() => resolve(true), reject);
    });
  } finally {
    clearTimeout(timer);
    stopListening();
  }
}

/** @param {number} ms @param {AbortSignal} [signal] */
export const sleep = (ms, signal) => within(undefined, ms, signal);

/** @type {WeakMap<AbortSignal, { listeners: Set<() => void>, notify: () => void }>} */
const abortListeners = new WeakMap();

/**
 * Adds a listener, and returns the function that removes it.
 *
 * All users of a signal share one event listener, since Node.js warns of more than ten. The last user removes it: a signal from
 * `AbortSignal.any` stays in memory for as long as it has one.
 * @param {AbortSignal | undefined} signal @param {() => void} listener @returns {() => void}
 */
export function onAbort(signal, listener) {
  if (!signal) return () => {};
  const shared = abortListeners.get(signal), listeners = shared?.listeners ?? new Set();
  const notify = shared?.notify ?? (() => listeners.forEach(each => each()));
  if (!shared) abortListeners.set(signal, { listeners, notify });
  if (listeners.size === 0) signal.addEventListener("abort", notify);
  listeners.add(listener);
  return () => {
    listeners.delete(listener);
    if (listeners.size === 0) signal.removeEventListener("abort", notify);
  };
}

/**
 * When the caller gives up on a request: at a time of `performance.now`, or once `signal` aborts. No request is repeated after
 * that time, but an attempt gets at least `minAttemptMs`.
 */
export class Deadline {
  /** @param {{ at?: number, minAttemptMs?: number, signal?: AbortSignal }} settings */
  constructor({ at = Infinity, minAttemptMs = 100, signal } = {}) {
    this.at = at;
    this.minAttemptMs = minAttemptMs;
    this.signal = signal;
  }

  /**
   * However short a wait is, a slow node gets the time to answer it once.
   * @param {number} end @param {boolean} hasAnswer @param {AbortSignal} [signal]
   */
  static ofWait(end, hasAnswer, signal) {
    return new Deadline({ at: end + 1000, minAttemptMs: hasAnswer ? 100 : 5000, signal });
  }

  /** A timer may fire a little early. */
  get hasPassed() {
    return performance.now() >= this.at - 5;
  }

  /** Whether the caller has given up, by its time or its signal. */
  get hasEnded() {
    return this.hasPassed || Boolean(this.signal?.aborted);
  }

  /** How long a step may take if it begins now. */
  get allowanceMs() {
    return Math.max(this.at - performance.now(), this.minAttemptMs);
  }

  /** Waits for a promise that other requests control, or throws. @param {Promise<unknown>} promise */
  async wait(promise) {
    if (!await within(promise, this.allowanceMs, this.signal)) this.fail();
  }

  /** @returns {never} */
  fail() {
    this.signal?.throwIfAborted();
    throw timeoutError("The timeout passed before the cluster had answered.");
  }
}

export const NO_DEADLINE = new Deadline();

/** @param {string} message @param {Error} [cause] */
export const timeoutError = (message, cause) => Object.assign(new DOMException(message, "TimeoutError"), cause && { cause });
