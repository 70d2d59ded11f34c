// Table rows for jobs and batches.
import { bind, compact, copy, duration, el, formatTime, plural, setText } from "./common.js";
import { cancelBatch, cancelJob } from "./confirm.js";
import { openResults } from "./results.js";
import { hrefOf } from "./route.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./paging.js").Batch} Batch
 */

/** @param {Job} job */
export const isOpen = job => job.state === "pending" || job.state === "running";

/** @param {Job} job */
export const percentOf = job => `${Math.floor(100 * job.progress)}%`;

/** @param {Job} job */
export const timeLeft = job => job.paused ? "paused"
  : typeof job.etaSeconds === "number" ? `${duration(job.etaSeconds)} left`
  : job.state === "pending" ? "waiting" : "";

/** @param {{ pending: number, completed: number, pulled: number, cancelled: number }} batch */
export const sizeOf = batch => batch.pending + batch.completed + batch.pulled + batch.cancelled;

/** @param {Batch} batch */
export const doneOf = batch => `${compact(batch.completed + batch.pulled)} of ${compact(sizeOf(batch))}`;

/** When space is short, the directory is truncated before the file name. @param {string | null} name @param {string} href */
export const linkTo = (name, href, id = "") => {
  const text = name ?? id, cut = text.lastIndexOf("/") + 1;
  return el("a", { className: "name", title: text, ariaLabel: text, href }, ...name === null ? [el("code", {}, id)]
    : [el("span", { className: "soft" }, text.slice(0, cut)), el("b", {}, text.slice(cut))]);
};

/** @param {Job} job */
export const makeRow = ({ id, name, batch, client }) => {
  const bar = el("progress", { max: 1, ariaLabel: "Progress" }), label = el("span"), size = el("td"), time = el("td");
  const cancel = el("button", { type: "button", ariaLabel: `Cancel: ${name ?? id}`, "data-needs": "cancel" }, "Cancel");
  const result = el("button", { type: "button", ariaLabel: `Copy result: ${name ?? id}` }, "Copy result");
  return bind(el("tr", {},
    el("th", { scope: "row" }, linkTo(name, `#job/${id}`, id)),
    el("td", {}, batch ? el("a", { href: hrefOf({ batch }), title: batch }, batch) : ""),
    el("td", {}, client ? el("a", { href: hrefOf({ client: client.split(" or ")[0] }), title: client }, client) : ""),
    el("td", {}, bar, label), size, time, el("td", {}, cancel, result)), (/** @type {Job} */ job) => {
    bar.hidden = cancel.hidden = !isOpen(job);
    bar.value = job.progress;
    bar.ariaValueText = isOpen(job) ? `${percentOf(job)}, ${timeLeft(job)}` : null;
    setText(label, isOpen(job) ? percentOf(job) : job.state);
    setText(size, plural(job.iterations, "iteration", "iterations", compact));
    setText(time, isOpen(job) ? timeLeft(job) : formatTime(job.completedAt ?? job.enqueuedAt));
    cancel.onclick = () => cancelJob(job);
    result.hidden = !job.result;
    result.onclick = () => copy(job.result ?? "", result);
  });
};

/** @param {Batch} batch */
export const makeBatchRow = ({ name }) => {
  const bar = el("progress", { max: 1, ariaLabel: "Progress" }), label = el("span"), jobs = el("td");
  const cancel = el("button", { type: "button", ariaLabel: `Cancel: ${name}`, "data-needs": "cancel" }, "Cancel");
  const results = el("button", { type: "button", ariaLabel: `Results: ${name}` }, "Results");
  return bind(el("tr", {}, el("th", { scope: "row" }, linkTo(name, hrefOf({ batch: name }))), el("td"), el("td"),
    el("td", {}, bar, label), jobs, el("td"), el("td", {}, cancel, results)), (/** @type {Batch} */ batch) => {
    const { pending, completed, pulled, cancelled, progress } = batch;
    bar.hidden = cancel.hidden = pending === 0;
    bar.value = progress;
    setText(label, pending > 0 ? `${Math.floor(100 * progress)}%`
      : cancelled > 0 ? `${compact(cancelled)} cancelled` : "completed");
    setText(jobs, doneOf(batch));
    cancel.onclick = () => cancelBatch(batch);
    results.hidden = completed + pulled === 0;
    results.onclick = () => openResults({ batch: name });
  });
};
