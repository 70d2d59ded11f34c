// The form for new jobs, which also handles files and folders dropped on the page.
import { announce, byId, newKey, plural, setText, toast } from "./common.js";
import { defaultHash, hashOf } from "./functions.js";
import { caller, readToken } from "./api.js";
import { sortByBytes, sourceOf } from "./names.js";
import { navigate } from "./route.js";
import { bytes, totalOf, upload } from "./upload.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./run.js").Item} Item
 */

/** localStorage key, set once this browser has sent a job. The page then opens on "My work". */
const hasSentKey = "jobnode-sends";

// An admin token opens the cluster view. Without tokens everyone is an admin, so go by whether this browser has sent jobs.
export const isSender = () => caller.name !== ""
  && (!caller.may.includes("admin") || (!readToken() && localStorage.getItem(hasSentKey) !== null));

const dialog = byId("send-dialog", HTMLDialogElement), form = byId("send", HTMLFormElement);
const fileInput = byId("files", HTMLInputElement), textInput = byId("text", HTMLTextAreaElement);
const batch = byId("batch", HTMLInputElement), hash = byId("hash", HTMLSelectElement);
const iterations = byId("iterations", HTMLInputElement), priority = byId("priority", HTMLInputElement);

/** Dropped files, held until the form is submitted. @type {Item[]} */
let dropped = [];
let folder = ""; // the dropped folder's name is the default batch name
let listed = 0; // files of the latest drop that were found so far
let isAgain = false; // the files get new jobs, even if the cluster has theirs

const open = (message = "") => {
  setText(byId("send-error"), "");
  setText(byId("send-message"), message);
  byId("send-choice").hidden = dropped.length > 0;
  if (!dialog.open) dialog.showModal();
  if (dropped.length > 0) iterations.select();
};
byId("open-send").onclick = () => open();
dialog.onclose = () => {
  dropped = [];
  isAgain = false;
  if (batch.value === folder) batch.value = "";
};

/** @param {Job} job */
export const sendAgain = job => {
  iterations.value = String(job.iterations);
  hash.value = hashOf(job);
  priority.value = String(job.priority);
  batch.value = job.batch ?? "";
  isAgain = true;
  open(`The cluster does not keep files: choose ${job.name ?? "it"} again.`);
};

form.onsubmit = event => {
  event.preventDefault();
  const text = dropped.length > 0 ? "" : textInput.value;
  /** @type {Item[]} */
  const files = dropped.length > 0 ? dropped : Array.from(fileInput.files ?? [], body => ({ path: body.name, body }));
  const items = sortByBytes(files, file => file.path);
  if (isAgain) for (const item of items) item.key = newKey();
  if (text !== "") {
    const name = text.replace(/\s+/g, " ").replace(/^(.{24}).+/su, "$1…");
    items.push({ path: `“${name}”`, body: new Blob([text]), key: newKey() });
  }
  if (items.length === 0) {
    setText(byId("send-error"), "Choose a file, or enter some text.");
    return;
  }
  upload(items, {
    iterations: iterations.value.trim(), priority: priority.value, batch: batch.value.trim(),
    ...byId("proof", HTMLInputElement).checked && { proof: "true" },
    ...hash.value !== defaultHash && { hash: hash.value }, // nodes before 0.13 reject the parameter
  }, sourceOf(files.length > 0 ? files.map(file => file.path.split("/")[0]) : [items[0].path]));
  localStorage.setItem(hasSentKey, "1");
  fileInput.value = textInput.value = "";
  dialog.close();
  navigate({ view: caller.name ? "work" : "active", id: "", batch: "", client: "", search: "", sort: "" });
};
for (const button of /** @type {NodeListOf<HTMLButtonElement>} */ (document.querySelectorAll("dialog [value=close]"))) {
  button.onclick = () => button.closest("dialog")?.close();
}

/**
 * Lists files recursively. What cannot be listed is kept without a body, so that the run names it and stays incomplete.
 * @param {FileSystemEntry} entry
 * @returns {Promise<Item[]>}
 */
const readEntry = async entry => {
  const path = entry.fullPath.slice(1), found = [];
  // Chromium gives an entry an empty name if its real one is not UTF-8. Such a directory would list its parent, without end.
  if (entry.name === "") return [{ path, body: null }];
  try {
    if (entry.isFile) {
      if (++listed % 500 === 0) toast(`Listing: ${plural(listed, "file")} so far …`);
      const file = /** @type {FileSystemFileEntry} */ (entry);
      return [{ path, body: await new Promise((resolve, reject) => file.file(resolve, reject)) }];
    }
    const reader = /** @type {FileSystemDirectoryEntry} */ (entry).createReader();
    while (true) { // readEntries returns at most 100 entries at a time
      /** @type {FileSystemEntry[]} */
      const entries = await new Promise((resolve, reject) => reader.readEntries(resolve, reject));
      if (entries.length === 0) return found.flat();
      found.push(...await Promise.all(entries.map(readEntry)));
    }
  } catch (error) {
    if (!(error instanceof DOMException)) throw error;
    return [...found.flat(), { path, body: null }];
  }
};

/** @param {DragEvent} event */
const accepts = event => {
  if (!event.dataTransfer?.types.includes("Files")) return false;
  event.preventDefault(); // the browser would otherwise navigate to the file
  return !document.body.matches("[data-may]:not([data-may~=enqueue])");
};

addEventListener("dragover", event => { if (accepts(event)) document.body.classList.add("dropping"); });
addEventListener("dragleave", event => { if (!event.relatedTarget) document.body.classList.remove("dropping"); });
addEventListener("drop", async event => {
  document.body.classList.remove("dropping");
  if (!accepts(event)) return;
  const entries = [...event.dataTransfer?.items ?? []].map(item => item.webkitGetAsEntry() ?? item.getAsFile());
  listed = 0;
  const found = await Promise.all(entries.map(entry =>
    entry instanceof File ? [{ path: entry.name, body: entry }] : entry ? readEntry(entry) : []));
  toast("");
  dropped = [...dropped, ...found.flat()];
  const first = entries.find(entry => entry && "isDirectory" in entry && entry.isDirectory);
  if (first) batch.value = folder = first.name;
  const message = `${plural(dropped.length, "file")}, ${bytes(totalOf(dropped))}`;
  open(message);
  announce(message);
});
