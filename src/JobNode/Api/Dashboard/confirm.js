// The confirmation dialog for actions on a job, a batch, or all jobs that match a filter.
import { ApiError, request } from "./api.js";
import { announce, byId, newKey, plural, setText } from "./common.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {object} Confirmation
 * @property {string} title
 * @property {string} message
 * @property {string} button
 * @property {() => Promise<string>} act performs the action and returns the response body
 */

const dialog = byId("confirm-dialog", HTMLDialogElement), confirmButton = byId("confirm-yes", HTMLButtonElement);
const priority = byId("new-priority", HTMLInputElement);
let generation = 0; // identifies the current dialog, so that stale responses are ignored
let key = ""; // Idempotency-Key, shared by all retries of the current action

/** @param {Confirmation} question */
const showConfirm = ({ title, message, button, act }) => {
  generation++;
  key = newKey();
  setText(byId("confirm-title"), title);
  setText(byId("confirm-message"), message);
  setText(confirmButton, button);
  setText(byId("confirm-error"), "");
  confirmButton.disabled = false;
  confirmButton.className = "bad";
  byId("confirm-priority").hidden = priority.disabled = true;
  byId("confirm").onsubmit = async event => {
    event.preventDefault();
    confirmButton.disabled = true;
    try {
      const { detail } = JSON.parse(await act());
      dialog.close();
      setText(byId("action-result"), detail ?? "");
      announce(detail ?? "");
      dispatchEvent(new Event("changed"));
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      setText(byId("confirm-error"), error.message);
      confirmButton.disabled = false;
    }
  };
  dialog.showModal();
};

/** @param {Job} job */
export const cancelJob = job => showConfirm({
  title: "Cancel this job?", message: `The progress of ${job.name ?? job.id} will be lost.`, button: "Cancel job",
  act: () => request("DELETE", `jobs/${job.id}`),
});

/** @param {{ name: string, pending: number }} batch */
export const cancelBatch = ({ name, pending }) => showConfirm({
  title: "Cancel this batch?", message: `${plural(pending, "job")} of ${name} will be cancelled. Existing results are kept.`,
  button: "Cancel batch", act: () => sendChange("DELETE", `batches/${encodeURIComponent(name)}`),
});

/** The key turns a delayed duplicate into a no-op. @param {string} method @param {string} path */
const sendChange = (method, path) => request(method, path, { "Idempotency-Key": key });

/** The bulk actions of POST /jobs/{action}. @type {Record<string, { title: string, verb: string, message: string }>} */
const bulkActions = {
  pause: { title: "Pause these jobs?", verb: "Pause", message: "They will not run until they are resumed." },
  resume: { title: "Resume these jobs?", verb: "Resume", message: "They will continue where they left off." },
  priority: { title: "Change their priority?", verb: "Change", message: "A client's higher-priority jobs run first." },
  cancel: { title: "Cancel these jobs?", verb: "Cancel", message: "Their progress will be lost. Existing results are kept." },
};

/**
 * Confirms a bulk action, using a dry run to show how many jobs it affects.
 * @param {string} name a key of bulkActions
 * @param {URLSearchParams} filter as for GET /jobs
 */
export const confirmBulk = async (name, filter) => {
  const { title, verb, message } = bulkActions[name], query = new URLSearchParams(filter);
  const path = () => {
    if (name === "priority") query.set("priority", priority.value);
    return `jobs/${name}?${query}`;
  };
  showConfirm({ title, message: "Counting …", button: verb, act: () => sendChange("POST", path()) });
  const current = generation;
  byId("confirm-priority").hidden = priority.disabled = name !== "priority";
  confirmButton.className = name === "cancel" ? "bad" : "primary";
  confirmButton.disabled = true;
  try {
    /** @type {{ jobs: number, detail: string }} */
    const { jobs, detail } = JSON.parse(await request("POST", `${path()}&dryRun=true`));
    if (current !== generation) return;
    setText(byId("confirm-message"), jobs === 0 ? "No jobs match." : `${detail} ${message}`);
    setText(confirmButton, `${verb} ${plural(jobs, "job")}`);
    confirmButton.disabled = jobs === 0;
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (current !== generation) return;
    setText(byId("confirm-message"), "");
    setText(byId("confirm-error"), error.status === 404 || error.status === 405
      ? "A node runs an older version that does not support this. Try again after upgrading all nodes." : error.message);
  }
};
