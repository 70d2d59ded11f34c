// The job, batch and event lists. The URL fragment selects the list and its filters.
import { cancelBatch, confirmBulk } from "./confirm.js";
import { byId, compact, el, formatTime, plural, reconcile, setText } from "./common.js";
import { ApiError, curlExample } from "./api.js";
import { events } from "./chart.js";
import { highlight } from "./history.js";
import { showJob } from "./job.js";
import { byName, readSorted } from "./sort.js";
import { maxPageSize, readBatches, statesOf } from "./paging.js";
import { openResults } from "./results.js";
import { hrefOf, navigate, onRoute, route } from "./route.js";
import { doneOf, isOpen, makeBatchRow, makeRow, sizeOf } from "./rows.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./paging.js").Batch} Batch
 * @typedef {import("./route.js").Route} Route
 */

const initialRows = 25, maxRows = 10000, maxBatchLinks = 5;
const tabs = /** @type {HTMLButtonElement[]} */ ([...document.querySelectorAll("#lists nav button")]);
const search = byId("search", HTMLInputElement), sort = byId("sort", HTMLSelectElement), table = byId("jobs", HTMLTableElement);
const rows = table.tBodies[0];

let limit = initialRows, generation = 0, shown = "";
/** @type {Batch[]} */
let batches = [];
/** Job count per list, where known. @type {Record<string, number>} */
let counts = {};

const show = () => {
  const now = route(), isList = tabs.some(tab => tab.dataset.view === now.view);
  if (!isList && now.view !== "work" && !(now.view === "job" && now.id)) {
    navigate({ view: "active", id: "" }, true); // unknown view, e.g. a mistyped URL
    return;
  }
  if (isList) {
    if (shown !== now.view) rows.replaceChildren();
    shown = now.view;
    limit = initialRows;
    setText(byId("action-result"), "");
    showControls(now);
  }
  refresh();
};

/** @param {Route} now */
const showControls = now => {
  for (const tab of tabs) {
    const isShown = tab.dataset.view === now.view;
    tab.ariaPressed = String(isShown);
    if (!isShown) continue;
    tab.hidden = false;
    /** @type {HTMLElement} */ (tab.parentElement).scrollLeft = tab.offsetLeft - 50; // the tabs overflow on phones
  }
  if (document.activeElement !== search) search.value = now.search;
  const isBatchList = now.view === "batches", [first, , , size] = sort.options;
  setText(first, isBatchList ? "Unfinished first" : now.view === "active" ? "Running first" : "Newest first");
  setText(size, isBatchList ? "Largest first" : "Longest first");
  showSortOptions(now, false);
  byId("download").hidden = !(now.view in statesOf);
  table.hidden = now.view === "events";
  byId("events").hidden = now.view !== "events";
  table.classList.toggle("of-batches", isBatchList);
  setText(table.rows[0].cells[4], isBatchList ? "Jobs done" : "Size");
};
onRoute(show);

/** Hides the sort orders that could only be applied to part of the list. @param {Route} now @param {boolean} isComplete */
const showSortOptions = (now, isComplete) => {
  const isBatchList = now.view === "batches", canSort = isComplete || isBatchList || counts[now.view] <= maxPageSize;
  const [, oldest, name, size] = sort.options;
  name.hidden = name.disabled = size.hidden = size.disabled = !canSort;
  oldest.hidden = oldest.disabled = isBatchList || now.view === "active";
  sort.value = [...sort.options].some(option => option.value === now.sort && !option.disabled) ? now.sort : "";
  sort.hidden = !(isBatchList || now.view in statesOf);
};

for (const tab of tabs) {
  tab.onclick = () => {
    const view = tab.dataset.view ?? "";
    navigate(view in statesOf ? { view } : { view, batch: "", client: "", search: "", sort: "" });
  };
}
let debounce = 0;
search.oninput = () => {
  clearTimeout(debounce);
  debounce = setTimeout(() => {
    // A new search covers all states; the tabs can then narrow it.
    const { view, search: before } = route(), text = search.value.trim();
    navigate({ search: text, view: view === "batches" || (text && before) ? view : text ? "all" : "active" }, true);
  }, 200);
};
sort.onchange = () => navigate({ sort: sort.value }, true);
byId("more").onclick = () => {
  limit = Math.min(4 * limit, limit + maxPageSize);
  refresh();
};
byId("download").onclick = () => {
  const now = route();
  openResults({ ...now, view: now.view === "active" ? "unfinished" : now.view });
};
byId("open-results").onclick = () => openResults({ view: "completed" });
byId("all-batches").onclick = () => navigate({ batch: "" });
byId("all-clients").onclick = () => navigate({ client: "" });
addEventListener("keydown", event => {
  if (event.key === "/" && !/** @type {Element} */ (event.target).matches("input, textarea, select")) {
    event.preventDefault();
    search.focus();
  }
});

/**
 * A negative count means unknown.
 * @typedef {{ pending: number, running: number, completed: number, pulled: number, cancelled: number }} Counts
 * @param {Counts} queue
 */
export const showCounts = queue => {
  const now = route(), batch = batches.find(each => each.name === now.batch);
  const isFiltered = now.client || now.search || now.batch;
  counts = batch && !now.client && !now.search
    ? { all: sizeOf(batch), active: batch.pending, completed: batch.completed, pulled: batch.pulled, cancelled: batch.cancelled }
    : isFiltered || queue.completed < 0 ? {}
    : { ...queue, all: sizeOf({ ...queue, pending: queue.pending + queue.running }), active: queue.pending + queue.running };
  for (const tab of tabs) {
    const name = tab.dataset.view ?? "", number = counts[name];
    if (tab.lastElementChild) setText(tab.lastElementChild, number > 0 ? compact(number) : "");
    if (name === "cancelled") tab.hidden = number <= 0 && now.view !== name;
  }
  byId("open-results").hidden = queue.completed <= 0;
  setText(byId("open-results"), plural(queue.completed, "result", "results", compact));
};

/** @param {Route} now */
const findBatches = now => batches
  .filter(batch => batch.name.toLowerCase().includes(now.search.toLowerCase()))
  .sort((one, other) => (now.sort === "name" ? 0
    : now.sort === "size" ? sizeOf(other) - sizeOf(one)
    : Number(other.pending > 0) - Number(one.pending > 0)) || byName(one, other));

/** @type {Record<string, string>} */
const emptyMessages = {
  completed: "No results are waiting.", pulled: "No results have been pulled recently.",
  batches: "No batches. Jobs that you send together can have a batch name.",
  events: "No recent events.",
};

export const refresh = async () => {
  const current = ++generation, now = route();
  if (now.view === "job") await showJob(now.id);
  if (now.view === "job" || now.view === "work") return;
  try {
    if (now.view === "batches" || now.batch || now.search) batches = await readBatches();
    const found = now.view === "batches" ? findBatches(now) : [], isJobList = now.view in statesOf;
    const { jobs, hasMore, isComplete } = isJobList ? await readSorted(now, limit, () => current === generation)
      : { jobs: [], hasMore: found.length > limit, isComplete: true };
    if (current !== generation) return;
    const eventRows = now.view === "events" ? [...events].reverse() : [];
    if (isJobList) reconcile(rows, jobs, job => job.id, makeRow);
    else reconcile(rows, found.slice(0, limit), batch => batch.name, makeBatchRow);
    reconcile(byId("events"), eventRows, event => `${event.at} ${event.text}`, event => {
      const time = el("button", { type: "button", title: "Show in the chart", onclick: () => highlight(event) },
        formatTime(event.at));
      return el("li", { className: event.tone }, el("time", {}, time), event.text);
    });
    showSortOptions(now, isComplete);
    // Only nodes that report `paused` support bulk actions.
    byId("changes").hidden = !jobs.some(job => isOpen(job) && job.paused !== undefined);
    const batchesMatching = showFilters(now), isEmpty = rows.rows.length + eventRows.length === 0;
    setText(byId("empty"), !isEmpty ? "" : batchesMatching ? "No job matches this name or ID."
      : now.batch || now.client || now.search ? "Nothing matches."
      : now.view === "active" ? `Drop files on this page to send them as jobs, or use: ${curlExample()}`
      : emptyMessages[now.view] ?? "No jobs.");
    byId("more").hidden = !hasMore || limit >= maxRows;
    setText(byId("note"), hasMore && limit >= maxRows ? "More jobs are not shown. Narrow the search, or download the list."
      : isJobList && now.sort !== sort.value ? "Too many jobs to sort. Narrow the search, or open a batch." : "");
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (current === generation && rows.rows.length === 0) setText(byId("empty"), error.message);
  }
};

for (const button of /** @type {NodeListOf<HTMLButtonElement>} */ (document.querySelectorAll("[data-action]"))) {
  button.onclick = () => {
    const { batch, client, search: text } = route(), action = button.dataset.action ?? "";
    // Omitting the state also resumes a paused batch or client, not just its current jobs.
    const state = action === "resume" && (batch || client || text) ? "" : "pending";
    confirmBulk(action, new URLSearchParams(Object.entries({ state, batch, client, search: text }).filter(([, value]) => value)));
  };
}

addEventListener("changed", refresh); // raised after each action on this page

export const pollJobs = async () => {
  const started = performance.now();
  try {
    if (!document.hidden) await refresh();
  } finally {
    // Searching a large queue takes seconds. Back off in proportion, so that polling does not keep the leader busy.
    setTimeout(pollJobs, Math.min(10000, 1000 + 9 * (performance.now() - started)));
  }
};

/** Renders the active filters, and returns the number of batches that match the search. @param {Route} now */
const showFilters = now => {
  const current = batches.find(batch => batch.name === now.batch), bar = byId("batch-progress", HTMLProgressElement);
  byId("of-batch").hidden = !now.batch;
  byId("of-client").hidden = !now.client;
  setText(byId("batch-name"), now.batch);
  setText(byId("client-name"), now.client);
  bar.hidden = !current?.pending;
  byId("cancel-batch").hidden = bar.hidden || !byId("changes").hidden;
  bar.value = current?.progress ?? 0;
  setText(byId("batch-message"), current ? `${doneOf(current)} done` : "");
  byId("cancel-batch").onclick = () => { if (current) cancelBatch(current); };
  const found = now.search && !now.batch && now.view !== "batches" ? findBatches({ ...now, sort: "" }) : [];
  byId("found-batches").hidden = found.length === 0;
  byId("found-count", HTMLAnchorElement).href = hrefOf({ view: "batches", search: now.search });
  setText(byId("found-count"), plural(found.length, "batch", "batches"));
  reconcile(byId("found-names"), found.slice(0, maxBatchLinks), batch => batch.name, ({ name }) =>
    el("a", { href: hrefOf({ batch: name }) }, name));
  return found.length;
};

show();
