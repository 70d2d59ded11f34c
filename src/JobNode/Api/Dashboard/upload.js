// The rows that show the progress and outcome of each run.
import { announce, byId, compact, el, nameList, newKey, plural, setText } from "./common.js";
import { timeLeft } from "./estimate.js";
import { escapePath, isShortened, shorten } from "./names.js";
import { Run, sizeOf } from "./run.js";

/** @typedef {import("./run.js").Item} Item */

const drawIntervalMs = 200;
const bytesPerFile = 100_000; // opening a file takes about as long as hashing this much
export const howToResume = "To finish, choose or drop the same files again: only the missing ones get jobs.";
const uploadNotes = {
  "": "",
  insecure: "Files are uploaded, because the browser can hash them only on a page from HTTPS or localhost.",
  large: "Files that do not fit in the browser's memory are uploaded. The jobnode command hashes any size locally.",
};

/** @type {Set<Run>} */
const running = new Set();

/** @param {string} batch */
export const isUploadingTo = batch => [...running].some(run => run.fields.batch === batch);

/** A run's settings stay in localStorage until it is complete: others would send every file again. @param {string} source */
const settingsKey = source => `jobnode-run ${source}`;

/** @param {string} source @returns {Record<string, string> | null} */
export const settingsOfInterrupted = source => JSON.parse(localStorage.getItem(settingsKey(source)) ?? "null");

/** @param {number} number */
export const bytes = number => number < 9999.5 ? plural(Math.round(number), "byte") : `${compact(number)}B`;

/** @param {Item[]} items @param {(item: Item) => number} [measure] */
export const totalOf = (items, measure = sizeOf) => items.reduce((sum, item) => sum + measure(item), 0);

/** @param {Item} item */
const sentOf = item => item.outcome ? sizeOf(item) : item.sent ?? 0;

/** @param {Item[]} items */
const progressOf = items => totalOf(items, item => sentOf(item) + (item.outcome ? bytesPerFile : 0))
  / (totalOf(items) + items.length * bytesPerFile);

/** Such as "3 of 5 files sent. The cluster already had 2." @param {Item[]} items */
const outcomeOf = items => {
  const sent = items.filter(item => item.outcome).length, had = items.filter(item => item.outcome === "replayed").length;
  return `${sent < items.length ? `${sent.toLocaleString("en")} of ` : ""}${plural(items.length, "file")} sent.`
    + (had === 0 ? "" : ` The cluster already had ${had.toLocaleString("en")}: ${plural(sent - had, "new job")}.`);
};

/** What the user must know about a run that has ended. @param {Run} run @param {boolean} isComplete */
const notesOf = ({ items, fields }, isComplete) => {
  const failed = items.filter(item => item.problem);
  const shortened = items.filter(item => item.outcome).map(item => shorten(escapePath(item.path))).filter(isShortened);
  const canResume = !isComplete && !fields.batch && items.every(item => !item.key);
  return [
    ...nameList(`${plural(failed.length, "file")} could not be sent`,
      [...new Set(failed.map(item => `${item.path}: ${item.problem}`))]),
    ...nameList(`${plural(shortened.length, "name")} had more than 255 bytes, and only the end was kept`, shortened),
    ...canResume ? [el("p", {}, howToResume)] : [], // a batch says so itself
  ];
};

/** Starts a run. @param {Item[]} items @param {Record<string, string>} fields @param {string} source */
export const upload = async (items, fields, source) => {
  const run = new Run(items, fields, source), key = newKey(), startedAt = Date.now(), before = progressOf(items);
  const bar = el("progress", { value: before, ariaLabel: `Sending ${source}` }), label = el("span", { className: "soft" });
  const error = el("p", { className: "bad" }), method = el("p", { className: "soft" });
  const stop = el("button", { type: "button", ariaLabel: `Stop sending ${source}`, onclick: () => run.stop() }, "Stop");
  const actions = el("span", { className: "row" }, stop);
  const row = el("li", {}, el("div", {}, el("b", {}, source), bar, label, actions), error, method);

  // A new run supersedes the reports of successful runs, and that of an earlier attempt.
  const identity = JSON.stringify([source, fields.batch]);
  for (const old of /** @type {NodeListOf<HTMLElement>} */ (byId("uploads").querySelectorAll("[data-ended]"))) {
    if (["", identity].includes(old.dataset.ended ?? "")) old.remove();
  }
  byId("uploads").append(row);

  const draw = () => {
    const progress = bar.value = progressOf(items), elapsed = (Date.now() - startedAt) / 1000;
    setText(label, [
      items.length > 1 && `${items.filter(item => item.outcome).length.toLocaleString("en")} of ${plural(items.length, "file")}`,
      `${bytes(totalOf(items, sentOf))} of ${bytes(totalOf(items))}`,
      progress > before && timeLeft(key, elapsed * (1 - progress) / (progress - before)),
    ].filter(Boolean).join(" · "));
    setText(error, run.error);
    setText(method, uploadNotes[run.uploadReason]);
  };
  draw();
  const timer = setInterval(draw, drawIntervalMs);
  if (items.every(item => !item.key)) localStorage.setItem(settingsKey(source), JSON.stringify(fields));
  running.add(run);
  await run.send();
  running.delete(run);
  clearInterval(timer);
  draw();

  const isComplete = !run.isStopped && items.every(item => item.outcome), notes = notesOf(run, isComplete);
  if (isComplete) localStorage.removeItem(settingsKey(source));
  const outcome = `${run.isStopped ? "Stopped: " : ""}${outcomeOf(items)}`;
  const dismiss = el("button", { type: "button", ariaLabel: `Dismiss: ${source}`, onclick: () => row.remove() }, "Dismiss");
  const again = el("button", { type: "button", onclick: () => upload(items, fields, source) }, "Try again");
  bar.remove();
  setText(label, outcome);
  label.className = "";
  actions.replaceChildren(...run.isStopped || items.some(item => item.body && !item.outcome) ? [again] : [], dismiss);
  row.append(...notes);
  row.className = isComplete ? "" : "wait";
  row.dataset.ended = isComplete && notes.length === 0 ? "" : identity;
  if (isComplete && notes.length === 0 && !run.uploadReason && items.every(item => item.outcome === "created")) row.remove();
  announce(`${source}: ${outcome}`);
  dispatchEvent(new Event("changed"));
};

addEventListener("beforeunload", event => { if (running.size > 0) event.preventDefault(); });
