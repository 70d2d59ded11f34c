// The confirmation dialog. A bulk action shows the result of a dry run, and then changes only the jobs that it counted.
import { ApiError, caller, exchange, mayChangeOthers, ownersOf, ownNames, request, segmentOf } from "./api.js";
import { byId, el, listOf, nameOrId, newKey, plural, setMessage, setText, toast } from "./common.js";
import { rememberRun } from "./earlier.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {"pause" | "resume" | "priority" | "cancel"} Action
 * @typedef {{ state?: string, batch?: string, client?: string, search?: string, id?: string, allClients?: string }} Filter
 * @typedef {object} DryRun
 * @property {Filter} filter
 * @property {string} path the request that applies it
 * @property {number} jobs
 * @property {string} detail
 * @property {boolean} isOwnOnly the node restricted it to the caller's jobs
 */

const dialog = byId("confirm-dialog", HTMLDialogElement), confirmButton = byId("confirm-yes", HTMLButtonElement);
const priority = byId("new-priority", HTMLInputElement), others = byId("confirm-others", HTMLInputElement);
const olderLeader = "The leader runs an older version, which cannot do this for the page. Upgrade it, or use the command line.";
let generation = 0; // identifies the current dialog and dry run, so that stale responses are ignored
/** @type {unknown} */
let currentAct;

/** @param {...string} lines */
const showMessage = (...lines) =>
  byId("confirm-message").replaceChildren(...lines.filter(Boolean).map(line => el("p", {}, line)));

/**
 * @param {string} title
 * @param {string} button
 * @param {() => Promise<string | null>} act returns what was done, or null to keep the dialog open
 */
const open = (title, button, act) => {
  const isShown = () => dialog.open && currentAct === act; // the answer may arrive after the user has moved on
  currentAct = act;
  generation++;
  setText(byId("confirm-title"), title);
  setText(confirmButton, button);
  setText(byId("confirm-error"), "");
  confirmButton.disabled = others.checked = false;
  confirmButton.className = "danger";
  byId("confirm-priority").hidden = byId("confirm-scope").hidden = priority.disabled = true;
  byId("confirm").onsubmit = async event => {
    event.preventDefault();
    confirmButton.disabled = true;
    try {
      const outcome = await act();
      if (outcome === null) return;
      if (isShown()) dialog.close();
      toast(outcome);
      dispatchEvent(new Event("confirmed"));
      dispatchEvent(new Event("changed"));
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (!isShown()) return toast(`${button}: ${error.message}`);
      setMessage(byId("confirm-error"), error.isFromOlderNode ? olderLeader : error.message);
      confirmButton.disabled = false;
      confirmButton.focus();
    }
  };
  dialog.showModal();
};

/**
 * Confirms and sends one request.
 * @param {{ title: string, lines: string[], button: string, isHarmless?: boolean, method: string, path: string }} change
 * @param {string} [outcome] replaces the node's
 */
export const confirmRequest = ({ title, lines, button, isHarmless, method, path }, outcome) => {
  showMessage(...lines);
  open(title, button, () => request(method, path).then(text => outcome ?? JSON.parse(text).detail ?? ""));
  if (isHarmless) confirmButton.className = "primary";
};

/** Warns before an action on other clients' jobs. @param {string[]} owners */
export const warnOfOthers = owners => {
  const names = [...new Set(owners)].filter(name => name && !ownNames().includes(name));
  if (names.length === 0 || !caller.name) return "";
  const whom = names.length > 3 ? plural(names.length, "other client") : listOf(names);
  return `This affects the work of ${whom}.`;
};

/** @param {Job} job */
export const cancelJob = job => confirmRequest({
  title: "Cancel this job?", button: "Cancel job", method: "DELETE", path: `jobs/${segmentOf(job.id)}`,
  lines: [
    job.proof ? `${nameOrId(job)} will stop. Its proof so far stays until the job expires.`
      : `The progress of ${nameOrId(job)} will be lost.`,
    warnOfOthers(ownersOf(job)),
  ],
}, `${nameOrId(job)} was cancelled.`);

/**
 * Stops a batch from waiting for senders.
 * @param {string} batch
 * @param {string} senders describes them
 * @param {string[]} sources theirs. Naming them spares the senders that are still at work.
 */
export const acceptBatch = (batch, senders, sources) => {
  showMessage(senders, `Batch ${batch} will no longer wait for the files that were not sent. Its jobs are not changed.`);
  open("Accept this batch as it is?", "Accept", async () => {
    for (const source of sources) {
      await request("DELETE", `senders?${new URLSearchParams({ batch, source })}`);
      rememberRun(source, batch);
    }
    return `Batch ${batch} was accepted as it is.`;
  });
  confirmButton.className = "primary";
};

/** The actions of POST /jobs/{action}. @type {Record<Action, { title: string, verb: string, effect: string }>} */
const actions = {
  pause: { title: "Pause these jobs?", verb: "Pause", effect: "They will not run until they are resumed." },
  resume: { title: "Resume these jobs?", verb: "Resume", effect: "They will continue where they left off." },
  priority: { title: "Change the priority?", verb: "Change", effect: "A client's higher-priority jobs run first." },
  cancel: { title: "Cancel these jobs?", verb: "Cancel", effect: "Their progress will be lost. Existing results are kept." },
};

/** @param {Filter} filter @returns {Record<string, string>} */
const preferenceOf = filter => filter.client ? {} : { Prefer: "own-jobs" };

/** The node advises a flag, for which this dialog has a checkbox. @param {string} detail */
const withoutFlag = detail => detail.replace(/ To include other clients' jobs, [^.]*--all-clients[^.]*\.$/, "");

/** @param {Action} action @param {Filter} filter @returns {Promise<DryRun>} */
const dryRun = async (action, filter) => {
  const query = new URLSearchParams(Object.entries(filter).filter(([, value]) => value));
  if (action === "priority") query.set("priority", priority.value);
  if (others.checked && !filter.client) query.set("allClients", "true");
  try {
    const response = await exchange("POST", `jobs/${action}?${query}&dryRun=true`, preferenceOf(filter));
    const { jobs, detail, dryRunId } = JSON.parse(response.text);
    if (dryRunId) query.set("dryRunId", dryRunId);
    return { filter, path: `jobs/${action}?${query}`, jobs, detail, isOwnOnly: response.headers.has("Preference-Applied") };
  } catch (error) {
    if (!(error instanceof ApiError) || error.type !== "/problems/jobs-of-others") throw error;
    return { filter, path: "", jobs: 0, detail: error.message, isOwnOnly: true };
  }
};

/**
 * Confirms and applies a bulk action. A filter without `client` or `id` selects the caller's own jobs.
 * @param {Action} action
 * @param {Filter[]} filters each is one request
 * @param {string} [remark]
 * @param {(detail: string) => string} [reword] applies to what the node says
 */
export const confirmBulk = (action, filters, remark = "", reword = String) => {
  const { title, verb, effect } = actions[action];
  /** @type {DryRun[]} */
  let planned = [];
  /** @type {string[]} */
  const outcomes = [];
  let remaining = filters, key = ""; // the Idempotency-Key turns a delayed duplicate into a no-op

  const count = async (notice = "") => {
    generation++;
    const current = generation;
    confirmButton.disabled = true;
    setText(confirmButton, verb);
    setText(byId("confirm-error"), notice);
    if (!priority.checkValidity()) return;
    try {
      const runs = await Promise.all(remaining.map(filter => dryRun(action, filter)));
      if (current !== generation) return;
      planned = runs.filter(run => run.jobs > 0);
      key = newKey();
      const jobs = runs.reduce((sum, run) => sum + run.jobs, 0);
      const isEverybody = mayChangeOthers() && planned.some(run => !run.isOwnOnly && !run.filter.client && !run.filter.id);
      const consequences = jobs > 0 ? [effect, remark] : ["", ""];
      const scopeNote = isEverybody ? "This applies to the jobs of all clients." : "";
      showMessage(...runs.map(run => reword(withoutFlag(run.detail))), ...consequences, scopeNote);
      byId("confirm-scope").hidden = !others.checked && !(mayChangeOthers() && runs.some(run => run.isOwnOnly));
      setText(confirmButton, `${verb} ${plural(jobs, "job")}`);
      confirmButton.disabled = jobs === 0;
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (current !== generation) return;
      showMessage();
      setMessage(byId("confirm-error"), error.message);
    }
  };

  const apply = async () => {
    const current = generation, confirmed = planned; // a recount may replace `planned` meanwhile
    try {
      // A change leaves the list once it has succeeded, so that a retry continues with the one that failed.
      while (confirmed.length > 0) {
        const [{ path, filter }] = confirmed;
        const { detail } = JSON.parse(await request("POST", path, { ...preferenceOf(filter), "Idempotency-Key": key }));
        outcomes.push(withoutFlag(detail));
        remaining = remaining.filter(each => each !== filter);
        confirmed.shift();
      }
      return reword(outcomes.join(" "));
    } catch (error) {
      if (!(error instanceof ApiError) || error.type !== "/problems/dry-run-expired") throw error;
      if (current === generation) await count("The count had expired, and was repeated. Please confirm again.");
      return null;
    }
  };

  showMessage("Counting …");
  open(title, verb, apply);
  byId("confirm-priority").hidden = priority.disabled = action !== "priority";
  if (action !== "cancel") confirmButton.className = "primary";
  priority.oninput = others.onchange = () => count();
  count();
};

/** Changes jobs by ID, but speaks of them by name. @param {Action} action @param {Job[]} jobs @param {string} remark */
export const changeJobs = (action, jobs, remark) => {
  const names = jobs.slice(0, 3).map(nameOrId).join(", ") + (jobs.length > 3 ? ", …" : "");
  confirmBulk(action, [{ id: jobs.map(job => job.id).join() }], remark,
    detail => detail.replace(/^(\d+ jobs?)(?: with the ID \S+)?/, (_, count) => `${count} (${names})`));
};
