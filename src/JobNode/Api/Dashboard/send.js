// The form for new jobs, which also handles files and folders dropped on the page.
import { announce, byId, defaultHash, hashOf, plural, setText } from "./common.js";
import { caller, readToken } from "./api.js";
import { navigate } from "./route.js";
import { bytes, sizeOf, upload } from "./upload.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./upload.js").JobData} JobData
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

/** Dropped files, held until the form is submitted. @type {JobData[]} */
let dropped = [];
let folder = ""; // the dropped folder's name is the default batch name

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
  if (batch.value === folder) batch.value = "";
};

/** @param {Job} job */
export const sendAgain = job => {
  iterations.value = String(job.iterations);
  hash.value = hashOf(job);
  priority.value = String(job.priority);
  batch.value = job.batch ?? "";
  open(`The cluster does not keep files: choose ${job.name ?? "it"} again.`);
};

form.onsubmit = event => {
  event.preventDefault();
  const text = textInput.value, jobs = [...dropped];
  if (dropped.length === 0) {
    for (const file of fileInput.files ?? []) jobs.push({ name: file.name, body: file });
    if (text !== "") jobs.push({ name: `“${text.length > 24 ? `${text.slice(0, 24)}…` : text}”`, body: text });
  }
  if (jobs.length === 0) {
    setText(byId("send-error"), "Choose a file, or enter some text.");
    return;
  }
  const fields = new URLSearchParams({
    iterations: iterations.value.trim(), priority: priority.value, batch: batch.value.trim(),
  });
  if (byId("proof", HTMLInputElement).checked) fields.set("proof", "true");
  if (hash.value !== defaultHash) fields.set("hash", hash.value); // nodes before 0.13 reject the parameter
  upload(jobs, fields);
  localStorage.setItem(hasSentKey, "1");
  fileInput.value = textInput.value = "";
  dialog.close();
  navigate({ view: caller.name ? "work" : "active", id: "", batch: "", client: "", search: "", sort: "" });
};
for (const button of /** @type {NodeListOf<HTMLButtonElement>} */ (document.querySelectorAll("dialog [value=close]"))) {
  button.onclick = () => button.closest("dialog")?.close();
}

/** Lists files recursively, named by relative path. @param {FileSystemEntry} entry @returns {Promise<JobData[]>} */
const readEntry = async entry => {
  if (entry.isFile) {
    /** @type {File} */
    const body = await new Promise((resolve, reject) => /** @type {FileSystemFileEntry} */ (entry).file(resolve, reject));
    return [{ name: entry.fullPath.slice(1), body }];
  }
  const reader = /** @type {FileSystemDirectoryEntry} */ (entry).createReader(), found = [];
  while (true) { // readEntries returns at most 100 entries at a time
    /** @type {FileSystemEntry[]} */
    const entries = await new Promise((resolve, reject) => reader.readEntries(resolve, reject));
    if (entries.length === 0) return found;
    for (const each of entries) found.push(...await readEntry(each));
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
  try {
    const found = [];
    for (const entry of entries) {
      if (entry instanceof File) found.push({ name: entry.name, body: entry });
      else if (entry) found.push(...await readEntry(entry));
    }
    dropped.push(...found);
  } catch (error) {
    if (!(error instanceof DOMException)) throw error;
    open(`Cannot read the dropped files: ${error.message}`);
    return;
  }
  const first = entries.find(entry => entry && "isDirectory" in entry && entry.isDirectory);
  if (first) batch.value = folder = first.name;
  const message = `${plural(dropped.length, "file")}, ${bytes(dropped.reduce((sum, job) => sum + sizeOf(job), 0))}`;
  open(message);
  announce(message);
});
