// Batches: reading them, their table rows, and their actions.
import { ApiError, mayChange, ownersOf, request } from "./api.js";
import { bind, compact, el, formatTime, plural, reconcile, setText } from "./common.js";
import { confirmBulk, warnOfOthers } from "./confirm.js";
import { timeLeft } from "./estimate.js";
import { saveBatch } from "./results.js";
import { hrefOf } from "./route.js";
import { cell, linkTo, percentOf, rowButton, showState } from "./rows.js";
import { describeSenders, isSending, stoppedOf } from "./senders.js";

/**
 * @typedef {import("./confirm.js").Action} Action
 * @typedef {object} Batch as returned by GET /batches. Older nodes omit the optional fields.
 * @property {string} name
 * @property {string} part the client whose jobs the figures count, or empty for all. Added by readBatches.
 * @property {number} pending
 * @property {number} completed
 * @property {number} pulled
 * @property {number} cancelled
 * @property {number} progress
 * @property {number | null} [etaSeconds]
 * @property {number} [paused]
 * @property {string | null} [client] the sender of its latest job
 * @property {string[] | null} [owners]
 * @property {"running" | "paused" | "sending" | "incomplete" | "done" | "cancelled" | null} [state]
 * @property {import("./senders.js").Sender[]} [senders] those that have more to send
 * @property {number} [expired]
 * @property {string | null} [enqueuedAt]
 */

const maxOwnerLinks = 5;
const maxOpenProgress = 0.9; // a bar that is any fuller looks complete

/** Reads all batches, or one client's part of each. @param {string} [part] the client @returns {Promise<Batch[]>} */
export const readBatches = async (part = "") => {
  try {
    /** @type {Batch[]} */
    const batches = JSON.parse(await request("GET", part ? `batches?client=${encodeURIComponent(part)}` : "batches"));
    return batches.map(batch => ({ ...batch, part }));
  } catch (error) {
    // During a rolling upgrade: a leader up to 0.11 has no such filter, and knows only the sender of the latest job.
    if (!part || !(error instanceof ApiError) || error.status !== 400) throw error;
    return (await readBatches()).filter(batch => ownersOf(batch).includes(part)).map(batch => ({ ...batch, part }));
  }
};

/** @param {{ pending: number, completed: number, pulled: number, cancelled: number, expired?: number }} batch */
export const sizeOf = batch => batch.pending + batch.completed + batch.pulled + batch.cancelled + (batch.expired ?? 0);

/** @param {Batch} batch */
export const resultsOf = batch => batch.completed + batch.pulled;

/** While there is a sender, the number of jobs is not final. @param {Batch} batch @param {string} [word] */
export const completedOf = (batch, word = "") => {
  const completed = resultsOf(batch) + (batch.expired ?? 0), size = sizeOf(batch);
  return !batch.senders?.length ? `${compact(completed)} of ${compact(size)}${word}`
    : completed < size ? `${compact(completed)} of ${compact(size)}+${word}` : `${compact(completed)}${word} so far`;
};

/** Nodes before 0.14 count cancelled jobs as progress. @param {Batch} batch */
export const progressOf = batch => Math.min(batch.progress,
  batch.senders?.length ? maxOpenProgress : batch.pending === 0 ? 1 - batch.cancelled / Math.max(1, sizeOf(batch)) : 1);

/** Whether more results will come without anybody's help. @param {Batch} batch */
export const isUnfinished = batch => batch.pending > 0 || isSending(batch);

/** The state does not tell, because "incomplete" takes precedence. @param {Batch} batch */
export const isPaused = batch => batch.pending > 0 && batch.paused === batch.pending;

/** @param {Batch} batch */
export const batchStateOf = ({ state, pending, paused, cancelled }) => state === "done" ? "completed"
  : state ?? (pending === 0 ? cancelled > 0 ? "cancelled" : "completed" : paused === pending ? "paused" : "running");

/** @param {Batch} batch */
export const keyOf = batch => JSON.stringify([batch.name, batch.part]);

/** @param {Batch} batch */
export const timeOf = batch => isSending(batch) ? "still being sent" // an estimate would cover only the jobs so far
  : batch.pending === 0 ? batch.enqueuedAt ? `enqueued ${formatTime(batch.enqueuedAt, false)}` : ""
  : batch.paused && batch.paused < batch.pending ? timeLeft(keyOf(batch), batch.etaSeconds) || `${compact(batch.paused)} paused`
  : timeLeft(keyOf(batch), batch.etaSeconds);

/** @param {Batch} batch */
const isOpen = batch => isUnfinished(batch) || stoppedOf(batch).length > 0;

/** Unfinished and incomplete batches first, then the newest. @param {Batch} one @param {Batch} other */
export const byUrgency = (one, other) => Number(isOpen(other)) - Number(isOpen(one))
  // The time of an unfinished batch changes while it is being uploaded, and its row must not move.
  || (isOpen(one) ? 0 : (other.enqueuedAt ?? "").localeCompare(one.enqueuedAt ?? ""));

/** Whether the caller may change any of its unfinished jobs. @param {Batch} batch */
export const isChangeable = batch => batch.pending > 0 && mayChange(batch.part ? { client: batch.part } : batch);

/** The client whose jobs an action on this batch selects; empty if it is shared. @param {Batch} batch */
export const clientOf = ({ part, owners }) => part || (owners?.length === 1 ? owners[0] : "");

/** @param {Action} action @param {Batch[]} batches */
export const changeBatches = (action, batches) => confirmBulk(
  action,
  // Resuming also lifts a pause on the batch's future jobs, unless it names a narrower selection than the pause did.
  batches.map(batch => action === "resume" ? { batch: batch.name, client: batch.part }
    : { state: "pending", batch: batch.name, client: clientOf(batch) }),
  warnOfOthers(batches.map(clientOf)));

/** @param {HTMLElement} parent @param {Batch} batch @param {string} view the list that the links open */
export const showOwners = (parent, batch, view) => {
  const owners = ownersOf(batch);
  parent.title = owners.length > maxOwnerLinks ? plural(owners.length, "client") : owners.join(", ");
  reconcile(parent, owners.slice(0, maxOwnerLinks), String, client => el("a", { href: hrefOf({ view, client }) }, client));
};

/** Makes the button save all results of the batch in one file. @param {HTMLButtonElement} button @param {Batch} batch */
export const showResults = (button, batch) => {
  const results = resultsOf(batch), label = plural(results, "result", "results", compact);
  button.hidden = results === 0;
  button.ariaLabel = `Download the results: ${batch.name}`;
  if (!button.ariaBusy) setText(button, label);
  button.onclick = async () => {
    if (button.ariaBusy) return;
    button.ariaBusy = "true";
    await saveBatch({ batch: batch.name, client: batch.part }, text => setText(button, text));
    button.ariaBusy = null;
    setText(button, label);
  };
};

/** @param {Batch} first */
export const makeBatchRow = ({ name, part }) => {
  const bar = el("progress", { max: 1, ariaLabel: "Progress" }), count = el("span"), badge = el("span");
  const owners = cell("owner"), time = cell("time"), results = el("button", { type: "button", className: "download" });
  const pause = rowButton("Pause", name), cancel = rowButton("Cancel", name);
  return bind(el("tr", {},
    el("th", { scope: "row" }, linkTo(name, hrefOf({ batch: name, client: part }))), owners, cell("state", badge),
    cell("progress", bar, count), time, cell("actions", pause, cancel, results)), (/** @type {Batch} */ batch) => {
    const state = batchStateOf(batch);
    showOwners(owners, batch, "batches");
    showState(badge, state);
    bar.className = state;
    bar.value = progressOf(batch);
    bar.title = batch.pending > 0 && !batch.senders?.length ? `${percentOf(batch)} of its iterations` : "";
    setText(count, completedOf(batch));
    setText(time, timeOf(batch));
    time.title = badge.title = describeSenders(batch.senders ?? []);
    pause.hidden = cancel.hidden = !isChangeable(batch);
    setText(pause, isPaused(batch) ? "Resume" : "Pause");
    pause.ariaLabel = `${pause.textContent}: ${name}`;
    pause.onclick = () => changeBatches(isPaused(batch) ? "resume" : "pause", [batch]);
    cancel.onclick = () => changeBatches("cancel", [batch]);
    showResults(results, batch);
  });
};
