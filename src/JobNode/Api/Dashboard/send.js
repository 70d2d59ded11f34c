// The form for new jobs. The node reads the iteration count, so that one rule applies everywhere, and estimates the time.
import { ApiError, caller, exchange, isAnonymous } from "./api.js";
import { onChosen } from "./choose.js";
import { byId, delay, el, formatTime, iterationsOf, newKey, plural, reconcile, setMessage, setText } from "./common.js";
import { describeRun, fetchRuns, fieldsOf, findInterrupted, interruptedRuns, isSame } from "./earlier.js";
import { about, isStale } from "./estimate.js";
import { escapePath, shorten, sortByBytes, sourceOf } from "./names.js";
import { navigate } from "./route.js";
import { isInFolder } from "./run.js";
import { readToken } from "./token.js";
import { bytes, totalOf, upload } from "./upload.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./earlier.js").EarlierRun} EarlierRun
 * @typedef {import("./earlier.js").Fields} Fields
 * @typedef {import("./run.js").Item} Item
 * @typedef {{ iterations: string, seconds: number | null, isBusy: boolean }} Estimate see WorkEstimate.cs
 */

/** localStorage key, set once this browser has sent a job. The page then opens on "My work". */
const hasSentKey = "jobnode-sends";
const estimateTimeoutMs = 5000, lookupWaitMs = 10000, typingDelayMs = 300, retryDelayMs = 2000;
const sampleText = "Hello, jobnode", sampleName = `“${sampleText}”`, textName = "Text typed at ";
const longSeconds = 3600; // work that takes longer gets a warning

// An admin token opens the cluster view. Without tokens everyone is an admin, so go by whether this browser has sent jobs.
export const isSender = () => caller.name !== ""
  && (!caller.may.includes("admin") || (!readToken() && localStorage.getItem(hasSentKey) !== null));

const dialog = byId("send-dialog", HTMLDialogElement), form = byId("send", HTMLFormElement);
const textInput = byId("text", HTMLTextAreaElement), proof = byId("proof", HTMLInputElement);
const batch = byId("batch", HTMLInputElement), hash = byId("hash", HTMLSelectElement);
const iterations = byId("iterations", HTMLInputElement), priority = byId("priority", HTMLInputElement);
const replace = byId("replace", HTMLInputElement), note = byId("earlier-run");

/** The files, held until the form is submitted. @type {Item[]} */
let chosen = [];
let source = ""; // of the chosen files, if an earlier run may have sent them
/** The job to send again. The files then get new jobs, even if the cluster has theirs. @type {Job | undefined} */
let again;
/** The user's settings, while the form has those of the sample or of a job to send again. @type {Fields | undefined} */
let ownFields;
let draft = ""; // the text that the sample has taken the place of
let generation = 0, typing = 0, lookupTimer = 0;
/** The node's answer about the present settings; null until it has one. @type {Estimate | null} */
let answer = null;
/** What the cluster says about the named batch. @type {{ runs?: EarlierRun[], error?: string, pending?: Promise<void> }} */
let lookup = {};
/** Identifies the press of Send that is being handled. A change of the form ends it. @type {object | null} */
let attempt = null;
/** A text whose job may exist, although the answer was an error. Its next attempt needs the same key. */
let unsent = { request: "", items: /** @type {Item[]} */ ([]) };

/** @param {typeof attempt} value @param {boolean} [isSending] a change could then no longer reach the job */
const setAttempt = (value, isSending = false) => {
  attempt = value;
  byId("send-yes").ariaBusy = value ? "true" : null;
  setText(byId("send-yes"), isSending ? "Sending …" : value ? "Checking …" : "Send");
  if (isSending) byId("send-yes").focus();
  for (const part of [byId("send-choice"), byId("settings"), proof, replace]) part.inert = isSending;
};

/** @returns {Fields} */
const readFields = (count = answer?.iterations ?? iterations.value.trim()) => ({
  iterations: count, hash: hash.value, priority: priority.value, batch: batch.value.trim().normalize(),
  ...proof.checked && { proof: "true" },
});

/** @param {Fields} fields */
const writeFields = fields => {
  for (const field of [iterations, hash, priority, batch]) field.value = fields[field.id];
  proof.checked = fields.proof === "true";
};

/** A run that was sent during an outage has its count as typed. @param {EarlierRun} run */
const matchesForm = ({ fields, replaces }) =>
  !replaces && (isSame(fields, readFields()) || isSame(fields, readFields(iterations.value.trim())));

/** Says what sending would do to the jobs that the batch has. @param {EarlierRun[]} runs */
const noteOf = runs => {
  const advice = "“Replace” takes all your other jobs off the batch's list, even those of other folders.";
  const replaces = batch.value && chosen.some(isInFolder) ? "A folder replaces an earlier one with its name and settings." : "";
  if (!source || replace.checked) return {};
  if (runs.some(run => run.source && matchesForm(run))) {
    return { text: `Unchanged files keep their jobs, unless those were cancelled or have expired. ${replaces}` };
  }
  if (!runs.every(matchesForm)) {
    return { text: `An earlier run has other settings, so its files may get a second job. ${advice}`, isWarning: true };
  }
  if (lookup.error) return { text: `The batch may have a run with other settings. ${lookup.error}`, isWarning: true };
  return { text: runs.length > 0 ? `Another source's jobs stay, even if they are of these files. ${advice}` : replaces };
};

const showRuns = () => {
  const interrupted = interruptedRuns(source);
  const listed = (lookup.runs ?? [])
    .filter(run => !run.source || !interrupted.some(other => isSame(other.fields, run.fields)));
  const runs = [...listed, ...interrupted];
  const { text = "", isWarning = false } = noteOf(runs.filter(run => run.fields.batch === readFields().batch));
  reconcile(byId("earlier-runs"), runs, run => JSON.stringify(run), run => el("li", {}, el("span", {}, describeRun(run)),
    el("button", { type: "button", onclick: () => useSettings(run) }, "Use these settings")));
  setText(note, text);
  note.className = isWarning ? "wait" : "";
};

/** @param {EarlierRun} run */
const useSettings = ({ fields, replaces = replace.checked }) => {
  const isOtherBatch = fields.batch !== readFields().batch;
  writeFields(fields);
  replace.checked = replaces;
  answer = null;
  setAttempt(null);
  if (isOtherBatch) startLookup();
  showRuns();
  estimate();
};

/** Asks for the batch's runs, unless a request is under way. After a failure, it keeps asking. */
const lookUp = () => {
  const current = lookup, name = readFields().batch;
  const ask = async () => {
    try {
      current.runs = await fetchRuns(source, name);
      current.error = undefined;
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (!current.runs) current.error = error.message;
      if (error.isTransient && lookup === current) lookupTimer = setTimeout(lookUp, retryDelayMs);
    }
    current.pending = undefined;
    showRuns();
  };
  clearTimeout(lookupTimer);
  if (source && name) current.pending ??= ask();
  return current.pending;
};

/** Another tab may have sent these files since the last lookup. One that has failed is not awaited again. */
const awaitLookup = async () => {
  const current = lookup;
  if (current.error) return;
  await Promise.race([lookUp(), delay(lookupWaitMs)]);
  if (current.pending && !current.runs) current.error = "The node is slow to respond.";
  showRuns();
};

const startLookup = (delayMs = 0) => {
  lookup = {};
  clearTimeout(lookupTimer);
  lookupTimer = setTimeout(lookUp, delayMs);
};

form.addEventListener("input", ({ target }) => {
  setAttempt(null);
  if (target === batch) startLookup(typingDelayMs);
  showRuns();
});

/** @param {Estimate} estimate @param {number} jobs */
const describe = ({ iterations: count, seconds, isBusy }, jobs) => {
  const work = `${plural(jobs, "job")} of ${iterationsOf(count)}`;
  if (isStale()) return `${work}. The cluster is unavailable or slow, so the time is unknown.`;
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
  showRuns();
  setText(line, text);
  line.className = tone;
  showAnswer();
  iterations.ariaInvalid = String(!isValid);
  return isValid;
};
iterations.oninput = hash.oninput = () => {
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
  setAttempt(null);
  startLookup();
  showRuns();
  if (!dialog.open) dialog.showModal();
  if (chosen.length > 0) iterations.select();
  estimate();
};
byId("open-send").onclick = () => open();

const reset = () => {
  if (ownFields) writeFields(ownFields);
  if (textInput.value === sampleText) textInput.value = draft;
  chosen = [];
  batch.value = source = draft = "";
  replace.checked = false;
  ownFields = again = undefined;
  setAttempt(null);
  generation++;
};
dialog.onclose = () => { if (!dialog.open) reset(); };

/** The names of the folders and loose files. @param {Item[]} files */
const rootsOf = files => [...new Set(files.map(file => file.path.split("/")[0]))];

/** Loose files do not change the source of the folders beside them. @param {Item[]} files */
const sourceOfFiles = files => sourceOf(rootsOf(files.some(isInFolder) ? files.filter(isInFolder) : files));

onChosen((items, folder, resumedBatch) => {
  chosen = [...chosen, ...items];
  if (chosen.length === 0) return open(`There are no files in ${folder || "this folder"}.`);
  if (!again) {
    source = sourceOfFiles(chosen);
    batch.value ||= resumedBatch ?? folder;
  }
  // The browser does not tell the folder of files that are chosen without it.
  const name = again?.name ?? "", directory = name.slice(0, name.lastIndexOf("/") + 1);
  if (directory && chosen.some(item => directory + escapePath(item.path) === name)) {
    for (const item of chosen) item.name = shorten(directory + escapePath(item.path));
  }
  const resumed = resumedBatch && findInterrupted(source, resumedBatch);
  if (resumed) useSettings(resumed);
  const roots = rootsOf(chosen);
  const hasText = textInput.value !== "" && textInput.value !== sampleText;
  const hint = hasText ? " Your text is not sent now: it stays in the form for the next job." : "";
  const title = roots.length === 1 ? `${chosen[0].name ?? roots[0]}: ` : "";
  open(`${title}${plural(chosen.length, "file")}, ${bytes(totalOf(chosen))}.${hint}`);
});

/** @param {Job} job */
export const sendAgain = job => {
  ownFields = readFields(iterations.value);
  writeFields(fieldsOf(job));
  again = job;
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
  ownFields = readFields(iterations.value);
  iterations.value = "20M";
  openSample();
};

/** @param {Fields} fields */
const goToJobs = fields => {
  localStorage.setItem(hasSentKey, "1");
  reset();
  dialog.close();
  const viewWithoutBatch = caller.name ? "work" : "active";
  const place = fields.batch ? { view: "all", client: caller.name } : { view: viewWithoutBatch, client: "" };
  navigate({ ...place, batch: fields.batch, id: "", search: "", sort: "" });
};

/** Files have a row with their progress, from which they can be sent again. */
const sendFiles = () => {
  const items = sortByBytes(chosen, file => file.path), fields = readFields();
  if (again) for (const item of items) item.key = newKey();
  upload(items, fields, sourceOfFiles(items), replace.checked);
  goToJobs(fields);
};

/** The form has the only copy of a text, so it stays open until the text has a job. @param {string} text */
const sendText = async text => {
  const own = attempt, fields = readFields(), request = JSON.stringify([text, fields]);
  // Other clients see a job's name, and the cluster stores it. Typed text may be the secret seed of a chain.
  const path = text === sampleText ? sampleName : textName + formatTime(Date.now());
  if (unsent.request !== request) unsent = { request, items: [{ path, body: new Blob([text]), key: newKey() }] };
  const { items } = unsent, [item] = items;
  setAttempt(own, true);
  /** @param {string} error */
  const showError = error => { if (attempt === own) setMessage(byId("send-error"), item.problem ?? error); };
  const { isComplete, row } = await upload(items, fields, sourceOf([item.path]), replace.checked, showError);
  if (isComplete) {
    if (unsent.items === items) unsent = { request: "", items: [] };
    if (textInput.value === text) textInput.value = draft;
  }
  if (attempt !== own) return;
  setAttempt(null);
  if (!isComplete) return row.remove();
  goToJobs(fields);
  if (text === sampleText && item.id) navigate({ view: "job", id: item.id, batch: "", client: "" }, true);
};

/** @param {string} message @param {HTMLElement} [field] the one to correct */
const holdBack = (message, field) => {
  setAttempt(null);
  setText(byId("send-error"), message);
  field?.focus();
};

form.onsubmit = async event => {
  event.preventDefault();
  if (attempt) return;
  const text = chosen.length > 0 ? "" : textInput.value;
  if (chosen.length === 0 && text === "") return holdBack("Choose a folder or files, or enter some text.");
  if (replace.checked && !readFields().batch) return holdBack("Name the batch whose list these jobs should replace.", batch);

  const own = {}, seen = note.textContent;
  setText(byId("send-error"), "");
  setAttempt(own);
  const [isValid] = await Promise.all([estimate(), awaitLookup()]);
  if (attempt !== own) return;
  if (!isValid) return holdBack("", iterations);
  const hasNewWarning = note.className === "wait" && note.textContent !== seen;
  if (hasNewWarning) return holdBack("Not sent yet. Check the settings, and press Send again.");
  if (text === "") sendFiles();
  else await sendText(text);
};
