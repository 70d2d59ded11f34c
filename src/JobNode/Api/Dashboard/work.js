// The "My work" view: this client's batches and unbatched jobs, with ETAs and results.
import { bind, byId, compact, copy, duration, el, formatTime, plural, reconcile, setText } from "./common.js";
import { ApiError, caller, curlExample } from "./api.js";
import { isNotifying, notify } from "./notify.js";
import { readBatches, readJobs } from "./paging.js";
import { saveList } from "./results.js";
import { hrefOf, onRoute, route } from "./route.js";
import { doneOf, isOpen, linkTo, percentOf } from "./rows.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./paging.js").Batch} Batch
 * @typedef {object} Work a batch, or an unbatched job
 * @property {string} key
 * @property {string} name
 * @property {string} href
 * @property {string} label progress as text
 * @property {number} progress
 * @property {boolean} isOpen
 * @property {boolean} isPaused
 * @property {number | null | undefined} etaSeconds
 * @property {number} results
 * @property {Job} [job]
 */

const jobsPerState = 100; // per state
const initialRows = 25, idleIntervalMs = 10000;
let limit = initialRows, generation = 0, timer = 0;

/** @param {Batch} batch @returns {Work} */
const ofBatch = batch => ({
  key: `batch ${batch.name}`, name: batch.name, href: hrefOf({ batch: batch.name }), label: `${doneOf(batch)} done`,
  progress: batch.progress, isOpen: batch.pending > 0, isPaused: batch.pending > 0 && batch.paused === batch.pending,
  etaSeconds: batch.etaSeconds, results: batch.completed + batch.pulled,
});

/** @param {Job} job @returns {Work} */
const ofJob = job => ({
  key: job.id, name: job.name ?? job.id, href: hrefOf({ view: "job", id: job.id }),
  label: isOpen(job) ? percentOf(job) : job.state === "cancelled" ? "cancelled" : "done", progress: job.progress,
  isOpen: isOpen(job), isPaused: job.paused === true, etaSeconds: job.etaSeconds, results: job.result ? 1 : 0, job,
});

/** Unfinished items first; within each group, batches before jobs, newest first. @returns {Promise<Work[]>} */
const readWork = async () => {
  const states = ["unfinished", "completed", "pulled", "cancelled"].map(view =>
    readJobs({ view, client: caller.name }, jobsPerState, () => true));
  const [batches, ...lists] = await Promise.all([readBatches(), ...states]);
  const jobs = lists.flatMap(list => list.jobs).sort((one, other) => other.enqueuedAt.localeCompare(one.enqueuedAt));
  // Older nodes report the sender only for jobs, so infer it for batches.
  const latest = [...new Set(jobs.map(job => job.batch))];
  const own = batches.filter(({ name, client }) => client === undefined ? latest.includes(name)
    : client?.split(" or ").includes(caller.name));
  const age = (/** @type {Batch} */ { name }) => latest.includes(name) ? latest.indexOf(name) : latest.length;
  const work = [
    ...own.sort((one, other) => age(one) - age(other)).map(ofBatch), ...jobs.filter(job => !job.batch).map(ofJob),
  ];
  return [...work.filter(each => each.isOpen), ...work.filter(each => !each.isOpen)];
};

/** @param {number} seconds */
const timeAfter = seconds => seconds < 90 ? `in ${duration(seconds)}`
  : `at ${formatTime(Date.now() + 1000 * seconds).replace(/:\d\d$/, "")}`;

/** @param {Work[]} work */
const headlineOf = work => {
  const open = work.filter(each => each.isOpen), waiting = open.filter(each => !each.isPaused);
  if (open.length === 0) return work.length > 0 ? "All done." : "Nothing sent yet.";
  if (waiting.length === 0) return "Paused.";
  const isKnown = waiting.every(each => typeof each.etaSeconds === "number");
  return isKnown ? `Done ${timeAfter(Math.max(...waiting.map(each => each.etaSeconds ?? 0)))}.` : "In progress.";
};

/** @param {Work} item */
const makeItem = ({ name, href, job }) => {
  const bar = el("progress", { max: 1, ariaLabel: "Progress" }), label = el("span", { className: "soft" });
  const time = el("span"), results = el("button", { type: "button" });
  return bind(el("li", {}, linkTo(name, href), el("div", {}, bar, label), time, results), (/** @type {Work} */ item) => {
    bar.hidden = !item.isOpen;
    bar.value = item.progress;
    setText(label, item.label);
    setText(time, !item.isOpen ? "" : item.isPaused ? "paused"
      : typeof item.etaSeconds === "number" ? `done ${timeAfter(item.etaSeconds)}` : "");
    results.hidden = item.results === 0;
    if (job) {
      if (results.textContent === "") setText(results, "Copy result");
      results.ariaLabel = `Copy result: ${name}`;
      results.onclick = () => copy(item.job?.result ?? "", results);
      return;
    }
    results.ariaLabel = `Save the results: ${name}`;
    if (!results.disabled) setText(results, `${plural(item.results, "result", "results", compact)}`);
    results.onclick = async () => {
      results.disabled = true;
      await saveList({ view: "finished", batch: name }, "csv", text => setText(results, text));
      setTimeout(() => { results.disabled = false; }, 3000);
    };
  });
};

const refresh = async () => {
  clearTimeout(timer);
  const own = ++generation, started = performance.now(), isShown = route().view === "work" && !document.hidden;
  try {
    if (caller.name && (isShown || isNotifying())) {
      const work = await readWork();
      if (own !== generation) return;
      notify(work);
      show(work);
    }
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    setText(byId("work-message"), error.message);
  }
  const took = performance.now() - started;
  if (own === generation) timer = setTimeout(refresh, isShown ? Math.min(idleIntervalMs, 1000 + 9 * took) : idleIntervalMs);
};

/** @param {Work[]} work */
const show = work => {
  const headline = headlineOf(work);
  setText(byId("work-headline"), headline);
  byId("work-headline").className = work.some(each => each.isOpen) || work.length === 0 ? "" : "good";
  setText(byId("work-message"), work.length > 0 ? `Sent by ${caller.name}`
    : `Drop files on this page, or use: ${curlExample()}`);
  if (route().view === "work") document.title = `${headline.slice(0, -1)} · jobnode`;
  reconcile(byId("own-work"), work.slice(0, limit), each => each.key, makeItem);
  byId("more-work").hidden = work.length <= limit;
  byId("all-own", HTMLAnchorElement).href = hrefOf({ client: caller.name });
  byId("all-own").hidden = work.length === 0;
};

byId("more-work").onclick = () => {
  limit *= 4;
  refresh();
};
addEventListener("changed", refresh);
document.addEventListener("visibilitychange", refresh);
onRoute(refresh);
refresh();
