// The rows that show the progress and outcome of each run.
import { caller, otherNames, request } from "./api.js";
import { announce, byId, compact, el, nameList, newKey, plural, setMessage, setText, unsavedWork } from "./common.js";
import { findInterrupted, rememberRun } from "./earlier.js";
import { isStale, timeLeft } from "./estimate.js";
import { escapePath, isShortened, shorten } from "./names.js";
import { hrefOf, navigate, route } from "./route.js";
import { isInFolder, Run, sizeOf } from "./run.js";

/** @typedef {import("./run.js").Item} Item */

const drawIntervalMs = 200;
const bytesPerFile = 100_000; // opening a file takes about as long as hashing this much
const uploadNotes = {
  "": "",
  insecure: "Files are uploaded, because the browser can hash them only on a page from HTTPS or localhost.",
  large: "Files that do not fit in the browser's memory are uploaded. The jobnode command hashes any size locally.",
};

/** @type {Set<Run>} */
const running = new Set();

/** @param {string} batch */
export const isUploadingTo = batch => [...running].some(run => run.fields.batch === batch);

export const leaveUploads = () => Promise.all([...running].map(run => run.leave()));

/** @param {number} number */
export const bytes = number => number < 9999.5 ? plural(Math.round(number), "byte") : `${compact(number)}B`;

/** @param {Item[]} items @param {(item: Item) => number} [measure] */
export const totalOf = (items, measure = sizeOf) => items.reduce((sum, item) => sum + measure(item), 0);

/** @param {Item} item */
const sentOf = item => item.outcome ? sizeOf(item) : item.sent ?? 0;

/** @param {Item[]} items */
const progressOf = items => totalOf(items, item => sentOf(item) + (item.outcome ? bytesPerFile : 0))
  / (totalOf(items) + items.length * bytesPerFile);

/** Returns a text such as "3 of 5 files sent. The cluster already had 2." @param {Item[]} items */
const outcomeOf = items => {
  const sent = items.filter(item => item.outcome).length, had = items.filter(item => item.outcome === "replayed").length;
  const share = sent < items.length ? `${sent.toLocaleString("en")} of ` : "";
  const summary = `${share}${plural(items.length, "file")} sent.`;
  if (had === 0) return summary;
  return `${summary} The cluster already had ${had.toLocaleString("en")}: ${plural(sent - had, "new job")}.`;
};

/** What a finished run has changed about its batch's list. @param {Run} run */
const changesOf = ({ source, replaces, fields: { batch }, start: { client }, finish }) => {
  const { superseded = 0, leftInOtherRun = 0, lastRun } = finish;
  const loss = `${plural(superseded, "job is", "jobs are")} superseded, and no longer in the batch's list.`;
  return [
    superseded > 0 && el("p", {}, replaces ? `This replaces all that you had in the batch: ${loss} `
      : `This replaces what was sent as ${source} before: ${loss} If that was a different folder, send it to another batch. `,
    el("a", { href: hrefOf({ view: "superseded", batch, client }) }, "Show superseded jobs")),
    leftInOtherRun > 0 && el("p", {}, `The batch still lists ${plural(leftInOtherRun, "other job")} besides `
      + `${lastRun ? `the ${lastRun.sent.toLocaleString("en")}` : "those"} of this run. `
      + "To list only these files, send them again with “Replace all that I have”."),
  ].filter(note => note !== false);
};

/** What the user must know about a run that has ended. @param {Run} run */
const notesOf = ({ items }) => {
  const failed = items.filter(item => item.problem), unlisted = items.filter(item => item.warning);
  const shortened = items.filter(item => item.outcome).map(item => shorten(escapePath(item.path))).filter(isShortened);
  const continued = items.filter(item => item.continues).map(item => item.path);
  return [
    ...nameList(`${plural(failed.length, "file")} could not be sent`,
      [...new Set(failed.map(item => `${item.path}: ${item.problem}`))]),
    ...failed.length > 0 ? [el("p", {}, "Fix or remove what could not be sent, and then choose the files again.")] : [],
    ...nameList(`${plural(unlisted.length, "file is", "files are")} not in the batch's list`,
      unlisted.map(item => `${item.path}: ${item.warning}`)),
    ...nameList(plural(continued.length, "file continues its cancelled job", "files continue their cancelled jobs"), continued),
    ...nameList(`${plural(shortened.length, "name")} had more than 255 bytes, and only the end was kept`, shortened),
  ];
};

/** Keeps an owner's jobs in view. @param {string} batch @param {string} owner @param {string} client the part to show */
const follow = (batch, owner, client) => {
  otherNames.add(owner);
  if (route().batch === batch && route().client !== client) navigate({ client }, true);
};

/**
 * Starts a run.
 * @param {Item[]} items @param {Record<string, string>} fields @param {string} source @param {boolean} replaces
 * @param {(error: string) => void} [showError] repeatedly gets the error that the run's row shows, if any
 */
export const upload = async (items, fields, source, replaces, showError) => {
  const run = new Run(items, fields, source, replaces), key = newKey(), startedAt = Date.now(), before = progressOf(items);
  const bar = el("progress", { value: before, ariaLabel: `Sending ${source}` }), label = el("span", { className: "soft" });
  const error = el("p", { className: "bad" }), method = el("p", { className: "soft" }), warning = el("p");
  const stop = el("button", { type: "button", ariaLabel: `Stop sending ${source}`, onclick: () => run.stop() }, "Stop");
  const actions = el("span", { className: "row" }, stop);
  const row = el("li", {}, el("div", {}, el("b", {}, source), bar, label, actions), error, warning, method);

  // A new run replaces the reports of successful runs, and that of an earlier attempt.
  const identity = JSON.stringify([source, fields.batch]);
  for (const old of /** @type {NodeListOf<HTMLElement>} */ (byId("uploads").querySelectorAll("[data-ended]"))) {
    if (["", identity].includes(old.dataset.ended ?? "")) old.remove();
  }
  byId("uploads").append(row);

  const draw = () => {
    const progress = progressOf(items), elapsed = (Date.now() - startedAt) / 1000;
    bar.value = progress;
    setText(label, [
      items.length > 1 && `${items.filter(item => item.outcome).length.toLocaleString("en")} of ${plural(items.length, "file")}`,
      `${bytes(totalOf(items, sentOf))} of ${bytes(totalOf(items))}`,
      progress > before && !isStale() && timeLeft(key, elapsed * (1 - progress) / (progress - before)),
    ].filter(Boolean).join(" · "));
    setMessage(error, run.error);
    showError?.(run.error);
    setText(warning, (run.finish.warning ?? run.start.warning ?? "").replace(/^./, first => first.toUpperCase()));
    setText(method, uploadNotes[run.uploadReason]);
  };
  draw();
  const timer = setInterval(draw, drawIntervalMs);
  const isResumable = !items.some(item => item.key), earlier = findInterrupted(source, fields.batch);
  if (isResumable) rememberRun(source, fields.batch, { source, fields, replaces });
  running.add(run);
  await run.send(owner => follow(fields.batch, owner, owner));
  if (fields.batch && !run.isStopped && !replaces && !items.every(isInFolder)) {
    // Loose files belong to the address that sent them. If that has changed, only the whole batch has them all.
    const name = await request("GET", "caller").then(text => JSON.parse(text).name, () => "");
    if (name && name !== (run.start.client ?? caller.name)) follow(fields.batch, name, "");
  }
  running.delete(run);
  clearInterval(timer);
  draw();

  const isComplete = !run.isStopped && items.every(item => item.outcome), notes = notesOf(run), changes = changesOf(run);
  if (isResumable && run.isInvalid) rememberRun(source, fields.batch, earlier);
  if (isResumable && isComplete) rememberRun(source, fields.batch);
  const outcome = `${run.isStopped ? "Stopped: " : ""}${outcomeOf(items)}`;
  const dismiss = el("button", { type: "button", ariaLabel: `Dismiss: ${source}` }, "Dismiss");
  dismiss.onclick = () => {
    row.remove();
    const hasBegun = run.start.run || items.some(item => item.outcome);
    if (isResumable && !hasBegun) rememberRun(source, fields.batch, earlier);
  };
  const again = el("button", { type: "button", onclick: () => upload(items, fields, source, replaces) }, "Try again");
  bar.remove();
  setText(label, outcome);
  label.className = "";
  actions.replaceChildren(...run.isStopped && !run.isInvalid ? [again] : [], dismiss);
  row.append(...changes, ...notes);
  row.className = isComplete ? "" : "wait";
  row.dataset.ended = isComplete && notes.length === 0 ? "" : identity;
  const isPlain = notes.length + changes.length === 0 && !warning.textContent && !run.uploadReason;
  if (isComplete && isPlain && items.every(item => item.outcome === "created")) row.remove();
  announce(`${source}: ${outcome}`);
  dispatchEvent(new Event("changed"));
  return { isComplete, row };
};

unsavedWork.push(() => running.size > 0);
