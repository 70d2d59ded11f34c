// The "My work" view: this client's part of each batch, and its unbatched jobs.
import { ApiError, caller, mayEnqueue, ownNames } from "./api.js";
import {
  batchColumns, batchStateOf, byUrgency, completedOf, isPaused, isUnfinished, keyOf, makeBatchRow, readBatches, resultsOf,
  showSuperseded,
} from "./batches.js";
import { byId, listOf, nameOrId, plural, reconcile, setText, setTitle } from "./common.js";
import { about, isStale, steady } from "./estimate.js";
import { isNotifying, notify } from "./notify.js";
import { readJobs } from "./paging.js";
import { hrefOf, onRoute, route } from "./route.js";
import { isOpen, jobColumns, makeRow } from "./rows.js";
import { describeSenders, isSending, showIncomplete, stoppedOf } from "./senders.js";
import { sorted } from "./sort.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./batches.js").Batch} Batch
 * @typedef {import("./paging.js").List} List
 * @typedef {object} Work a batch, or an unbatched job
 * @property {string} key
 * @property {string} name
 * @property {boolean} isOpen
 * @property {boolean} isPaused
 * @property {number | null | undefined} etaSeconds
 * @property {string} outcome what a notification says once it is no longer open; empty for none
 * @property {Job} [job]
 */

const jobsPerState = 100, initialRows = 25, idleIntervalMs = 10000;
let limit = initialRows, generation = 0, timer = 0;

/** @param {Batch} batch */
const outcomeOf = batch => {
  const stopped = stoppedOf(batch);
  if (stopped.length > 0) return `Incomplete: ${describeSenders(stopped)}`;
  if (resultsOf(batch) === 0) return "";
  if (batchStateOf(batch) === "cancelled") return `Cancelled: ${completedOf(batch, " completed")}`;
  const cancelled = batch.cancelled > 0 ? `, ${batch.cancelled} cancelled` : "";
  return `Completed: ${plural(resultsOf(batch), "result")}${cancelled}`;
};

/** @param {Batch} batch @returns {Work} */
const ofBatch = batch => ({
  key: keyOf(batch), name: batch.name, isOpen: isUnfinished(batch), isPaused: isPaused(batch),
  etaSeconds: isSending(batch) ? null : batch.etaSeconds, outcome: outcomeOf(batch),
});

/** @param {Job} job @returns {Work} */
const ofJob = job => ({
  key: job.id, name: nameOrId(job), isOpen: isOpen(job), isPaused: job.paused, etaSeconds: job.etaSeconds,
  outcome: job.result ? "Completed" : "", job,
});

/** A page scans up to a million jobs, so reading more than one would keep the leader busy. @param {List} list */
const readUnbatched = list => readJobs({ ...list, unbatched: "true" }, jobsPerState, () => false);

/** Unfinished items first, then the newest. */
const readWork = async () => {
  // "all" scans everybody's latest jobs. The lists by state scan only the client's, so they reach further back.
  const states = ownNames().flatMap(client => ["all", "unfinished", "completed", "pulled"].map(view =>
    readUnbatched({ view, client, sort: view === "unfinished" ? "oldest" : "" })));
  const [parts, ...lists] = await Promise.all([Promise.all(ownNames().map(client => readBatches(client))), ...states]);
  // A job that changes state between two requests is in both lists.
  const jobs = new Map(lists.flatMap(list => list.jobs).filter(job => !job.batch).map(job => [job.id, job]));
  return {
    batches: parts.flatMap(part => part.batches).sort(byUrgency),
    jobs: [...jobs.values()].sort((one, other) =>
      Number(isOpen(other)) - Number(isOpen(one)) || other.enqueuedAt.localeCompare(one.enqueuedAt)),
  };
};

/** @param {Work[]} work */
const headlineOf = work => {
  const open = work.filter(each => each.isOpen), running = open.filter(each => !each.isPaused);
  if (open.length === 0) return work.length > 0 ? "Nothing left to do" : "Nothing sent yet";
  if (running.length === 0) return "Paused";
  if (isStale() || running.some(each => typeof each.etaSeconds !== "number")) return "In progress";
  const estimate = about(Math.max(...running.map(each => steady(each.key, each.etaSeconds ?? 0))));
  return `${estimate[0].toUpperCase()}${estimate.slice(1)} left${running.length < open.length ? ", some paused" : ""}`;
};

/** @param {Work[]} work @param {boolean} hasWarning about a batch */
const toneOf = (work, hasWarning) => {
  const open = work.filter(each => each.isOpen);
  const isAllPaused = open.length > 0 && open.every(each => each.isPaused);
  if (hasWarning || isAllPaused) return "wait";
  return work.length > 0 && open.length === 0 ? "good" : "";
};

/** @param {Batch[]} batches @param {Job[]} jobs */
const messageOf = (batches, jobs) => {
  if (batches.length + jobs.length === 0) {
    return mayEnqueue() ? "Your batches and jobs will appear here." : "You can follow the cluster's jobs, but may not send any.";
  }
  const clients = new Set([caller.name, ...batches.map(batch => batch.part), ...jobs.map(job => job.client)]);
  return `The work of ${listOf(ownNames().filter(name => clients.has(name)))}.`;
};

/** The last estimate may no longer hold. */
const clearHeadline = () => {
  setText(byId("work-headline"), "My work");
  if (route().view === "work") setTitle("My work");
};
addEventListener("stale", () => { if (isStale()) clearHeadline(); });

const refresh = async () => {
  clearTimeout(timer);
  generation++;
  const own = generation, started = performance.now(), isShown = route().view === "work" && !document.hidden;
  try {
    if (caller.name && (isShown || isNotifying())) {
      const { batches, jobs } = await readWork();
      if (own !== generation) return;
      const work = [...batches.map(ofBatch), ...jobs.map(ofJob)];
      notify(work);
      show(work, batches, jobs);
    }
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    clearHeadline();
    setText(byId("work-message"), error.message);
  }
  const took = performance.now() - started;
  if (own === generation) timer = setTimeout(refresh, isShown ? Math.min(idleIntervalMs, 1000 + 9 * took) : idleIntervalMs);
};

/** @param {Work[]} work @param {Batch[]} batches @param {Job[]} jobs */
const show = (work, batches, jobs) => {
  const incomplete = batches.filter(batch => stoppedOf(batch).length > 0), isBusy = work.some(each => each.isOpen);
  const superseded = batches.reduce((sum, batch) => sum + (batch.supersededPending ?? 0), 0);
  const warnings = [
    incomplete.length > 0 && `${plural(incomplete.length, "batch is", "batches are")} incomplete`,
    superseded > 0 && `${plural(superseded, "superseded job is", "superseded jobs are")} unfinished`,
  ].filter(Boolean);
  const headline = [...isBusy || warnings.length === 0 ? [headlineOf(work)] : [], ...warnings].join(". ");
  setText(byId("work-headline"), `${headline}.`);
  byId("work-headline").className = toneOf(work, warnings.length > 0);
  showSuperseded(byId("own-superseded"), batches);
  showIncomplete(byId("own-incomplete"), incomplete.slice(0, limit));
  setText(byId("work-message"), messageOf(batches, jobs));
  byId("work-sign-in").hidden = !isBusy && superseded === 0;
  document.body.classList.toggle("no-work", work.length === 0);
  const { view, sort } = route();
  if (view === "work") setTitle(headline);
  reconcile(byId("own-batches"), sorted(batches, batchColumns, sort).slice(0, limit), keyOf, makeBatchRow);
  reconcile(byId("own-jobs"), sorted(jobs, jobColumns, sort).slice(0, limit), job => job.id, makeRow);
  byId("more-work").hidden = Math.max(batches.length, jobs.length) <= limit;
  byId("all-own", HTMLAnchorElement).href = hrefOf({ client: caller.name });
};

byId("more-work").onclick = () => {
  limit *= 4;
  refresh();
};
addEventListener("changed", refresh);
document.addEventListener("visibilitychange", refresh);
onRoute(refresh);
refresh();
