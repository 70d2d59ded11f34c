// Limits on open files and concurrent requests.

import { NO_DEADLINE, within } from "./deadlines.mjs";
/** @import { Deadline } from "./deadlines.mjs" */

/** Limits concurrent requests: a node accepts at most 1,024 connections per client address. */
export class Semaphore {
  #free;
  /** In order of arrival. @type {Set<(value?: unknown) => void>} */
  #queue = new Set();

  /** @param {number} size */
  constructor(size) {
    this.#free = size;
  }

  /** @template T @param {() => Promise<T>} call @param {Deadline} limit @returns {Promise<T>} */
  run(call, limit = NO_DEADLINE) {
    return this.runOr(call, limit, () => limit.fail());
  }

  /**
   * Calls `otherwise` instead if no slot becomes free within the limit.
   * @template T @param {() => Promise<T>} call @param {Deadline} limit @param {() => Promise<T>} otherwise @returns {Promise<T>}
   */
  async runOr(call, limit, otherwise) {
    if (this.#free > 0) {
      this.#free--;
    } else {
      /** @type {(value?: unknown) => void} */
      let begin = () => {};
      const turn = new Promise(resolve => { begin = resolve; });
      this.#queue.add(begin);
      await within(turn, limit.allowanceMs, limit.signal);
      if (this.#queue.delete(begin)) return otherwise();
    }
    try {
      return await call();
    } finally {
      // Node.js reuses a connection only in the next turn of its event loop. An earlier request would open another one.
      (globalThis.setImmediate ?? queueMicrotask)(() => this.#release());
    }
  }

  #release() {
    const [next] = this.#queue;
    if (this.#queue.delete(next)) next();
    else this.#free++;
  }
}

export const fileSlots = new Semaphore(100);
export const requestSlots = new Semaphore(100);
// Long polls have their own slots, so that they starve nothing. So has the upkeep of leases, so that nothing starves it.
export const longPollSlots = new Semaphore(300);
export const upkeepSlots = new Semaphore(50);
// Waits for jobs leave some long polls to pulls.
export const waitSlots = new Semaphore(250);
