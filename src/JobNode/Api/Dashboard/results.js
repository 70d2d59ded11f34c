// Exports results to a file, which leaves them in the queue, and pulls them, which removes them.
import { announce, byId, el, hashOf, newKey, plural, save, setText } from "./common.js";
import { ApiError, caller, request } from "./api.js";
import { readJobs } from "./paging.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./paging.js").List} List
 */

const maxJobs = 1_000_000; // per exported file
const dialog = byId("results-dialog", HTMLDialogElement);
const top = byId("top", HTMLInputElement), batchField = byId("pull-batch", HTMLInputElement);
const pullOthers = byId("pull-others", HTMLInputElement);

/** @type {List} */
let list = {};

/** Whose results a pull takes: the caller's own unless told otherwise. Empty for all, as on nodes up to 0.11. */
const pullClient = () => pullOthers.checked || caller.ownJobsOnly === undefined ? "" : list.client || caller.name;

const showPullScope = () => setText(byId("pull-whose"), `Pulls the results of ${pullClient() || "all clients"}.`);
pullOthers.onchange = showPullScope;

/** @param {List} wanted the jobs to export */
export const openResults = wanted => {
  list = wanted;
  const { view = "all", batch, client, search, ids } = wanted;
  setText(byId("results-message"), [
    ids ? plural(ids.length, "selected job") : view === "all" ? "All jobs" : `Jobs that are ${view}`,
    batch && `batch ${batch}`, client && `client ${client}`, search && `“${search}”`,
  ].filter(Boolean).join(" · "));
  setText(byId("download-message"), "Downloading leaves the results in the queue for other clients.");
  batchField.value = batch ?? "";
  byId("pull-section").hidden = Boolean(ids || search); // a pull cannot select by ID or name
  pullOthers.checked = false;
  byId("pull-scope").hidden = !pullClient() || Boolean(client) || caller.ownJobsOnly === true;
  showPullScope();
  dialog.showModal();
};

// Prevents CSV injection: spreadsheets evaluate a cell that starts like a formula.
/** @param {string | number | null | undefined} value */
const cell = value => {
  const text = String(value ?? "").replace(/^[=+\-@]/, "'$&");
  return /[",\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
};

const fields = /** @type {const} */ (
  ["id", "name", "batch", "client", "state", "iterations", "priority", "enqueuedAt", "completedAt", "result", "hash"]);

/** A checksum file has the results of one function. @param {string} hash */
const sums = hash => ({
  name: `${hash.toUpperCase()}SUMS`, type: "text/plain", head: "", end: "",
  // GNU coreutils prefixes the line with a backslash if the name contains one.
  write: (/** @type {string} */ page) => parse(page).filter(job => job.result && hashOf(job) === hash).map(
    ({ id, name, result }) => `${name?.includes("\\") ? "\\" : ""}${result}  ${(name ?? id).replaceAll("\\", "\\\\")}\n`),
});

/**
 * Export formats. Pages are passed as raw JSON, because JSON.parse rounds integers above 2^53.
 * @type {Record<string, { name: string, type: string, head: string, end: string, write: (page: string) => string[] }>}
 */
const formats = {
  csv: {
    // Without the byte-order mark, Excel reads the file in the system's legacy code page.
    name: "jobs.csv", type: "text/csv", head: `\uFEFF${fields.join()}\r\n`, end: "",
    write: page => parse(page).map(job => `${fields.map(name => cell(job[name])).join()}\r\n`),
  },
  json: {
    name: "jobs.json", type: "application/json", head: "[\n", end: "\n]\n",
    write: page => parse(page).length > 0 ? [page.slice(page.indexOf("[") + 1, page.lastIndexOf("]"))] : [],
  },
  sha512: sums("sha512"),
  sha256: sums("sha256"),
};

/** @param {string} page @returns {Job[]} */
const parse = page => JSON.parse(page.replace(/"iterations":(\d{16,})/g, '"iterations":"$1"')).jobs;

/**
 * Exports a job list to a file.
 * @param {List} wanted
 * @param {string} type a key of `formats`
 * @param {(message: string) => void} onProgress
 * @param {() => boolean} [isWanted] returns false to abort
 * @returns {Promise<{ saved: number | null, message: string }>} saved: how many jobs, or null if no file was written
 */
export const saveList = async (wanted, type, onProgress, isWanted = () => true) => {
  const format = formats[type];
  /** @type {string[]} */
  const parts = [];
  let found = 0;
  try {
    const { hasMore } = await readJobs(wanted, maxJobs, (page, jobs) => {
      parts.push(...format.write(page));
      found = jobs;
      onProgress(`${plural(jobs, "job")} …`);
      return isWanted();
    });
    if (!isWanted()) return { saved: null, message: "" };
    const saved = type === "json" ? found : parts.length; // the other formats have a part per job that they include
    if (saved === 0 && found > 0) return { saved: null, message: `None of these jobs has a ${type} result.` };
    const name = (wanted.batch ?? "").replace(/[^\p{L}\p{N}._-]+/gu, "-");
    save(name ? `${name}-${format.name}` : format.name,
      [format.head, ...type === "json" ? [parts.join(",\n")] : parts, format.end], format.type);
    const rest = hasMore ? " There are more: filter the list, and save it in parts." : "";
    return { saved, message: `Saved ${saved < found ? `${saved.toLocaleString("en")} of ` : ""}${plural(found, "job")}.${rest}` };
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    return { saved: null, message: `${error.message} Nothing was saved.` };
  }
};

let isStopped = false;
for (const button of /** @type {NodeListOf<HTMLButtonElement>} */ (dialog.querySelectorAll("[data-format]"))) {
  button.onclick = async () => {
    isStopped = false;
    byId("downloads").inert = true;
    const show = (/** @type {string} */ message) => setText(byId("download-message"), message);
    show((await saveList(list, button.dataset.format ?? "", show, () => !isStopped)).message);
    byId("downloads").inert = false;
  };
}

// A pull removes results from the queue, so a lost response must not lose them: if the outcome is unknown, the retry uses the
// same key and gets the same results. They are kept as raw JSON, because JSON.parse rounds integers above 2^53.
/** @type {string[]} */
const pulls = [];
let unsaved = 0, isWarned = false;
/** @type {{ path: string, key: string } | null} */
let pendingPull = null;
byId("pull").onsubmit = async event => {
  event.preventDefault();
  const button = /** @type {HTMLButtonElement} */ (event.submitter), order = byId("order", HTMLSelectElement).value;
  const query = Object.entries({ top: top.value, order, batch: batchField.value.trim(), client: pullClient() });
  pendingPull ??= { path: `pullCompleted?${new URLSearchParams(query.filter(([, value]) => value))}`, key: `once:${newKey()}` };
  button.disabled = true;
  try {
    const text = await request("POST", pendingPull.path, { "Idempotency-Key": pendingPull.key });
    pendingPull = null;
    /** @type {{ id: string, name?: string, result: string }[]} */
    const jobs = JSON.parse(text);
    if (jobs.length > 0) pulls.push(text.trim().slice(1, -1));
    unsaved += jobs.length;
    isWarned = false;
    setText(byId("pull-error"), jobs.length === 0 ? "There are no results to pull." : "");
    byId("pulled").prepend(...jobs.map(job => el("li", {}, el("span", {}, job.name ?? job.id), el("code", {}, job.result))));
    byId("save").hidden = pulls.length === 0;
    announce(`${plural(jobs.length, "result")} pulled`);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (!error.isTransient) pendingPull = null;
    setText(byId("pull-error"), error.message + (pendingPull ? " Try again: retrying is safe." : ""));
  }
  button.disabled = false;
  dispatchEvent(new Event("changed"));
};
byId("save").onclick = () => {
  save("jobnode-results.json", [`[${pulls.join(",\n")}]\n`], "application/json");
  unsaved = 0;
  setText(byId("pull-error"), "");
};

// With unsaved results, the first attempt to close the dialog only warns.
dialog.addEventListener("cancel", event => close(event));
byId("close-results").onclick = event => close(event);
/** @param {Event} event */
const close = event => {
  isStopped = true;
  event.preventDefault();
  if (unsaved > 0 && !isWarned) {
    isWarned = true;
    setText(byId("pull-error"), `${plural(unsaved, "result")} you pulled ${unsaved === 1 ? "is" : "are"} not saved. `
      + "Save as JSON now, or find them under “Pulled” for a day.");
    return;
  }
  isWarned = false;
  dialog.close();
};
addEventListener("beforeunload", event => { if (pendingPull || unsaved > 0) event.preventDefault(); });
