// Running the handlers of `process`.

import { messageOf, warn } from "./messages.mjs";
import { MIN_LEASE } from "./options.mjs";
/** @import { Consumer } from "./consuming.mjs" */
/** @import { Handler, ProcessOptions, Result } from "./public.mjs" */

/** @param {Result} result */
export const describeResult = ({ id, name }) => `the result of ${name || "a job"} (${id})`;

/** Only the first retry goes ahead of the backlog. @param {Result} result @param {number} delay */
export const describeRetry = ({ deliveries = 1 }, delay) =>
  `retried in ${delay} s${deliveries > 1 ? ", or later if other results are waiting" : ""}`;

export const NOT_A_PLAIN_FUNCTION =
  "process cannot take a generator: its body would not have run when its result is acknowledged.";

/**
 * One of the concurrent loops of `process`. Whatever ends it stops the others too.
 * @param {Consumer} consumer @param {Handler} handler
 * @param {ProcessOptions["onFailure"]} onFailure @param {AbortSignal} signal
 */
export async function runHandlers(consumer, handler, onFailure, signal) {
  for (let result; (result = await consumer.next());) {
    /** @type {number | undefined} */
    let delay = consumer.backoff(result);
    let hasFailed = false;
    try {
      const returned = await handler(result, signal);
      if (Array.isArray(returned)) await Promise.all(returned);
      if (/Generator$/.test(Object(returned)[Symbol.toStringTag])) consumer.stop(new TypeError(NOT_A_PLAIN_FUNCTION));
      else delay = undefined;
    } catch (error) {
      hasFailed = !signal.aborted;
      if (signal.aborted && (error === signal.reason || Object(error).name === "AbortError")) {
        delay = MIN_LEASE;
      } else if (onFailure) {
        await (async () => onFailure(result, error))().catch(fatal => consumer.stop(fatal ?? error));
      } else {
        warn(`${describeResult(result)} failed in delivery ${result.deliveries}: ${messageOf(error)}. `
          + `It is ${describeRetry(result, consumer.backoff(result))}.`);
      }
      hasFailed &&= await consumer.confirmFailure();
    } finally {
      consumer.finish(result, delay, hasFailed);
    }
  }
}
