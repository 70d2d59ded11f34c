// Exports results to a file, which leaves them in the queue, and pulls them, which removes them.
import {
  announce, buttonsOf, byId, copy, el, nameList, nameOrId, newKey, parseJobs, plural, save, setText, stringifyJob, toast,
  unsavedWork,
} from "./common.js";
import { defaultHash, hashNames, hashTitleOf } from "./functions.js";
import { ApiError, caller, request } from "./api.js";
import { isShortened, sumLine } from "./names.js";
import { maxPageSize, readJobs } from "./paging.js";
import { route } from "./route.js";
import { describeSenders, howToFinish } from "./senders.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./paging.js").List} List
 * @typedef {object} Listing the jobs to export
 * @property {Job[]} jobs those of GET /results have only `resultFields`
 * @property {boolean} hasMore
 * @property {number} [expired] the jobs of a batch that can no longer be listed
 * @property {import("./senders.js").Sender[]} [senders]
 * @property {boolean | null} [complete] the node's verdict on a batch
 * @property {string} [suspect] why results from before a quarantine make the list incomplete
 * @property {boolean} [mixed] whether the list has several runs
 * @property {LastRun} [lastRun]
 * @property {number} [collected] the expired results of earlier lists, which this one does not need
 * @typedef {{ sent: number, others: number }} LastRun the jobs of the last finished run, and how many more the list has
 * @typedef {object} Outcome what the user is told about a download
 * @property {string} message
 * @property {string} [command] checks the saved file
 * @property {HTMLElement[]} [warnings]
 * @property {string[]} [hashes] the functions of the jobs that were read
 */

const maxJobs = 1_000_000; // per exported file
const maxSampled = 100; // jobs that are read to learn a list's functions
const dialog = byId("results-dialog", HTMLDialogElement);
const top = byId("top", HTMLInputElement), batchField = byId("pull-batch", HTMLInputElement);
const pullOthers = byId("pull-others", HTMLInputElement);

/** @type {List} */
let list = {};

/** Whose results a pull takes: the caller's own unless told otherwise. Empty for all. */
const pullClient = () => pullOthers.checked ? "" : list.client || caller.name;

const showPullScope = () => setText(byId("pull-whose"), `Pulls the results of ${pullClient() || "all clients"}.`);
pullOthers.onchange = showPullScope;

/** Shows the buttons for the sums of these functions. @param {string[]} hashes */
const offerSums = hashes => {
  for (const hash of hashes) sumsButtons.get(hash)?.removeAttribute("hidden");
};

/**
 * Offers the sums of the functions that the list's first jobs use. Saving the list reveals any other.
 * @param {List} wanted
 */
const offerSampledSums = async wanted => {
  for (const button of sumsButtons.values()) button.hidden = true;
  try {
    const { jobs } = await readJobs(wanted, maxSampled, found => found === 0 && list === wanted && dialog.open);
    if (list === wanted) offerSums(jobs.map(job => job.hash));
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (list === wanted) offerSums(hashNames); // a download will succeed, or show the error
  }
};

/** @param {List} wanted the jobs to export */
export const openResults = wanted => {
  list = wanted;
  const { view = "all", batch, client, search, ids } = wanted;
  const title = view === "all" ? "All jobs" : `Jobs that are ${view}`;
  setText(byId("results-message"), [
    ids ? plural(ids.length, "selected job") : title,
    batch && `batch ${batch}`, client && `client ${client}`, search && `“${search}”`,
  ].filter(Boolean).join(" · "));
  showOutcome({ message: "Downloading leaves the results in the queue for other clients." });
  batchField.value = batch ?? "";
  byId("pull-section").hidden = Boolean(ids || search); // a pull cannot select by ID or name
  pullOthers.checked = false;
  byId("pull-scope").hidden = !pullClient() || Boolean(client) || caller.ownJobsOnly;
  showPullScope();
  dialog.showModal();
  offerSampledSums(wanted);
};

/**
 * Prevents CSV injection: spreadsheets evaluate a cell that starts like a formula. Where Excel splits on semicolons or tabs, it
 * ignores the quotes of a field in mid-line, so a cell may start after any of those.
 * @param {unknown} value
 */
const cell = value => {
  const text = String(value ?? "").replace(/(?<=^|[;\t\r\n])(?=[\s"]*[=+\-@＝＋－＠])/g, "'");
  return /[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
};

/** @type {(keyof Job)[]} */
const jobFields =
  ["id", "name", "batch", "client", "state", "iterations", "priority", "enqueuedAt", "completedAt", "result", "hash"];
/** @type {(keyof Job)[]} */
const resultFields = ["id", "name", "state", "iterations", "result", "hash"];

/**
 * Export formats. A checksum file has the results of one function.
 * @type {Record<string, { name: string, type: string, write: (jobs: Job[], fields: (keyof Job)[]) => BlobPart[] }>}
 */
const formats = {
  csv: {
    name: "jobs.csv", type: "text/csv",
    // Without the byte-order mark, Excel reads the file in the system's legacy code page.
    write: (jobs, fields) =>
      [`\uFEFF${fields.join()}\r\n`, ...jobs.map(job => `${fields.map(name => cell(job[name])).join()}\r\n`)],
  },
  json: {
    name: "jobs.json", type: "application/json",
    write: jobs => ["[", ...jobs.map((job, index) => `${index > 0 ? "," : ""}\n${stringifyJob(job)}`), "\n]\n"],
  },
};
/** The buttons that download checksums, by hash function. @type {Map<string, HTMLButtonElement>} */
const sumsButtons = new Map();
for (const hash of hashNames) {
  formats[hash] = { name: `${hash.toUpperCase()}SUMS`, type: "text/plain", write: jobs => jobs.map(sumLine) };
  sumsButtons.set(hash, el("button", { type: "button", "data-format": hash }, `${hashTitleOf({ hash })} sums`));
}
byId("downloads").append(...sumsButtons.values());

/** @param {List} wanted */
export const isWholeBatch = ({ view = "all", batch, search, ids }) => Boolean(batch) && view === "all" && !search && !ids;

/**
 * Reads every job of a batch in the order sent, pulled or not.
 * @param {List} wanted
 * @param {(found: number) => boolean} onPage false aborts
 * @returns {Promise<Listing>}
 */
const readBatch = async ({ batch = "", client }, onPage) => {
  const query = new URLSearchParams({ batch, ...client && { client }, limit: String(maxPageSize) }), jobs = [];
  while (true) {
    const { jobs: more, nextCursor, ...verdict } = parseJobs(await request("GET", `results?${query}`));
    jobs.push(...more);
    const hasMore = Boolean(nextCursor);
    if (!onPage(jobs.length) || !hasMore || jobs.length >= maxJobs) return { jobs, hasMore, ...verdict };
    query.set("cursor", nextCursor);
  }
};

/** @param {Job[]} jobs */
const namesOf = jobs => jobs.map(job => job.name ?? job.id);

/** @param {number} jobs */
export const describeExpired = jobs => `${plural(jobs, "job has", "jobs have")} expired, and can no longer be listed.`;

export const howToReplace = "To complete the list, send the folder again in the same way. Without a folder, use a new batch.";

/** Says what a batch's listing lacks. @param {Listing} listing */
const gapsOf = ({ jobs, expired = 0, senders = [], suspect, complete }) => {
  const unfinished = jobs.filter(job => !job.result && job.state !== "cancelled");
  const cancelled = jobs.filter(job => job.state === "cancelled");
  const advice = senders.some(sender => sender.stopped) ? howToFinish : "";
  /** @type {HTMLElement[]} */
  const gaps = [];
  if (senders.length > 0) gaps.push(el("p", {}, `${describeSenders(senders)}. ${advice}`));
  gaps.push(...nameList(`${plural(unfinished.length, "job is", "jobs are")} unfinished`, namesOf(unfinished)));
  gaps.push(...nameList(`${plural(cancelled.length, "job was", "jobs were")} cancelled`, namesOf(cancelled)));
  if (expired > 0) gaps.push(el("p", {}, describeExpired(expired)));
  if (cancelled.length + expired > 0) gaps.push(el("p", {}, howToReplace));
  if (suspect) gaps.push(el("p", {}, suspect));
  if (gaps.length === 0 && complete === false) gaps.push(el("p", {}, "The batch changed while it was read: download it again."));
  return gaps;
};

const howToStartAfresh = "For a list of one run, send the folder again with “Replace all that I have”.";

/** @param {LastRun} lastRun */
export const describeLastRun = ({ sent, others }) => `The list has ${plural(sent + others, "result")}: `
  + `${sent.toLocaleString("en")} from the last run, and ${plural(others, "other")}. ${howToStartAfresh}`;

/** Says what a batch's list has besides its last run, and what it has dropped. @param {Listing} listing */
const contentOf = ({ lastRun, mixed, collected = 0 }) => [
  lastRun ? describeLastRun(lastRun) : mixed && `The list mixes several runs. ${howToStartAfresh}`,
  collected > 0 && `The list no longer has ${plural(collected, "expired result")} that you pulled with earlier lists.`,
].flatMap(text => text ? [el("p", {}, text)] : []);

/** Warns of the names that a check of these results would fail on. @param {Job[]} jobs */
const doubtsOf = jobs => {
  const named = jobs.filter(job => job.name && job.result), shortened = namesOf(named).filter(isShortened);
  const ambiguous = [...Map.groupBy(named, job => `${job.hash} ${job.name}`).values()]
    .filter(same => same.some(job => job.result !== same[0].result)).map(([first]) => first);
  return [
    ...nameList(`${plural(shortened.length, "name was", "names were")} shortened to 255 bytes`, shortened),
    ...nameList(`${plural(ambiguous.length, "name has", "names have")} different results: the file or the settings changed`,
      namesOf(ambiguous)),
  ];
};

/**
 * Above one iteration, sha512sum cannot check a file of sums, so its name must not suggest that.
 * @param {List} wanted
 * @param {string} type a key of `formats`
 * @param {string[]} counts the different iterations in a file of sums; empty for other formats
 */
const fileNameOf = ({ batch = "" }, type, counts) => {
  const isChain = counts.some(count => count !== "1");
  const iterations = counts.length > 1 ? "mixed" : counts[0];
  const ending = isChain ? `${type}-${iterations}-iterations.txt` : formats[type].name;
  return `${batch}-${ending}`.replace(/[^\p{L}\p{N}._-]+/gu, "-").replace(/^[-.]+/, "");
};

/**
 * Saves the jobs that were read, and warns of what the file lacks.
 * @param {List} wanted
 * @param {Listing} listing
 * @param {string} type a key of `formats`
 * @returns {Outcome}
 */
const saveListing = (wanted, listing, type) => {
  const { jobs, hasMore } = listing;
  const isBatch = isWholeBatch(wanted);
  const isSums = hashNames.includes(type);
  const saved = isSums ? jobs.filter(job => job.result && job.hash === type) : jobs;
  const counts = isSums ? [...new Set(saved.map(job => String(job.iterations)))] : [];

  /** @type {HTMLElement[]} */
  const warnings = isBatch ? gapsOf(listing) : [];
  if (warnings.length > 0) warnings.unshift(el("b", {}, "The results are incomplete."));
  if (isSums) {
    const others = jobs.filter(job => job.result && job.hash !== type);
    warnings.push(...nameList(`${plural(others.length, "result is", "results are")} of another function`, namesOf(others)));
  }
  if (counts.length > 1) {
    warnings.push(...nameList("The iterations differ, so no single check passes. The CSV has those of each job", counts));
  }
  if (isBatch || isSums) warnings.push(...doubtsOf(saved), ...contentOf(listing));
  if (isSums && saved.length === 0) return { message: `None of these jobs has a ${type} result.`, warnings };
  if (hasMore) {
    const advice = isBatch ? "use “jobnode results” for a batch of this size" : "filter the list, and save it in parts";
    warnings.unshift(el("b", {}, `There are more: ${advice}.`));
  }

  const name = fileNameOf(wanted, type, counts);
  save(name, formats[type].write(saved, isBatch ? resultFields : jobFields), formats[type].type);
  const part = saved.length < jobs.length ? `${saved.length.toLocaleString("en")} of ` : "";
  const needsVerify = counts.length === 1 && counts[0] !== "1";
  const command = needsVerify ? `jobnode verify --check ${name} --iterations ${counts[0]}` : "";
  return { message: `Saved ${part}${plural(jobs.length, "job")}.`, command, warnings };
};

/**
 * Exports a job list to a file.
 * @param {List} wanted
 * @param {string} choice a key of `formats`, or "sums" for the function of the first result
 * @param {(message: string) => void} onProgress
 * @param {() => boolean} [isWanted] returns false to abort
 * @returns {Promise<Outcome>}
 */
const saveList = async (wanted, choice, onProgress, isWanted = () => true) => {
  /** @type {typeof readBatch} */
  const read = isWholeBatch(wanted) ? readBatch : (all, onPage) => readJobs(all, maxJobs, onPage);
  try {
    const listing = await read(wanted, found => {
      onProgress(`${plural(found, "job")} …`);
      return isWanted();
    });
    if (!isWanted()) return { message: "" };
    const first = listing.jobs.find(job => job.result && hashNames.includes(job.hash));
    const type = choice === "sums" ? first?.hash ?? defaultHash : choice;
    return { ...saveListing(wanted, listing, type), hashes: [...new Set(listing.jobs.map(job => job.hash))] };
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    return { message: `${error.message} Nothing was saved.` };
  }
};

/** @param {HTMLElement} place @param {string} [command] none leaves the place empty */
const showCommand = (place, command) => {
  if (!command) return place.replaceChildren();
  /** @type {HTMLButtonElement} */
  const button = el("button", { type: "button", className: "link", onclick: () => copy(command, button) }, "Copy command");
  place.replaceChildren("To check the sums: ", el("code", {}, command), " ", button);
};

/** @param {Outcome} outcome */
const showOutcome = ({ message, command, warnings = [], hashes = [] }) => {
  showCommand(byId("download-check"), command);
  setText(byId("download-message"), message);
  byId("download-warnings").replaceChildren(...warnings);
  offerSums(hashes);
};

/**
 * Saves a batch. The dialog opens only if there are warnings.
 * @param {List} batch
 * @param {string} format "csv" or "sums"
 * @param {(message: string) => void} onProgress
 */
export const saveBatch = async (batch, format, onProgress) => {
  const outcome = await saveList(batch, format, onProgress);
  if (format === "sums" && route().batch === batch.batch) showCommand(byId("batch-check"), outcome.command);
  if (!outcome.warnings?.length) return toast(outcome.message);
  openResults(batch);
  showOutcome(outcome);
};

let isStopped = false;
for (const button of buttonsOf(dialog, "[data-format]")) {
  button.onclick = async () => {
    isStopped = false;
    byId("downloads").inert = true;
    showOutcome(await saveList(list, button.dataset.format ?? "", message => showOutcome({ message }), () => !isStopped));
    byId("downloads").inert = false;
    button.focus();
  };
}

// A pull removes results from the queue, so a lost response must not lose them: if the outcome is unknown, the retry uses the
// same key and gets the same results. They are kept as raw JSON, because JSON.parse rounds integers above 2^53.
/** @type {string[]} */
const pulls = [];
let unsaved = 0, isWarned = false;

const forgetPulls = () => {
  pulls.length = unsaved = 0;
  byId("pulled").replaceChildren();
  byId("save").hidden = true;
};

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
    /** @type {{ id: string, name?: string, result: string, proof?: boolean }[]} */
    const jobs = JSON.parse(text);
    if (unsaved === 0) forgetPulls(); // a file has what was pulled since the last one
    if (jobs.length > 0) pulls.push(text.trim().slice(1, -1));
    unsaved += jobs.length;
    isWarned = false;
    const proofs = jobs.some(job => job.proof) ? "The proofs of these results expire with them: save each from its job." : "";
    setText(byId("pull-error"), jobs.length === 0 ? "There are no results to pull." : proofs);
    byId("pulled").prepend(...jobs.map(job => el("li", {}, el("span", {}, nameOrId(job)), el("code", {}, job.result))));
    byId("save").hidden = pulls.length === 0;
    announce(`${plural(jobs.length, "result")} pulled`);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (!error.isTransient) pendingPull = null;
    setText(byId("pull-error"), error.message + (pendingPull ? " Try again: retrying is safe." : ""));
  }
  button.disabled = false;
  button.focus();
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
  forgetPulls();
  if (!pendingPull) setText(byId("pull-error"), "");
  dialog.close();
};
unsavedWork.push(() => pendingPull || unsaved > 0);
