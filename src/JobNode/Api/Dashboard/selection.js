// Row selection, and the bar of actions on the selected jobs or batches. Only rows that are on display stay selected.
import { mayChange, mayOnlyCancel, ownersOf } from "./api.js";
import { applies, changeBatches, isChangeable, keyOf } from "./batches.js";
import { buttonsOf, byId, el, plural, setText, toast } from "./common.js";
import { changeJobs, warnOfOthers } from "./confirm.js";
import { openResults } from "./results.js";
import { onRoute } from "./route.js";
import { cell, isOpen } from "./rows.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./batches.js").Batch} Batch
 * @typedef {import("./confirm.js").Action} Action
 */

const maxSelected = 100; // the limit of id=
const bar = byId("selection");
const buttons = buttonsOf(bar, "[data-action]");
const headerBoxes = /** @type {HTMLInputElement[]} */ ([...document.querySelectorAll("#lists thead input")]);

/** Keys of the selected rows. @type {Set<string>} */
let selected = new Set();
let anchor = ""; // the row clicked last, where a shift-click's range starts
/** @type {Job[]} */
let jobs = [];
/** @type {Batch[]} */
let batches = [];

/** The keys of the selectable rows, in order. Any job can be downloaded, but a batch is selected only to change it. */
const keys = () => [...jobs.map(job => job.id), ...batches.filter(isChangeable).map(keyOf)];

/** @param {string[]} wanted @param {boolean} isSelected */
const select = (wanted, isSelected) => {
  const all = isSelected ? [...selected.union(new Set(wanted))] : [...selected.difference(new Set(wanted))];
  selected = new Set(all.slice(0, maxSelected));
  toast(all.length > maxSelected ? `At most ${maxSelected} rows can be selected. To act on more, filter the list.` : "");
  draw();
};

/** Adds a checkbox to a row. @param {HTMLElement} row @param {string} key @param {string} name */
export const selectable = (row, key, name) => {
  const box = el("input", { type: "checkbox", value: key, ariaLabel: `Select: ${name}` });
  box.onclick = event => {
    const all = keys(), to = all.indexOf(key), from = event.shiftKey && all.includes(anchor) ? all.indexOf(anchor) : to;
    anchor = key;
    select(all.slice(Math.min(from, to), Math.max(from, to) + 1), box.checked);
  };
  row.prepend(cell("select", box));
  return row;
};

/** @param {Job[]} shownJobs @param {Batch[]} shownBatches */
export const showSelection = (shownJobs, shownBatches) => {
  jobs = shownJobs;
  batches = shownBatches;
  draw();
};

const draw = () => {
  const available = new Set(keys());
  selected = selected.intersection(available);
  for (const box of /** @type {NodeListOf<HTMLInputElement>} */ (document.querySelectorAll("#lists tbody input"))) {
    box.checked = selected.has(box.value);
    box.hidden = !available.has(box.value);
  }
  for (const box of headerBoxes) {
    box.hidden = available.size === 0;
    box.checked = selected.size > 0 && selected.size === Math.min(available.size, maxSelected);
    box.indeterminate = selected.size > 0 && !box.checked;
  }

  bar.hidden = selected.size === 0;
  const chosenJobs = jobs.filter(job => selected.has(job.id)), chosenBatches = batches.filter(each => selected.has(keyOf(each)));
  setText(byId("selection-count"),
    `${chosenBatches.length > 0 ? plural(selected.size, "batch", "batches") : plural(selected.size, "job")} selected`);
  for (const button of buttons) {
    const action = /** @type {Action} */ (button.dataset.action);
    const open = chosenJobs.filter(job => isOpen(job) && applies(action, { pending: 1, paused: Number(job.paused) }));
    const allowed = open.filter(job => mayChange(job) || (action === "cancel" && mayOnlyCancel(job)));
    const openBatches = chosenBatches.filter(batch => applies(action, batch));
    const remark = allowed.length < open.length ? "Other clients' jobs are left unchanged."
      : warnOfOthers(open.flatMap(ownersOf));
    button.hidden = allowed.length + openBatches.length === 0;
    button.onclick = () => {
      if (openBatches.length > 0) changeBatches(action, openBatches);
      else changeJobs(action, allowed, remark);
    };
  }
  byId("download-selection").hidden = chosenJobs.length === 0;
};

const clear = () => {
  // The bar is about to disappear, so the focus returns to the rows.
  const first = /** @type {HTMLElement | null} */ (document.querySelector("#lists tbody input:checked"));
  if (bar.contains(document.activeElement)) first?.focus({ preventScroll: true });
  selected.clear();
  draw();
};
for (const box of headerBoxes) box.onclick = () => select(keys(), box.checked);
byId("download-selection").onclick = () => openResults({ view: "all", ids: [...selected] });
byId("clear-selection").onclick = clear;
byId("lists").addEventListener("keydown", event => {
  if (event.key !== "Enter" || !(event.target instanceof HTMLInputElement && event.target.type === "checkbox")) return;
  event.preventDefault(); // or the same key would press the button
  buttonsOf(bar, "button").find(button => button.checkVisibility())?.focus();
});
addEventListener("confirmed", clear);
onRoute(clear);
