// The form for new jobs. The node reads the iteration count, so that one rule applies everywhere, and estimates the time.
import { ApiError, caller, exchange, isAnonymous } from "./api.js";
import { onChosen } from "./choose.js";
import { byId, delay, formatTime, iterationsOf, newKey, plural, setMessage, setText } from "./common.js";
import { compareWithEarlier, counts, fetchRuns, fieldsOf, findRun, inDigits, rootsOf, sourcesOf } from "./earlier.js";
import { about, isStale } from "./estimate.js";
import { defaultHash } from "./functions.js";
import { sortByBytes, sourceOf } from "./names.js";
import { navigate } from "./route.js";
import { isInFolder } from "./run.js";
import { readToken } from "./token.js";
import { bytes, totalOf, upload } from "./upload.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./run.js").Item} Item
 * @typedef {{ iterations: string, seconds: number | null, isBusy: boolean }} Estimate see WorkEstimate.cs
 */

/** localStorage key, set once this browser has sent a job. The page then opens on "My work". */
const hasSentKey = "jobnode-sends";
const estimateTimeoutMs = 5000, typingDelayMs = 300, retryDelayMs = 2000;
const sampleText = "Hello, jobnode", sampleName = `“${sampleText}”`, textName = "Text typed at ";
const longSeconds = 3600; // work that takes longer gets a warning

// An admin token opens the cluster view. Without tokens everyone is an admin, so go by whether this browser has sent jobs.
export const isSender = () => caller.name !== ""
  && (!caller.may.includes("admin") || (!readToken() && localStorage.getItem(hasSentKey) !== null));

const dialog = byId("send-dialog", HTMLDialogElement), form = byId("send", HTMLFormElement);
const textInput = byId("text", HTMLTextAreaElement), proof = byId("proof", HTMLInputElement);
const batch = byId("batch", HTMLInputElement), hash = byId("hash", HTMLSelectElement);
const iterations = byId("iterations", HTMLInputElement), priority = byId("priority", HTMLInputElement);
const replace = byId("replace", HTMLInputElement);

/** The files, held until the form is submitted. @type {Item[]} */
let chosen = [];
let folder = ""; // the chosen folder's name is the default batch name
let isAgain = false; // the files get new jobs, even if the cluster has theirs
/** The settings before others were offered. The next job inherits these. @type {Record<string, string> | undefined} */
let ownFields;
/** The earlier run whose settings were offered last. @type {Record<string, string> | undefined} */
let offered;
let generation = 0, typing = 0;
/** The node's answer about the present settings; null until it has one. @type {Estimate | null} */
let answer = null;
/** Of the chosen files, if an earlier run may have sent them. @type {string[]} */
let sources = [];
/**
 * What the cluster has said about the chosen folders in the named batch.
 * @type {import("./earlier.js").RunLookup & { error?: string, pending?: Promise<void>, isAwaited?: boolean }}
 */
let lookup = {};
let draft = ""; // the text that the sample has taken the place of

/** The fields that the user has set for the next job. Choosing files does not change them. @type {Set<EventTarget | null>} */
const edited = new Set();
form.addEventListener("input", ({ target }) => {
  edited.add(target);
  if (batch.value.trim() === "") edited.delete(batch);
  const earlier = target === batch && !replace.checked && findRun(sources, readFields().batch);
  if (earlier) {
    offer(earlier.fields);
    estimate();
  }
  if (target === batch) lookUpRun(typingDelayMs);
  showEarlierRun();
});

/** The settings, as in a request. @returns {Record<string, string>} */
const readFields = () => ({
  iterations: answer?.iterations ?? iterations.value.trim(), hash: hash.value, priority: priority.value,
  batch: batch.value.trim().normalize(), ...proof.checked && { proof: "true" },
});

/** @returns {{ text?: string, tone?: string }} */
const describeEarlierRun = () => {
  if (sources.length === 0 || replace.checked) return {};
  if (lookup.isAwaited && lookup.pending) return { text: "Looking for an earlier run …" };
  const note = compareWithEarlier(sources, readFields(), chosen.some(isInFolder), lookup);
  if (note.tone || !lookup.error) return note;
  return { text: `The batch may have an earlier run with other settings. ${lookup.error}`, tone: "wait" };
};

/** Whether an earlier run's settings have taken the place of the user's own. */
const hasSwitched = () => offered !== undefined
  && ([iterations, hash, priority].some(field => !edited.has(field) && field.value !== inDigits(ownFields?.[field.id]))
    || (!edited.has(proof) && proof.checked !== Boolean(ownFields?.proof)));

const showEarlierRun = () => {
  const { text = "", tone = "" } = describeEarlierRun(), place = offered?.batch ? ` in batch ${offered.batch}` : "";
  setText(byId("earlier-run"), hasSwitched() ? `The form took settings from the earlier run${place}. ${text}` : text);
  byId("earlier-run").className = tone;
};

const lookUpRun = (delayMs = 0) => {
  const folders = rootsOf(chosen.filter(isInFolder)), name = readFields().batch, known = findRun(sources, name);
  /** @type {typeof lookup} */
  const current = {};
  lookup = current;
  if (folders.length === 0 || !name || sources.length === 0) return;
  const ask = async () => {
    if (lookup !== current) return;
    try {
      Object.assign(current, await fetchRuns(sources[0], folders, name, known));
      current.error = undefined;
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      current.error = error.status === 404 ? "The leader is too old." : error.message;
      if (error.isTransient) setTimeout(ask, retryDelayMs);
    }
    current.pending = undefined;
    if (lookup !== current) return;
    if (!current.run || replace.checked) return showEarlierRun();
    offer(current.run.fields);
    if (document.activeElement === iterations && !edited.has(iterations)) iterations.select();
    estimate();
  };
  current.pending = delay(delayMs).then(ask);
};

const holdBack = () => setText(byId("send-error"), "Not sent yet. Check the settings, and press Send again.");

/** @returns {Promise<boolean>} false if the form has changed meanwhile */
const awaitLookup = async () => {
  const readInputs = () => [iterations.value, hash.value, priority.value, proof.checked, replace.checked].join();
  const awaited = lookup, before = readInputs();
  awaited.isAwaited = true;
  showEarlierRun();
  await awaited.pending;
  return lookup === awaited && readInputs() === before;
};

/** @param {Estimate} estimate @param {number} jobs */
const describe = ({ iterations: count, seconds, isBusy }, jobs) => {
  const work = `${plural(jobs, "job")} of ${iterationsOf(count)}`;
  if (isStale()) return `${work}. The cluster is unavailable, so the time is unknown.`;
  if (seconds === null) return `${work}. No node is computing now, so the time is unknown.`;
  const time = seconds < 4 ? "a few seconds" : about(seconds);
  const caveat = isBusy ? ", or longer while the cluster has other jobs" : "";
  const warning = seconds > longSeconds && isAnonymous() ? " Cancelling requires a token." : "";
  return `${work} will take ${time}${caveat}.${warning}`;
};

const showAnswer = () => {
  if (!answer) return;
  setText(byId("estimate"), describe(answer, Math.max(1, chosen.length)));
  byId("estimate").className = isStale() || (answer.seconds ?? Infinity) > longSeconds ? "wait" : "";
};
addEventListener("stale", showAnswer);

/** @returns {Promise<boolean>} false if the iterations are invalid, or have changed meanwhile */
const estimate = async () => {
  clearTimeout(typing);
  generation++;
  const current = generation, jobs = Math.max(1, chosen.length), line = byId("estimate");
  let latest = /** @type {Estimate | null} */ (null), isValid = true, text = "", tone = "";
  try {
    const query = new URLSearchParams({ iterations: iterations.value, hash: hash.value, jobs: String(jobs) });
    latest = JSON.parse((await exchange("GET", `dashboard/estimate?${query}`, {}, estimateTimeoutMs)).text);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (error.status === 400) {
      isValid = false;
      text = error.message;
      tone = "bad";
    } else {
      // Any other failure leaves the count to the run, which retries and reports.
      text = "The cluster cannot estimate the time right now.";
    }
  }
  if (current !== generation) return false;
  answer = latest;
  if (answer) counts.set(iterations.value, answer.iterations);
  showEarlierRun();
  setText(line, text);
  line.className = tone;
  showAnswer();
  iterations.ariaInvalid = String(!isValid);
  return isValid;
};
iterations.oninput = hash.onchange = () => {
  answer = null;
  generation++;
  clearTimeout(typing);
  typing = setTimeout(estimate, typingDelayMs);
};

const open = (message = "") => {
  setText(byId("send-error"), "");
  setMessage(byId("send-message"), message);
  setText(byId("send-title"), chosen.length > 1 ? "New jobs" : "New job");
  setText(byId("estimate"), "Estimating the time …");
  byId("estimate").className = "";
  byId("send-choice").hidden = chosen.length > 0;
  answer = null;
  showEarlierRun();
  if (!dialog.open) dialog.showModal();
  if (chosen.length > 0) iterations.select();
  estimate();
};
byId("open-send").onclick = () => open();

const reset = () => {
  if (ownFields) prefill(ownFields);
  if (textInput.value === sampleText) textInput.value = draft;
  if (batch.value === folder && !edited.has(batch)) batch.value = "";
  if (ownFields || chosen.length > 0) edited.clear(); // they were meant for these files
  chosen = [];
  sources = [];
  lookup = {};
  draft = "";
  replace.checked = false;
  isAgain = false;
  ownFields = offered = undefined;
  generation++;
};
dialog.onclose = () => { if (!dialog.open) reset(); };

/** @param {Record<string, string>} fields as in a request */
const prefill = fields => {
  ownFields ??= { ...readFields(), iterations: iterations.value, batch: "" };
  if (!edited.has(iterations)) iterations.value = fields.iterations;
  if (!edited.has(hash)) hash.value = fields.hash ?? defaultHash;
  if (!edited.has(priority)) priority.value = fields.priority ?? "0";
  if (!edited.has(batch)) batch.value = fields.batch ?? "";
  if (!edited.has(proof)) proof.checked = fields.proof === "true";
};

/** @param {Record<string, string>} fields an earlier run's @param {string} name of the batch to send to */
const offer = (fields, name = fields.batch) => {
  offered = fields;
  prefill({ ...fields, batch: name });
};

onChosen((items, name, askedBatch) => {
  chosen = [...chosen, ...items];
  if (chosen.length === 0) return open(`There are no files in ${name || "this folder"}.`);
  if (askedBatch !== undefined) edited.clear(); // the user resumes a run, whatever was typed into a closed form
  if (name && !isAgain && !edited.has(batch)) batch.value = folder = name;
  sources = isAgain ? [] : sourcesOf(chosen);
  const last = findRun(sources);
  // Only an interrupted run names the batch. After a complete one, this may be another folder with the same name.
  const resumed = askedBatch ?? (last?.isComplete ? undefined : last?.fields.batch);
  const target = edited.has(batch) || resumed === undefined ? readFields().batch : resumed;
  const earlier = findRun(sources, target) ?? last;
  if (earlier && !(replace.checked && earlier.isComplete)) offer(earlier.fields, target);
  lookUpRun();
  const roots = rootsOf(chosen);
  const hasText = textInput.value !== "" && textInput.value !== sampleText;
  const hint = hasText ? " Your text is not sent now: it stays in the form for the next job." : "";
  open(`${roots.length === 1 ? `${roots[0]}: ` : ""}${plural(chosen.length, "file")}, ${bytes(totalOf(chosen))}.${hint}`);
});

/** @param {Job} job */
export const sendAgain = job => {
  edited.clear();
  prefill(fieldsOf(job));
  isAgain = true;
  if (job.name === sampleName) return openSample();
  if (job.name === null) return open("The cluster does not keep a job's data: choose the file or type the text again.");
  if (!job.name.startsWith(textName)) return open(`The cluster does not keep files: choose ${job.name} again.`);
  open("The cluster does not keep text: type it again.");
  textInput.focus();
};

const openSample = () => {
  draft = textInput.value;
  textInput.value = sampleText;
  open();
  byId("send-yes").focus();
};

byId("sample").onclick = () => {
  edited.clear();
  prefill({ iterations: "20M" });
  openSample();
};

form.onsubmit = async event => {
  event.preventDefault();
  const text = chosen.length > 0 ? "" : textInput.value;
  setText(byId("send-error"), chosen.length === 0 && text === "" ? "Choose a folder or files, or enter some text." : "");
  if (chosen.length === 0 && text === "") return;
  if (replace.checked && batch.value.trim() === "") {
    setText(byId("send-error"), "Name the batch whose list these jobs should replace.");
    return batch.focus();
  }
  // The lookup may yet change the settings, or bring a warning. The user must see either before anything is sent.
  const isEarly = lookup.pending !== undefined && !replace.checked, seen = describeEarlierRun();
  if (isEarly && !await awaitLookup()) return holdBack();
  if (!await estimate()) return iterations.focus();
  const note = describeEarlierRun();
  if (isEarly && note.tone && note.text !== seen.text) return holdBack();

  // Other clients see a job's name, and the cluster stores it. Typed text may be the secret seed of a chain.
  const name = text === sampleText ? sampleName : textName + formatTime(Date.now());
  /** @type {Item[]} */
  const items = text === "" ? sortByBytes(chosen, file => file.path) : [{ path: name, body: new Blob([text]) }];
  if (isAgain || text !== "") for (const item of items) item.key = newKey();
  const fields = readFields();
  const sent = upload(items, fields, text === "" ? sourcesOf(items)[0] : sourceOf([name]), replace.checked);
  localStorage.setItem(hasSentKey, "1");
  if (text !== "") textInput.value = draft;
  reset();
  edited.clear();
  dialog.close();
  const viewWithoutBatch = caller.name ? "work" : "active";
  const place = fields.batch ? { view: "all", client: caller.name } : { view: viewWithoutBatch, client: "" };
  navigate({ ...place, batch: fields.batch, id: "", search: "", sort: "" });
  const { href } = location;
  await sent;
  const [{ id }] = items;
  if (text === sampleText && id && location.href === href) navigate({ view: "job", id, batch: "", client: "" });
};
