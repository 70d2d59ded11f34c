// The job, batch and event lists. The URL fragment selects the list and its filters.
import { buttonsOf, byId, compact, el, formatTime, reconcile, setText, withLinks } from "./common.js";
import { ApiError, caller, curlExample, whyMissing } from "./api.js";
import { readOutline, showBatch, showBatchName } from "./batch.js";
import { batchColumns, byUrgency, keyOf, makeBatchRow, readBatch, readBatches, sizeOf, tooManyBatches } from "./batches.js";
import { events, highlight } from "./chart.js";
import { readClients, showChanges, showClients, showFoundBatches } from "./filters.js";
import { showJob } from "./job.js";
import { maxSorted, readSorted, sorted } from "./sort.js";
import { maxPageSize, statesOf } from "./paging.js";
import { isWholeBatch, openResults } from "./results.js";
import { isDefaultList, navigate, onRoute, route, sectionOf, setDefaultView } from "./route.js";
import { makeRow } from "./rows.js";
import { selectable, showSelection } from "./selection.js";
import { showIncomplete } from "./senders.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./batches.js").Batch} Batch
 * @typedef {import("./route.js").Route} Route
 */

const initialRows = 25, maxRows = 10000;
const tabs = buttonsOf(document, "#lists nav button");
const search = byId("search", HTMLInputElement);
const jobRows = byId("jobs", HTMLTableElement).tBodies[0], batchRows = byId("batches", HTMLTableElement).tBodies[0];

let limit = initialRows, generation = 0;
/** The list that the tables hold. @type {Route | undefined} */
let shown;
/** @type {Batch[]} */
let batches = [];
/** Job count per list, where known. @type {Record<string, number>} */
let counts = {};
/** @type {Counts | undefined} */
let queue;

const show = () => {
  const now = route(), isList = tabs.some(tab => tab.dataset.view === now.view);
  if (!isList && now.view !== "work" && !(now.view === "job" && now.id)) {
    navigate({ view: "active", id: "" }, true); // unknown view, e.g. a mistyped URL
    return;
  }
  if (isList) {
    if (shown?.view !== now.view || shown.batch !== now.batch) for (const rows of [jobRows, batchRows]) rows.replaceChildren();
    if (sectionOf(now) === "batch" && (shown?.batch !== now.batch || !findBatch(now))) showBatchName(now.batch);
    shown = now;
    limit = initialRows;
    byId("changes").hidden = true; // they would act on the previous filter
    showControls(now);
  }
  refresh();
};

/** @param {Route} now */
const showControls = now => {
  for (const tab of tabs) tab.ariaPressed = String(tab.dataset.view === now.view);
  if (document.activeElement !== search) search.value = now.search;
  byId("download").hidden = !(now.view in statesOf) || isWholeBatch(now);
  byId("events").hidden = now.view !== "events";
  showCounts();
};
onRoute(show);

for (const tab of tabs) {
  tab.onclick = () => {
    const view = tab.dataset.view ?? "";
    if (view in statesOf) navigate({ view });
    else if (view === "events") navigate({ view, batch: "", search: "", sort: "", client: "" });
    else navigate({ view, batch: "", search: "", sort: "" });
  };
}
let debounce = 0, viewBeforeSearch = "active";

/**
 * A new search covers the jobs in all states; the tabs can then narrow it. The batch list stays while a batch matches.
 * @param {Route} now
 * @param {string} text
 */
const viewForSearch = (now, text) => {
  const isRefined = text !== "" && now.search !== "";
  const stays = now.view === "batches" ? findBatches({ ...now, search: text }).length > 0 : isRefined;
  if (stays) return now.view;
  return text ? "all" : viewBeforeSearch;
};

search.oninput = () => {
  clearTimeout(debounce);
  debounce = setTimeout(() => {
    const now = route(), text = search.value.trim();
    if (!now.search) viewBeforeSearch = now.view;
    navigate({ search: text, view: viewForSearch(now, text) }, true);
  }, 200);
};
byId("more").onclick = () => {
  limit = Math.min(4 * limit, limit + maxPageSize);
  refresh();
};
byId("download").onclick = () => {
  const now = route();
  openResults({ ...now, view: now.view === "active" ? "unfinished" : now.view });
};
addEventListener("keydown", event => {
  if (event.key === "/" && !/** @type {Element} */ (event.target).matches("input, textarea, select")) {
    event.preventDefault();
    search.focus();
  }
});

/** The batch whose page this is. @param {Route} now */
const findBatch = now => batches.find(each => each.name === now.batch.normalize() && each.part === now.client);

/** The totals of the jobs that the filters select, or null if they are unknown. @param {Route} now */
const totalsOf = now => {
  const batch = findBatch(now);
  if (batch && !now.search) return batch;
  const isFiltered = now.client || now.search || now.batch || caller.ownJobsOnly;
  if (isFiltered || !queue || queue.completed < 0) return null;
  return { ...queue, pending: queue.pending + queue.running };
};

/** A batch's page offers no empty list, and the cluster's only the common ones. @param {string} view @param {Batch} [batch] */
const hasTab = (view, batch) => {
  if (view === "superseded") return Boolean(batch?.superseded);
  if (counts[view] !== 0) return true;
  return batch ? view === "all" : view !== "cancelled";
};

/**
 * A negative count means unknown.
 * @typedef {{ pending: number, running: number, completed: number, pulled: number, cancelled: number, paused?: number }} Counts
 * @param {Counts} [latest] the whole queue's
 */
export const showCounts = (latest = queue) => {
  queue = latest;
  const now = route(), batch = findBatch(now), known = totalsOf(now);
  counts = known === null ? {} : {
    all: sizeOf(known), active: known.pending, paused: known.paused ?? 0, completed: known.completed, pulled: known.pulled,
    cancelled: known.cancelled, superseded: batch?.superseded ?? 0,
  };
  for (const tab of tabs) {
    const name = tab.dataset.view ?? "", number = counts[name];
    if (tab.lastElementChild) setText(tab.lastElementChild, number > 0 ? compact(number) : "");
    tab.hidden = now.view !== name && !hasTab(name, batch);
  }
};

/** Drops case and accents, as the node does when it searches jobs. @param {string} text */
const fold = text => text.normalize("NFD").replace(/\p{Mn}/gu, "").toLowerCase();

/** @param {Route} now */
const findBatches = now => {
  const found = sorted(batches.filter(batch => fold(batch.name).includes(fold(now.search))), batchColumns, "name");
  return sorted(found.sort(byUrgency), batchColumns, now.sort);
};

/** @type {Record<string, string>} */
const emptyMessages = {
  paused: "No jobs are paused.", completed: "There are no results to pull.", pulled: "No results have been pulled recently.",
  batches: "No batches. Jobs that you send together can have a batch name.",
  events: "No recent events.",
};

/** Says why a list has no rows. @param {Route} now @param {Batch[]} found the batches that the search matches */
const whyEmpty = (now, found) => {
  if (found.length > 0) return "No job matches this name or ID.";
  if (now.batch || now.client || now.search) return "Nothing matches.";
  if (now.view === "active") return `Drop files on this page to send them as jobs, or use: ${curlExample()}`;
  return emptyMessages[now.view] ?? "No jobs.";
};

/** Whether the list shows batches, as its rows or as matches of the search. @param {Route} now */
const listsBatches = now => now.view === "batches" || (now.search !== "" && !now.batch);

/** Reads the batches that the list needs, or keeps the known ones if it needs none. @param {Route} now */
const readNeededBatches = async now => {
  if (listsBatches(now)) return readBatches(now.client, now.search);
  if (now.batch) return readBatch(now.batch, now.client);
  return { batches, hasMore: false };
};

/** @param {boolean} hasMoreRows @param {boolean} hasUnreadBatches */
const showTruncation = (hasMoreRows, hasUnreadBatches) => {
  const isAtLimit = limit >= maxRows;
  byId("more").hidden = !hasMoreRows || isAtLimit;
  if (hasMoreRows && isAtLimit) setText(byId("note"), "More rows are not shown. Narrow the search, or download the list.");
  else setText(byId("note"), hasUnreadBatches ? tooManyBatches : "");
};

export const refresh = async () => {
  generation++;
  const current = generation, now = route();
  if (now.view === "job") await showJob(now.id);
  if (now.view === "job" || now.view === "work") return;
  try {
    const isJobList = now.view in statesOf, isBatchList = now.view === "batches";
    const isBatchPage = sectionOf(now) === "batch";
    const [latest, page, outline] = await Promise.all([
      readNeededBatches(now),
      isJobList ? readSorted(now, limit, counts[now.view], () => current === generation) : null,
      isBatchPage ? readOutline(now) : null,
      now.view === "events" ? null : readClients(), // events need no leader
    ]);
    if (current !== generation) return;
    batches = latest.batches;
    if (isBatchList && batches.length === 0 && isDefaultList()) {
      setDefaultView("cluster", "all"); // a cluster without batches opens on its jobs, finished or not
      return;
    }
    const found = listsBatches(now) ? findBatches(now) : [];
    const { jobs, hasMore, isUnsorted } = page ?? { jobs: [], hasMore: isBatchList && found.length > limit };
    const shownBatches = isBatchList ? found.slice(0, limit) : [], batch = findBatch(now);
    const eventRows = now.view === "events" ? [...events].reverse() : [];
    reconcile(jobRows, jobs, job => job.id, job => selectable(makeRow(job), job.id, job.name ?? job.id));
    reconcile(batchRows, shownBatches, keyOf, each => selectable(makeBatchRow(each), keyOf(each), each.name));
    reconcile(byId("events"), eventRows, event => `${event.at} ${event.text}`, event => {
      const time = el("button", { type: "button", className: "link", title: "Show in the chart" }, formatTime(event.at));
      time.onclick = () => highlight(event);
      return el("li", { className: event.tone }, el("time", {}, time), withLinks(event.text));
    });
    showCounts();
    showSelection(jobs, shownBatches);
    showClients(now, [...jobs, ...batches], batch);
    if (outline) showBatch(now, batch, outline.expired, [...outline.ends, ...jobs.filter(job => !job.superseded)]);
    byId("jobs").classList.toggle("one-client", isBatchPage && (now.client !== "" || (batch?.owners.length ?? 0) < 2));
    showIncomplete(byId("incomplete"), shownBatches);
    showFoundBatches(now, isBatchList ? [] : found);
    showChanges(now, jobs, hasMore, batch);
    const isEmpty = jobs.length + shownBatches.length + eventRows.length === 0;
    setText(byId("empty"), isEmpty ? whyEmpty(now, found) : "");
    showTruncation(hasMore, isBatchList && latest.hasMore);
    setText(byId("unsorted"), !isUnsorted ? ""
      : `More than ${maxSorted.toLocaleString("en")} jobs can be sorted only by time. Narrow the search, or download the list.`);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (current !== generation) return;
    if (error.status === 403) { // after signing in with a token that hides these jobs
      batches = [];
      for (const rows of [jobRows, batchRows]) rows.replaceChildren();
      if (sectionOf(now) === "batch") showBatchName(now.batch, whyMissing());
      showCounts();
    }
    if (jobRows.rows.length + batchRows.rows.length === 0) setText(byId("empty"), error.message);
  }
};

addEventListener("changed", refresh); // raised after each action on this page, and when an outage begins or ends

export const pollJobs = async () => {
  const started = performance.now();
  try {
    if (!document.hidden) await refresh();
  } finally {
    // Searching a large queue takes seconds. Back off in proportion, so that polling does not keep the leader busy.
    setTimeout(pollJobs, Math.min(10000, 1000 + 9 * (performance.now() - started)));
  }
};

show();
