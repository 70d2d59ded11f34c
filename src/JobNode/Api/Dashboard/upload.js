// The upload queue. Small files share a request. Each request has its own idempotency key, so retries create no duplicates.
import { announce, byId, compact, el, newKey, plural, setText } from "./common.js";
import { ApiError, headers } from "./api.js";
import { timeLeft } from "./estimate.js";

/**
 * @typedef {{ name: string, body: Blob | string }} JobData the data of one job: a file or text
 * @typedef {object} Upload one request
 * @property {JobData[]} jobs
 * @property {URLSearchParams} fields shared by all its jobs
 * @property {string} key
 * @property {XMLHttpRequest} [xhr]
 * @property {HTMLElement} row
 * @property {(sent: number, all: number) => void} showProgress
 * @property {(label: string, canRetry: boolean) => void} showStatus
 */

const maxAttempts = 6;
const small = { bytes: 1 << 20, requestBytes: 16 << 20, requestFiles: 500 };
let sending = Promise.resolve();

/** @param {number} number */
export const bytes = number => number < 9999.5 ? plural(number, "byte") : `${compact(number)}B`;

/** @param {JobData} job */
export const sizeOf = ({ body }) => body instanceof Blob ? body.size : body.length;

// Uses XMLHttpRequest because fetch does not report upload progress.
/** @param {Upload} task @returns {Promise<void>} rejects with null if aborted */
const post = task => new Promise((resolve, reject) => {
  const xhr = task.xhr = new XMLHttpRequest(), { jobs, fields, key } = task, [{ name, body }] = jobs;
  const isOne = jobs.length === 1, form = new FormData();
  if (isOne) xhr.open("PUT", `enqueue?${new URLSearchParams([...fields, ["name", name]])}`);
  else xhr.open("POST", `jobs?${fields}`);
  const extra = { "Idempotency-Key": key, ...isOne && { "Content-Type": "application/octet-stream" } };
  for (const [header, value] of Object.entries(headers(extra))) xhr.setRequestHeader(header, value);
  if (!isOne) for (const job of jobs) form.append("file", new Blob([job.body]), job.name);
  xhr.upload.onprogress = event => task.showProgress(event.loaded, event.total);
  xhr.onload = () => {
    // A bulk response has one line per job: an ID or a problem.
    const lines = xhr.responseText.trim().split("\n"), problem = lines.find(row => !row.startsWith('{"id"'));
    if (xhr.status === 200 && problem === undefined) resolve();
    else reject(new ApiError(problem && xhr.status === 200 ? JSON.parse(problem).status : xhr.status, problem));
  };
  xhr.onerror = () => reject(new ApiError(0));
  xhr.onabort = () => reject(null);
  xhr.send(isOne ? body : form);
});

/** A single deleted or inaccessible file would fail the whole request. @param {Upload} task */
const dropUnreadable = async task => {
  const checks = await Promise.allSettled(task.jobs.map(({ body }) => new Blob([body]).slice(0, 1).arrayBuffer()));
  const unreadable = task.jobs.filter((_, index) => checks[index].status === "rejected");
  if (unreadable.length === 0) return;
  task.jobs = task.jobs.filter(job => !unreadable.includes(job));
  task.key = newKey();
  for (const { name } of unreadable) {
    const row = el("li", {}, el("b", {}, name), el("span", { className: "bad" }, "This file cannot be read."),
      el("button", { type: "button", onclick: () => row.remove(), ariaLabel: `Dismiss: ${name}` }, "Dismiss"));
    byId("uploads").append(row);
  }
};

/** @param {Upload} task */
const send = async task => {
  const what = nameOf(task.jobs);
  for (let attempt = 1; task.jobs.length > 0; attempt++) {
    task.showStatus("", false);
    try {
      await post(task);
      announce(`${what}: accepted`);
      break;
    } catch (error) {
      if (!(error instanceof ApiError)) return;
      if (error.status === 0) await dropUnreadable(task);
      const givesUp = !error.isTransient || attempt === maxAttempts;
      task.showStatus(error.message, givesUp);
      if (givesUp) {
        announce(`${what}: not accepted`);
        return;
      }
      await new Promise(resolve => setTimeout(resolve, 1000 * attempt));
      if (!task.row.isConnected) return;
    }
  }
  task.row.remove();
  dispatchEvent(new Event("changed"));
};

/** @param {JobData[]} jobs */
const nameOf = jobs => jobs.length === 1 ? jobs[0].name : plural(jobs.length, "file");

/** @param {JobData[]} jobs @param {URLSearchParams} fields */
const add = (jobs, fields) => {
  const name = nameOf(jobs), bar = el("progress", { value: 0, ariaLabel: `Sending ${name}` });
  const label = el("span", { className: "soft" }, "waiting");
  const again = el("button", { type: "button", hidden: true }, "Try again");
  const stop = el("button", { type: "button", ariaLabel: `Stop sending ${name}` }, "Stop");
  let startedAt = 0;
  /** @type {Upload} */
  const task = {
    jobs, fields, key: newKey(), row: el("li", {}, el("b", {}, name), bar, label, again, stop),
    showProgress: (sent, all) => {
      const secondsLeft = (Date.now() - startedAt) / 1000 * (all / sent - 1);
      bar.value = sent / all;
      setText(label, sent === all ? "waiting for commit"
        : `${bytes(sent)} of ${bytes(all)}${secondsLeft < 1e9 ? ` · ${timeLeft(task.key, secondsLeft)}` : ""}`);
    },
    showStatus: (text, canRetry) => {
      startedAt = Date.now();
      setText(label, text);
      again.hidden = !canRetry;
    },
  };
  const enqueue = () => { sending = sending.then(() => task.row.isConnected ? send(task) : undefined); };
  again.onclick = enqueue;
  stop.onclick = () => {
    task.row.remove();
    task.xhr?.abort();
  };
  byId("uploads").append(task.row);
  enqueue();
};

/** @param {JobData[]} jobs @param {URLSearchParams} fields */
export const upload = (jobs, fields) => {
  /** @type {JobData[]} */
  let group = [];
  let size = 0;
  const flush = () => {
    if (group.length > 0) add(group, fields);
    [group, size] = [[], 0];
  };
  for (const job of jobs.filter(each => sizeOf(each) <= small.bytes)) {
    if (group.length === small.requestFiles || size + sizeOf(job) > small.requestBytes) flush();
    group.push(job);
    size += sizeOf(job);
  }
  flush();
  for (const job of jobs.filter(each => sizeOf(each) > small.bytes)) add([job], fields);
};

addEventListener("beforeunload", event => { if (byId("uploads").querySelector("progress")) event.preventDefault(); });
