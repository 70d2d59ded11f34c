// The head of a batch's page: its progress, what is missing, its downloads and actions. The list of its jobs follows (jobs.js).
import { ApiError, ownersOf, request, whyMissing } from "./api.js";
import {
  batchStateOf, changeBatches, completedOf, expectedOf, isOffered, isUnfinished, offerResults, resultsOf,
  showClientLinks, showSuperseded, sizeOf, timeOf,
} from "./batches.js";
import {
  buttonsOf, byId, compact, el, formatTime, iterationsOf, parseJobs, plural, reconcile, setText, setTitle,
} from "./common.js";
import { hashTitleOf } from "./functions.js";
import { isSuspect } from "./nodes.js";
import { readJobs } from "./paging.js";
import { describeExpired, describeLastRun, howToReplace, openResults } from "./results.js";
import { hrefOf } from "./route.js";
import { percentOf, showState } from "./rows.js";
import { describeSenders, showIncomplete } from "./senders.js";
import { isUploadingTo } from "./upload.js";

/**
 * @typedef {import("./batches.js").Batch} Batch
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./route.js").Route} Route
 */

const bar = byId("batch-progress", HTMLProgressElement);
const actions = buttonsOf(byId("batch-actions"), "[data-action]");
const [sums, csv] = buttonsOf(byId("batch-downloads"), "[data-format]");

/**
 * Reads what the batch's totals lack: its first and last job, and how many have expired, even after they were pulled.
 * @param {Route} page
 * @returns {Promise<{ ends: Job[], expired: number }>}
 */
export const readOutline = async ({ batch, client }) => {
  try {
    const query = new URLSearchParams({ batch, ...client && { client }, limit: "1" });
    const [{ jobs, expired }, last] = await Promise.all(
      [request("GET", `results?${query}`).then(parseJobs), readJobs({ batch, client, sort: "-time" }, 1, () => true)]);
    return { ends: [...jobs, ...last.jobs], expired };
  } catch (error) {
    // The batch is unknown, or its results are secret.
    if (!(error instanceof ApiError) || ![403, 404].includes(error.status)) throw error;
    return { ends: [], expired: 0 };
  }
};

/**
 * Describes the settings, such as "1,000 iterations of SHA-512. ".
 * @param {Job[]} jobs a sample, because the node keeps no settings per batch
 */
const settingsOf = ([first, ...rest]) => {
  if (!first) return "";
  const isMixed = rest.some(job => job.hash !== first.hash || job.iterations !== first.iterations);
  if (isMixed) return "Mixed settings. ";
  return `${iterationsOf(first.iterations)} of ${hashTitleOf(first)}. `;
};

/** Shows only the name. @param {string} name @param {string} [message] */
export const showBatchName = (name, message = "") => {
  setText(byId("batch-name"), name);
  setText(byId("batch-origin"), message);
  byId("batch-check").replaceChildren();
  byId("batch-page").className = "bare";
  setTitle(name);
};

/** @param {Batch} batch */
const detailOf = batch => {
  const { paused } = batch, unsent = expectedOf(batch) - sizeOf(batch);
  return [
    batch.pending > paused && `${compact(batch.pending - paused)} pending or running`,
    paused > 0 && `${compact(paused)} paused`,
    batch.cancelled > 0 && `${compact(batch.cancelled)} cancelled`,
    unsent > 0 && `${compact(unsent)} not sent`,
    batch.pending > 0 && batch.senders.length === 0 && (batch.endlessIterationsDone
      ? `${compact(batch.endlessIterationsDone)} iterations computed` : `${percentOf(batch)} of all iterations computed`),
    describeSenders(batch.senders.filter(sender => !sender.stopped)),
    batch.secret && `The results belong to a time lock. If it was abandoned, run: jobnode cancel --batch ${batch.name}`,
  ].filter(Boolean).join(" · ") || "The downloads list the files in the order sent.";
};

/** @param {Batch} batch @param {number} expired @param {Job[]} sample */
const showGaps = ({ name, part, cancelled, lastRun, senders }, expired, sample) => {
  /** @type {{ text: string, href: string }[]} */
  const gaps = [];
  if (cancelled > 0) {
    gaps.push({
      text: `${plural(cancelled, "job was cancelled and has", "jobs were cancelled and have")} no result. ${howToReplace}`,
      href: hrefOf({ view: "cancelled", batch: name, client: part }),
    });
  }
  if (expired > 0) gaps.push({ text: `${describeExpired(expired)} ${howToReplace}`, href: "" });
  if (sample.some(isSuspect)) {
    gaps.push({ text: "Results from before a node was quarantined may be wrong. Send the files to a new batch.", href: "" });
  }
  if (lastRun && senders.length === 0) gaps.push({ text: describeLastRun(lastRun), href: "" });
  reconcile(byId("batch-gaps"), gaps, gap => gap.text + gap.href, ({ text, href }) =>
    el("li", {}, el("p", {}, text), href && el("a", { href }, "Show cancelled jobs")));
};

/** @param {Route} page @param {Batch | undefined} batch @param {number} expired @param {Job[]} sample of its jobs */
export const showBatch = (page, batch, expired, sample) => {
  if (!batch) {
    const absence = page.client ? `${page.client} has no jobs in this batch.` : "Batch not found.";
    showBatchName(page.batch, isUploadingTo(page.batch) ? "Sending …" : `${absence} ${whyMissing()}`);
    return;
  }
  const state = batchStateOf(batch), count = completedOf(batch, " completed");
  byId("batch-page").className = "";
  setTitle(isUnfinished(batch) ? completedOf(batch) : state, batch.name);
  showState(byId("batch-state"), state);
  setText(byId("batch-origin"),
    `${settingsOf(sample)}${batch.enqueuedAt ? `Enqueued ${formatTime(batch.enqueuedAt, false)}` : "Sent"} by`);
  showClientLinks(byId("batch-clients"), batch.part ? [batch.part] : ownersOf(batch));
  setText(byId("batch-count"), count);
  setText(byId("batch-outlook"), isUnfinished(batch) ? timeOf(batch) : "");
  bar.className = state;
  bar.value = batch.progress;
  setText(byId("batch-detail"), detailOf(batch));
  showIncomplete(byId("batch-incomplete"), [batch]);
  showSuperseded(byId("batch-superseded"), [batch]);
  showGaps(batch, Math.max(expired, batch.expired), sample);

  sums.disabled = resultsOf(batch) === 0;
  sums.classList.toggle("primary", !isUnfinished(batch));
  offerResults(sums, batch, "sums", "Download sums");
  offerResults(csv, batch, "csv", "CSV");
  byId("batch-more").onclick = () => openResults({ batch: batch.name, client: batch.part });
  for (const button of actions) {
    const action = /** @type {import("./confirm.js").Action} */ (button.dataset.action);
    button.hidden = !isOffered(action, batch);
    button.onclick = () => changeBatches(action, [batch]);
  }
  byId("batch-sign-in").hidden = batch.pending === 0 && !batch.supersededPending;
};
