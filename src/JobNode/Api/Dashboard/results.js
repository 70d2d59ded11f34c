// Results as files, which takes them from nobody, and pulling them, which does.
import { at, count, make, newKey, save, say, set } from "./basics.js";
import { call, Refused } from "./calls.js";
import { readJobs } from "./queue.js";

/**
 * @typedef {import("./basics.js").Job} Job
 * @typedef {import("./route.js").Route} Route
 */

const jobsMax = 1_000_000; // in a file
const dialog = at("results-dialog", HTMLDialogElement);
const top = at("top", HTMLInputElement), batchField = at("pull-batch", HTMLInputElement);

/** @type {Partial<Route>} */
let list = {};

/** @param {Partial<Route>} wanted the jobs to save */
export const offerResults = wanted => {
  list = wanted;
  const { view = "all", batch, client, search } = wanted;
  set(at("results-words"), [
    view === "all" ? "All jobs" : view === "completed" ? "Results that are ready" : `Jobs that are ${view}`,
    batch && `batch ${batch}`, client && `sent by ${client}`, search && `“${search}”`,
  ].filter(Boolean).join(" · "));
  set(at("download-words"), "The results stay where they are, for the programs that collect them.");
  batchField.value = batch ?? "";
  dialog.showModal();
};

// Spreadsheets would run a name that begins like a formula.
/** @param {string | number | null} value */
const cell = value => {
  const text = String(value ?? "").replace(/^[=+\-@]/, "'$&");
  return /[",\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
};

const fields = /** @type {const} */ (
  ["id", "name", "batch", "client", "state", "iterations", "priority", "enqueuedAt", "completedAt", "result"]);

/**
 * How to write a page of jobs. It comes as text, because JavaScript rounds big numbers.
 * @type {Record<string, { name: string, type: string, head: string, end: string, write: (page: string) => string[] }>}
 */
const formats = {
  csv: {
    name: "jobs.csv", type: "text/csv", head: `${fields.join()}\r\n`, end: "",
    write: page => parse(page).map(job => `${fields.map(name => cell(job[name])).join()}\r\n`),
  },
  json: {
    name: "jobs.json", type: "application/json", head: "[\n", end: "\n]\n",
    write: page => parse(page).length > 0 ? [page.slice(page.indexOf("[") + 1, page.lastIndexOf("]"))] : [],
  },
  sums: {
    // GNU sha512sum marks a line with a backslash if the name has one.
    name: "SHA512SUMS", type: "text/plain", head: "", end: "",
    write: page => parse(page).filter(job => job.result).map(({ id, name, result }) =>
      `${name?.includes("\\") ? "\\" : ""}${result}  ${(name ?? id).replaceAll("\\", "\\\\")}\n`),
  },
};

/** @param {string} page @returns {Job[]} */
const parse = page => JSON.parse(page.replace(/"iterations":(\d{16,})/g, '"iterations":"$1"')).jobs;

/**
 * Saves a list of jobs as a file.
 * @param {Partial<Route>} wanted
 * @param {string} type of the file
 * @param {(words: string) => void} tell
 * @param {() => boolean} [isWanted] false: stop
 */
export const saveList = async (wanted, type, tell, isWanted = () => true) => {
  const format = formats[type];
  /** @type {string[]} */
  const parts = [];
  let found = 0;
  try {
    const { hasMore } = await readJobs(wanted, jobsMax, (page, jobs) => {
      parts.push(...format.write(page));
      found = jobs;
      tell(`${count(jobs, "job")} …`);
      return isWanted();
    });
    if (!isWanted()) return;
    const name = (wanted.batch ?? "").replace(/[^\p{L}\p{N}._-]+/gu, "-");
    save(name ? `${name}-${format.name}` : format.name,
      [format.head, ...type === "json" ? [parts.join(",\n")] : parts, format.end], format.type);
    tell(`Saved ${count(found, "job")}.${hasMore ? " There are more: filter the list, and save it in parts." : ""}`);
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    tell(`${error.message} Nothing was saved.`);
  }
};

let isStopped = false;
for (const button of /** @type {NodeListOf<HTMLButtonElement>} */ (dialog.querySelectorAll("[data-format]"))) {
  button.onclick = async () => {
    isStopped = false;
    at("downloads").inert = true;
    await saveList(list, button.dataset.format ?? "", words => set(at("download-words"), words), () => !isStopped);
    at("downloads").inert = false;
  };
}

// A pull takes results out of the queue, so none may get lost on the way: what may or may not have been done is asked
// again under the same key, which gives the same results. They are kept as text, because JavaScript rounds big numbers.
/** @type {string[]} */
const pulls = [];
let unsaved = 0, isWarned = false;
/** @type {{ path: string, key: string } | null} */
let open = null;
at("pull").onsubmit = async event => {
  event.preventDefault();
  const button = /** @type {HTMLButtonElement} */ (event.submitter), order = at("order", HTMLSelectElement).value;
  const batch = encodeURIComponent(batchField.value.trim());
  open ??= { path: `pullCompleted?top=${top.value}&order=${order}&batch=${batch}`, key: `once:${newKey()}` };
  button.disabled = true;
  try {
    const text = await call("POST", open.path, { "Idempotency-Key": open.key });
    open = null;
    /** @type {{ id: string, name?: string, result: string }[]} */
    const jobs = JSON.parse(text);
    if (jobs.length > 0) pulls.push(text.trim().slice(1, -1));
    unsaved += jobs.length;
    isWarned = false;
    set(at("pull-error"), jobs.length === 0 ? "There are no results to take." : "");
    at("pulled").prepend(...jobs.map(job => make("li", {}, make("span", {}, job.name ?? job.id), make("code", {}, job.result))));
    at("save").hidden = pulls.length === 0;
    say(`${count(jobs.length, "result")} taken`);
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    if (!error.isPassing) open = null;
    set(at("pull-error"), error.message + (open ? " Try again: nothing is taken twice." : ""));
  }
  button.disabled = false;
  dispatchEvent(new Event("changed"));
};
at("save").onclick = () => {
  save("jobnode-results.json", [`[${pulls.join(",\n")}]\n`], "application/json");
  unsaved = 0;
  set(at("pull-error"), "");
};

// The first attempt to close the dialog only warns.
dialog.addEventListener("cancel", event => close(event));
at("close-results").onclick = event => close(event);
/** @param {Event} event */
const close = event => {
  isStopped = true;
  event.preventDefault();
  if (unsaved > 0 && !isWarned) {
    isWarned = true;
    set(at("pull-error"), `${count(unsaved, "result")} you took ${unsaved === 1 ? "is" : "are"} not saved. `
      + "Save as JSON now, or find them under “Pulled” for a day.");
    return;
  }
  isWarned = false;
  dialog.close();
};
addEventListener("beforeunload", event => { if (open || unsaved > 0) event.preventDefault(); });
