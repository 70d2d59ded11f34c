// Batches: reading them, their table rows, and their actions.
import { ApiError, caller, mayChange, mayChangeOthers, mayOnlyCancel, ownersOf, request, segmentOf } from "./api.js";
import { isolatePlain } from "./bidi.js";
import { bind, compact, el, exactly, formatTime, plural, reconcile, setText } from "./common.js";
import { confirmBulk, warnOfOthers } from "./confirm.js";
import { timeLeft } from "./estimate.js";
import { maxPageSize } from "./paging.js";
import { saveBatch } from "./results.js";
import { hrefOf } from "./route.js";
import { cell, expectedEndOf, linkTo, percentOf, rowButton, showState } from "./rows.js";
import { announcedOf, describeSenders, isSending, stoppedOf } from "./senders.js";

/**
 * @typedef {import("./confirm.js").Action} Action
 * @typedef {object} Batch as returned by GET /batches.
 * @property {string} name
 * @property {string} part the client whose jobs the figures count, or empty for all. Added when it is read.
 * @property {number} pending
 * @property {number} completed
 * @property {number} pulled
 * @property {number} cancelled
 * @property {number} progress from 0 to 1, by iterations
 * @property {number} [endlessIterationsDone] present if it has an endless chain, whose progress says nothing
 * @property {number | null} etaSeconds
 * @property {number} paused
 * @property {string | null} client the sender of its latest job
 * @property {string[]} owners
 * @property {"running" | "paused" | "sending" | "incomplete" | "done" | "cancelled"} state
 * @property {import("./senders.js").Sender[]} senders those that have more to send
 * @property {number} expired
 * @property {number} [superseded] jobs that no other figure counts
 * @property {number} [supersededPending] those of them that are unfinished
 * @property {import("./results.js").LastRun} [lastRun]
 * @property {string | null} enqueuedAt
 * @property {boolean} [secret] whether its jobs belong to a time lock
 */

const maxClientLinks = 5;

/** Polling more than this many finished batches would keep the leader busy. */
const maxListed = 5000;

/**
 * Reads pages until `maxListed` batches are found.
 * @param {string} part
 * @param {Record<string, string>} [filter]
 * @returns {Promise<{ batches: Batch[], hasMore: boolean }>}
 */
const readPages = async (part, filter) => {
  const query = new URLSearchParams({ ...part && { client: part }, ...filter, limit: String(maxPageSize) });
  /** @type {Batch[]} */
  const batches = [];
  let cursor = "";
  do {
    const page = JSON.parse(await request("GET", `batches?${query}`));
    batches.push(...page.batches);
    cursor = page.nextCursor;
    query.set("cursor", cursor);
  } while (cursor && batches.length < maxListed);
  return { batches: batches.map(batch => ({ ...batch, part })), hasMore: Boolean(cursor) };
};

/**
 * Reads the batches, or one client's part of each, sorted by name. If there are too many, it reads an arbitrary subset, plus
 * those that match the search or, without one, the unfinished ones.
 * @param {string} part the client, or empty for all
 */
export const readBatches = async (part, search = "") => {
  const some = await readPages(part);
  /** @type {Record<string, string>} */
  const narrower = search ? { search } : { unfinished: "true" };
  const rest = some.hasMore ? await readPages(part, narrower) : undefined;
  const byName = new Map([...some.batches, ...rest?.batches ?? []].map(batch => [batch.name, batch]));
  const batches = [...byName.values()].sort((one, other) => one.name < other.name ? -1 : 1);
  return { batches, hasMore: search && rest ? rest.hasMore : some.hasMore };
};

/** Reads a list that has this batch if it exists. @param {string} name @param {string} part the client, or empty for all */
export const readBatch = async (name, part) => {
  if (name === "." || name === "..") return readPages(part, { search: name }); // a URL path cannot hold these
  try {
    const path = `batches/${segmentOf(name)}?${new URLSearchParams(part ? { client: part } : {})}`;
    return { batches: [/** @type {Batch} */ ({ ...JSON.parse(await request("GET", path)), part })], hasMore: false };
  } catch (error) {
    if (!(error instanceof ApiError) || error.type !== "/problems/batch-unknown") throw error;
    return { batches: [], hasMore: false };
  }
};

export const tooManyBatches = "There are too many batches to list them all. Unfinished ones come first; search for any other.";

/** @param {{ pending: number, completed: number, pulled: number, cancelled: number, expired?: number }} batch */
export const sizeOf = batch => batch.pending + batch.completed + batch.pulled + batch.cancelled + (batch.expired ?? 0);

/** Those that can be downloaded. @param {Batch} batch */
export const resultsOf = batch => batch.secret ? 0 : batch.completed + batch.pulled;

/** Expired results were completed too. @param {Batch} batch */
const completedIn = batch => batch.completed + batch.pulled + batch.expired;

/** The jobs that it will have: those that it has, or the files that its senders announced. @param {Batch} batch */
export const expectedOf = batch => Math.max(sizeOf(batch), announcedOf(batch));

/** Whether a sender may add any number of jobs. @param {Batch} batch */
const isOpenEnded = batch => batch.senders.length > 0 && expectedOf(batch) === sizeOf(batch);

/** Returns a count such as "210 of 3,000". @param {Batch} batch @param {string} [word] */
export const completedOf = (batch, word = "") => {
  const counts = [completedIn(batch), expectedOf(batch)];
  const wouldLookComplete = counts[0] < counts[1] && compact(counts[0]) === compact(counts[1]);
  const [completed, expected] = counts.map(wouldLookComplete ? exactly : compact);
  if (!isOpenEnded(batch)) return `${completed} of ${expected}${word}`;
  if (completedIn(batch) < sizeOf(batch)) return `${completed} of ${expected}+${word}`;
  return `${completed}${word} so far`;
};

/** Whether more results will come without anybody's help. @param {Batch} batch */
export const isUnfinished = batch => batch.pending > 0 || isSending(batch);

/** The state does not tell, because "incomplete" takes precedence. @param {Batch} batch */
export const isPaused = batch => batch.pending > 0 && batch.paused === batch.pending;

/** @param {Batch} batch */
export const batchStateOf = ({ state }) => state === "done" ? "completed" : state;

/** @param {Batch} batch */
export const keyOf = batch => JSON.stringify([batch.name, batch.part]);

/** @param {Batch} batch */
export const timeOf = batch => {
  if (isSending(batch)) return "still being sent"; // an estimate would cover only the jobs so far
  if (batch.pending === 0) return batch.enqueuedAt ? `enqueued ${formatTime(batch.enqueuedAt, false)}` : "";
  const left = timeLeft(keyOf(batch), batch.etaSeconds);
  const isPartlyPaused = batch.paused > 0 && batch.paused < batch.pending;
  return !left && isPartlyPaused ? `${compact(batch.paused)} paused` : left;
};

/** @param {Batch} batch */
const isOpen = batch => isUnfinished(batch) || stoppedOf(batch).length > 0;

/** Unfinished and incomplete batches first, then the newest. @param {Batch} one @param {Batch} other */
export const byUrgency = (one, other) => Number(isOpen(other)) - Number(isOpen(one))
  // The time of an unfinished batch changes while it is being uploaded, and its row must not move.
  || (isOpen(one) ? 0 : (other.enqueuedAt ?? "").localeCompare(one.enqueuedAt ?? ""));

/** The sort keys of a table of batches. @type {Record<string, (batch: Batch) => string | number>} */
export const batchColumns = {
  name: batch => batch.name,
  client: batch => ownersOf(batch).join(),
  state: batchStateOf,
  progress: batch => batch.progress,
  time: batch => isUnfinished(batch) ? expectedEndOf(batch) : Date.parse(batch.enqueuedAt ?? "") || 0,
};

/** Whether the caller may change any of its unfinished jobs. @param {Batch} batch */
export const isChangeable = batch => batch.pending > 0 && mayChange(batch.part ? { client: batch.part } : batch);

/** The client whose jobs an action on this batch selects; empty if it is shared. @param {Batch} batch */
export const clientOf = ({ part, owners }) => part || (owners.length === 1 ? owners[0] : "");

/** Whether the action would change any of its jobs. @param {Action} action @param {{ pending: number, paused?: number }} batch */
export const applies = (action, { pending, paused = 0 }) => {
  if (action === "pause") return paused < pending;
  if (action === "resume") return paused > 0;
  return pending > 0;
};

/** @param {Action} action @param {Batch} batch */
export const isOffered = (action, batch) =>
  applies(action, batch) && (isChangeable(batch) || (action === "cancel" && mayOnlyCancel(batch)));

/**
 * Selects whose jobs a resume of a batch covers. It also lifts a pause on future jobs, unless it names a narrower selection than
 * the pause did. So if the batch has one owner, who is not the caller, it covers all clients.
 * @param {string | undefined} part the client that the user has chosen @param {string} owner empty if the batch is shared
 */
export const resumeScopeOf = (part, owner) =>
  !part && owner && owner !== caller.name && mayChangeOthers() ? { allClients: "true" } : { client: part };

/** Selects the jobs of a batch that an action changes. @param {Action} action @param {Batch} batch */
const filterOf = (action, batch) => {
  if (action === "resume") return { batch: batch.name, ...resumeScopeOf(batch.part, clientOf(batch)) };
  if (mayOnlyCancel(batch)) return { batch: batch.name, allClients: "true" }; // the node allows this with no other filter
  return { state: "pending", batch: batch.name, client: clientOf(batch) };
};

/** @param {Action} action @param {Batch[]} batches */
export const changeBatches = (action, batches) =>
  confirmBulk(action, batches.map(batch => filterOf(action, batch)), warnOfOthers(batches.map(clientOf)));

/** Warns of superseded jobs that still take lanes. @param {HTMLElement} list @param {Batch[]} batches */
export const showSuperseded = (list, batches) => reconcile(list, batches.filter(batch => batch.supersededPending), keyOf, () => {
  const text = el("p"), cancel = el("button", { type: "button" }, "Cancel superseded jobs");
  return bind(el("li", {}, text, cancel), (/** @type {Batch} */ batch) => {
    const jobs = plural(batch.supersededPending ?? 0, "superseded job still runs or is", "superseded jobs still run or are");
    const client = clientOf(batch);
    setText(text, `Batch ${batch.name}: ${jobs} queued.`);
    cancel.hidden = !mayChange(batch.part ? { client } : batch);
    cancel.onclick = () => confirmBulk("cancel", [{ state: "superseded", batch: batch.name, client }], warnOfOthers([client]));
  });
});

/** @param {HTMLElement} parent @param {string[]} clients */
export const showClientLinks = (parent, clients) => {
  parent.title = clients.length > maxClientLinks ? plural(clients.length, "client") : isolatePlain(clients.join(", "));
  reconcile(parent, clients.slice(0, maxClientLinks), String, client =>
    el("a", { href: hrefOf({ view: "batches", client }) }, client));
};

/**
 * Makes the button save all results of the batch in one file. Meanwhile, it shows the progress instead of its label.
 * @param {HTMLButtonElement} button
 * @param {Batch} batch
 * @param {string} format see `saveBatch`
 * @param {string} label
 */
export const offerResults = (button, batch, format, label) => {
  if (!button.ariaBusy) setText(button, label);
  button.onclick = async () => {
    if (button.ariaBusy) return;
    button.ariaBusy = "true";
    await saveBatch({ batch: batch.name, client: batch.part }, format, text => setText(button, text));
    button.ariaBusy = null;
    setText(button, label);
  };
};

/** @param {Batch} first */
export const makeBatchRow = ({ name, part }) => {
  const bar = el("progress", { max: 1, ariaLabel: "Progress" }), count = el("span"), badge = el("span");
  const clients = cell("client"), time = cell("time");
  const results = el("button", { type: "button", className: "download" });
  const pause = rowButton("Pause", name), cancel = rowButton("Cancel", name);
  return bind(el("tr", {},
    el("th", { scope: "row" }, linkTo(name, hrefOf({ batch: name, client: part }))), clients, cell("state", badge),
    cell("progress", bar, count), time, cell("actions", pause, cancel, results)), (/** @type {Batch} */ batch) => {
    const state = batchStateOf(batch);
    showClientLinks(clients, ownersOf(batch));
    showState(badge, state);
    bar.className = state;
    bar.value = batch.progress;
    bar.title = percentOf(batch);
    setText(count, completedOf(batch));
    setText(time, timeOf(batch));
    time.title = badge.title = isolatePlain(describeSenders(batch.senders));
    pause.hidden = !isChangeable(batch);
    cancel.hidden = !isOffered("cancel", batch);
    setText(pause, isPaused(batch) ? "Resume" : "Pause");
    pause.ariaLabel = `${pause.textContent}: ${name}`;
    pause.onclick = () => changeBatches(isPaused(batch) ? "resume" : "pause", [batch]);
    cancel.onclick = () => changeBatches("cancel", [batch]);
    const label = plural(resultsOf(batch), "result", "results", compact);
    results.hidden = resultsOf(batch) === 0;
    results.ariaLabel = `Download ${label}: ${name}`;
    offerResults(results, batch, "csv", label);
  });
};
