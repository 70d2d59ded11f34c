// Asks before something is done to one job, to a batch, or to all jobs of a list.
import { at, count, newKey, say, set } from "./basics.js";
import { call, Refused } from "./calls.js";

/**
 * @typedef {import("./basics.js").Job} Job
 * @typedef {object} Question
 * @property {string} title
 * @property {string} words
 * @property {string} button
 * @property {() => Promise<string>} act returns the node's answer
 */

const dialog = at("ask-dialog", HTMLDialogElement), yes = at("ask-yes", HTMLButtonElement);
const priority = at("new-priority", HTMLInputElement);
let turn = 0; // the number of the question
let key = ""; // its Idempotency-Key, for all attempts

/** @param {Question} question */
const ask = ({ title, words, button, act }) => {
  turn++;
  key = newKey();
  set(at("ask-title"), title);
  set(at("ask-words"), words);
  set(yes, button);
  set(at("ask-error"), "");
  yes.disabled = false;
  yes.className = "bad";
  at("ask-priority").hidden = priority.disabled = true;
  at("ask").onsubmit = async event => {
    event.preventDefault();
    yes.disabled = true;
    try {
      const { detail } = JSON.parse(await act());
      dialog.close();
      set(at("deed"), detail ?? "");
      say(detail ?? "");
      dispatchEvent(new Event("changed"));
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      set(at("ask-error"), error.message);
      yes.disabled = false;
    }
  };
  dialog.showModal();
};

/** @param {Job} job */
export const cancelJob = job => ask({
  title: "Cancel this job?", words: `The work on ${job.name ?? job.id} is lost.`, button: "Cancel the work",
  act: () => call("DELETE", `jobs/${job.id}`),
});

/** @param {{ name: string, pending: number }} batch */
export const cancelBatch = ({ name, pending }) => ask({
  title: "Cancel this batch?", words: `${count(pending, "job")} of ${name} will not be done. The results so far stay.`,
  button: "Cancel the work", act: () => sendChange("DELETE", `batches/${encodeURIComponent(name)}`),
});

/** With its key, a late copy of the call changes nothing. @param {string} method @param {string} path */
const sendChange = (method, path) => call(method, path, { "Idempotency-Key": key });

/** What POST /jobs/… can do to many jobs. @type {Record<string, { title: string, verb: string, words: string }>} */
const deeds = {
  pause: { title: "Pause these jobs?", verb: "Pause", words: "They wait until somebody resumes them." },
  resume: { title: "Resume these jobs?", verb: "Resume", words: "They go on where they were." },
  priority: { title: "Change their priority?", verb: "Change", words: "Jobs of the same client with a higher one go first." },
  cancel: { title: "Cancel these jobs?", verb: "Cancel", words: "Their work is lost. Results so far stay." },
};

/**
 * Says how many jobs it will touch before it happens.
 * @param {string} name of the deed
 * @param {URLSearchParams} filter as for GET /jobs
 */
export const change = async (name, filter) => {
  const { title, verb, words } = deeds[name], chosen = new URLSearchParams(filter);
  const path = () => {
    if (name === "priority") chosen.set("priority", priority.value);
    return `jobs/${name}?${chosen}`;
  };
  ask({ title, words: "Counting …", button: verb, act: () => sendChange("POST", path()) });
  const own = turn;
  at("ask-priority").hidden = priority.disabled = name !== "priority";
  yes.className = name === "cancel" ? "bad" : "primary";
  yes.disabled = true;
  try {
    /** @type {{ jobs: number, detail: string }} */
    const { jobs, detail } = JSON.parse(await call("POST", `${path()}&dryRun=true`));
    if (own !== turn) return;
    set(at("ask-words"), jobs === 0 ? "There are no such jobs." : `${detail} ${words}`);
    set(yes, `${verb} ${count(jobs, "job")}`);
    yes.disabled = jobs === 0;
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    if (own !== turn) return;
    set(at("ask-words"), "");
    set(at("ask-error"), error.status === 404 || error.status === 405
      ? "A node of an earlier version answered, which cannot do this. Try again once all are updated." : error.message);
  }
};
