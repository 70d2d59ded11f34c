// Table rows for jobs, and the cells that batch rows share with them.
import { mayChange, mayOnlyCancel, ownersOf } from "./api.js";
import { bind, compact, copy, el, formatTime, nameOrId, setText, shortId } from "./common.js";
import { defaultHash, hashTitleOf } from "./functions.js";
import { cancelJob } from "./confirm.js";
import { timeLeft } from "./estimate.js";
import { hrefOf } from "./route.js";

/** @typedef {import("./common.js").Job} Job */

/** @param {Job} job */
export const isOpen = job => job.state === "pending" || job.state === "running";

/** @param {{ progress: number }} work */
export const percentOf = work => `${Math.floor(100 * work.progress)}%`;

/** Decades of the fastest core, so a percentage says nothing. @param {Job} job */
export const isEndless = job => Number(job.iterations) >= 1e17;

/** A percentage, or the iterations of an endless chain. @param {Job} job */
export const doneOf = job =>
  isEndless(job) ? `${compact(Number(job.earlierIterations ?? 0) + Number(job.iterationsDone))} done` : percentOf(job);

/** @param {Job} job */
export const stateOf = job => isOpen(job) && job.paused ? "paused" : job.state;

/** When unfinished work is expected to end, in milliseconds. @param {{ etaSeconds?: number | null }} work */
export const expectedEndOf = work => Date.now() + 1000 * (work.etaSeconds ?? Infinity);

/** The sort keys of a table of jobs. @type {Record<string, (job: Job) => string | number>} */
export const jobColumns = {
  name: nameOrId,
  batch: job => job.batch ?? "",
  client: job => job.client ?? "",
  state: stateOf,
  progress: job => job.progress + Number.parseInt(job.result?.slice(0, 12) ?? "0", 16) / 2 ** 48, // then by the result
  iterations: job => job.iterations,
  time: job => isOpen(job) ? expectedEndOf(job) : Date.parse(job.completedAt ?? job.enqueuedAt),
};

/** @param {HTMLElement} badge @param {string} state */
export const showState = (badge, state) => {
  badge.className = `badge ${state}`;
  setText(badge, state);
};

/** @param {string} name its class, which the style sheet lays out @param {...(Node | string)} children */
export const cell = (name, ...children) => el("td", { className: name }, ...children);

/** @param {string} label @param {string} name of the row, for screen readers */
export const rowButton = (label, name) => el("button", { type: "button", ariaLabel: `${label}: ${name}` }, label);

/** The file name stands out from its directory. @param {string | null} name @param {string} href */
export const linkTo = (name, href, id = "") => {
  const text = name ?? id, cut = text.lastIndexOf("/") + 1;
  return el("a", { className: "name", title: text, ariaLabel: text, href }, ...name === null ? [el("code", {}, shortId(id))]
    : [el("span", { className: "soft" }, text.slice(0, cut)), el("b", {}, text.slice(cut))]);
};

/** @param {Job} first */
export const makeRow = first => {
  const { id, name, batch, client } = first;
  const bar = el("progress", { max: 1, ariaLabel: "Progress" }), percent = el("span"), badge = el("span"), time = cell("time");
  const cancel = rowButton("Cancel", name ?? id), result = rowButton("Copy result", name ?? id);
  const digest = el("code"), priority = el("small", { className: "soft priority" });
  const hash = first.hash === defaultHash ? "" : el("small", { className: "soft hash" }, hashTitleOf(first));
  const batchLink = batch ? el("a", { href: hrefOf({ batch }), title: batch }, batch) : "";
  const clientLink = client ? el("a", { href: hrefOf({ client: ownersOf(first)[0] }), title: client }, client) : "";
  return bind(el("tr", {},
    el("th", { scope: "row" }, linkTo(name, `#job/${id}`, id)),
    cell("batch", batchLink), cell("client", clientLink),
    cell("state", badge, priority), cell("progress", bar, percent, digest),
    cell("iterations", compact(Number(first.iterations)), hash),
    time, cell("actions", cancel, result)), (/** @type {Job} */ job) => {
    showState(badge, job.superseded ? "superseded" : stateOf(job));
    setText(priority, job.priority > 0 ? `priority ${job.priority}` : "");
    bar.hidden = !isOpen(job) || isEndless(job);
    bar.value = job.progress;
    setText(percent, isOpen(job) ? doneOf(job) : "");
    setText(digest, job.result ?? "");
    setText(time, isOpen(job) ? timeLeft(id, job.etaSeconds) : formatTime(job.completedAt ?? job.enqueuedAt));
    cancel.hidden = !isOpen(job) || !(mayChange(job) || mayOnlyCancel(job));
    cancel.onclick = () => cancelJob(job);
    result.hidden = !job.result;
    result.onclick = () => copy(job.result ?? "", result);
  });
};
