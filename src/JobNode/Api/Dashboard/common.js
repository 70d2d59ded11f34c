// Shared DOM helpers and formatters.
import { isolate, isolatePlain, withoutControls } from "./bidi.js";

/**
 * A job, as returned by GET /jobs.
 * @typedef {object} Job
 * @property {string} id
 * @property {"pending" | "running" | "completed" | "pulled" | "cancelled"} state
 * @property {number | string} iterations see `parseJobs`
 * @property {number | string} iterationsDone
 * @property {string} hash
 * @property {number} progress 0 to 1
 * @property {number | null} etaSeconds estimated time to completion
 * @property {number | null} startsInSeconds
 * @property {boolean} paused
 * @property {number} priority
 * @property {string} enqueuedAt
 * @property {string | null} completedAt
 * @property {string | null} result
 * @property {string | null} name
 * @property {string | null} batch
 * @property {string | null} client
 * @property {string | null} node
 * @property {string} [nodeName] present if the API address of the node does not identify it
 * @property {boolean} [superseded]
 * @property {boolean} [proof]
 * @property {boolean} [rechecked]
 * @property {number | string} [earlierIterations] of the saved proof that it continues
 * @property {number} [provenSeconds]
 * @property {string} [expiresAt] only for a job that is read alone
 */

/** Each says whether a reload would lose something. @type {(() => unknown)[]} */
export const unsavedWork = [];
export const hasUnsavedWork = () => unsavedWork.some(exists => exists());
addEventListener("beforeunload", event => { if (hasUnsavedWork()) event.preventDefault(); });

/** Parses JSON that has jobs. Large counts become strings, because numbers above 2^53 are rounded. @param {string} text */
export const parseJobs = text => JSON.parse(text.replace(/("(?:earlierI|i)terations(?:Done)?":)(\d{16,})/g, '$1"$2"'));

/** The inverse of `parseJobs`. @param {Job} job */
export const stringifyJob = job => JSON.stringify(job).replace(/("(?:earlierI|i)terations(?:Done)?":)"(\d+)"/g, "$1$2");

/** Never abbreviated: 1,000,001 iterations give a different result than 1 M. @param {number | string} count */
export const exactly = count => BigInt(count).toLocaleString("en");

/** @param {number | string} count */
export const iterationsOf = count => plural(Number(count), "iteration", "iterations", () => exactly(count));

/**
 * Returns the element with this ID. Throws if it is missing or of another type.
 * @template {Element} [T=HTMLElement]
 * @param {string} id
 * @param {new () => T} [type]
 * @returns {T}
 */
export const byId = (id, type = /** @type {any} */ (HTMLElement)) => {
  const element = document.getElementById(id);
  if (!(element instanceof type)) throw new Error(`The page has no ${type.name} "${id}".`);
  return element;
};

/**
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Record<string, unknown>} [properties]
 * @param {...(Node | string)} children
 */
export const el = (tag, properties = {}, ...children) => {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(properties)) {
    if (name === "title") element.title = isolatePlain(String(value));
    else if (name in element) Object.assign(element, { [name]: value });
    else element.setAttribute(name, String(value));
  }
  element.append(...children.map(child => typeof child === "string" ? isolate(child) : child));
  return element;
};

/**
 * Skips the write if the text is unchanged, so that the user's selection survives a refresh.
 * @param {Element} element
 * @param {string | number} text
 */
export const setText = (element, text) => {
  if (element.textContent !== withoutControls(String(text))) element.replaceChildren(isolate(String(text)));
};

/** A release names the pages of its manual by their URLs. Any other URL in a message may be a name that a client has chosen. */
const manualUrl = document.documentElement.dataset.manual ?? "";
const manualPage = new RegExp(`(${manualUrl.replace(/\W/g, "\\$&")}/docs/[\\w-]+\\.md(?:#[\\w-]+)?)`);

/** A node's message with its links to the manual. It is one element, so a grid keeps it together. @param {string} message */
export const withLinks = message => el("span", {}, ...(manualUrl ? message.split(manualPage) : [message])
  .map((part, index) => index % 2 === 0 ? part : el("a", { href: part, target: "_blank", rel: "noreferrer" }, part)));

/** The end of an ID, as the CLI shows and accepts it. Its start is a time, which many jobs share. @param {string} id */
export const shortId = id => id.slice(-12);

/** @param {{ id: string, name?: string | null }} job */
export const nameOrId = job => job.name ?? shortId(job.id);

/** Like `setText`, for a node's message. None leaves it `:empty`. @param {Element} element @param {string} message */
export const setMessage = (element, message) => {
  if (element.textContent !== withoutControls(message)) element.replaceChildren(message && withLinks(message));
};

/** @type {WeakMap<Element, (item: any) => void>} */
const updates = new WeakMap();

/**
 * Registers the callback that `reconcile` invokes with the element's item on every refresh.
 * @template {Element} [T=HTMLElement]
 * @param {T} element
 * @param {(item: any) => void} update
 */
export const bind = (element, update) => {
  updates.set(element, update);
  return element;
};

/**
 * Keyed list rendering: one child per item, in order. A child keeps the focus, even if it moves.
 * @template T
 * @param {Element} parent
 * @param {T[]} items
 * @param {(item: T) => string} keyOf
 * @param {(item: T) => HTMLElement} create
 */
export const reconcile = (parent, items, keyOf, create) => {
  const children = /** @type {HTMLElement[]} */ ([...parent.children]), wanted = new Set(items.map(keyOf));
  for (const child of children) if (!wanted.has(child.dataset.key ?? "")) child.remove();
  const known = new Map(children.map(child => [child.dataset.key, child]));
  const focused = document.activeElement;
  let next = parent.firstElementChild;
  for (const item of items) {
    const key = keyOf(item), child = known.get(key) ?? create(item);
    child.dataset.key = key;
    if (child === next) next = next.nextElementSibling;
    else parent.insertBefore(child, next);
    updates.get(child)?.(item);
  }
  if (focused instanceof HTMLElement && focused !== document.activeElement) focused.focus({ preventScroll: true });
};

/**
 * Fills a description list, and leaves out the facts that have no value.
 * @param {HTMLElement} list
 * @param {{ label: string, text: string | null | false, href?: string, isCode?: boolean }[]} facts
 */
export const showFacts = (list, facts) =>
  reconcile(list, facts.filter(fact => fact.text), fact => fact.label, ({ label, href, isCode }) => {
    const plainTag = isCode ? "code" : "span";
    const value = el(href ? "a" : plainTag);
    return bind(el("div", {}, el("dt", {}, label), el("dd", {}, value)), fact => {
      setText(value, fact.text);
      if (value instanceof HTMLAnchorElement) value.href = fact.href;
    });
  });

/** @param {ParentNode} parent @param {string} selector */
export const buttonsOf = (parent, selector) => /** @type {HTMLButtonElement[]} */ ([...parent.querySelectorAll(selector)]);

for (const button of buttonsOf(document, "dialog [value=close]")) button.onclick = () => button.closest("dialog")?.close();

/** Names the browser's tab. @param {...string} parts */
export const setTitle = (...parts) => { document.title = [...parts.map(isolatePlain), "jobnode"].join(" · "); };

/** SI prefixes as in `jobnode status`, except that values below 10,000 are written in full. @param {number} number */
export const compact = number => {
  if (number < 9999.5) return Math.round(number).toLocaleString("en");
  let value = number, unit = 0;
  for (; value >= 999.95 && unit < 6; unit++) value /= 1000;
  return `${Number(value.toFixed(1))} ${" kMGTPE"[unit]}`;
};

/** @param {number} number @param {string} one @param {string} [many] @param {(number: number) => string} [format] */
export const plural = (number, one, many = `${one}s`, format = each => each.toLocaleString("en")) =>
  `${format(number)} ${number === 1 ? one : many}`;

/** Returns "A and B", or "A, B and C". @param {string[]} names */
export const listOf = names => new Intl.ListFormat("en-GB").format(names);

/** @param {number} seconds */
export const duration = seconds => {
  if (seconds < 90) return `${Math.ceil(seconds)} s`;
  if (seconds < 5400) return `${Math.round(seconds / 60)} min`;
  if (seconds < 172800) return `${(seconds / 3600).toFixed(1)} h`;
  if (seconds < 1e8) return `${Math.round(seconds / 86400)} days`;
  return `${compact(seconds / 31557600)} years`;
};

/** Rounds down like HumanFormat.DurationFloor, for a time that somebody relies on. @param {number} seconds */
export const durationFloor = seconds => {
  if (seconds < 1) return "less than a second";
  if (seconds < 120) return `${Math.floor(seconds)} s`;
  if (seconds < 5400) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 172800) return `${(Math.floor(seconds / 360) / 10).toFixed(1)} h`;
  return `${Math.floor(seconds / 86400)} days`;
};

/** Formats the time of day, with the date unless it is today. @param {string | number} time */
export const formatTime = (time, withSeconds = true) => {
  const date = new Date(time), isToday = date.toDateString() === new Date().toDateString();
  const clock = date.toLocaleTimeString("en-GB", { timeStyle: withSeconds ? "medium" : "short" });
  if (isToday) return clock;
  return `${date.getDate()} ${date.toLocaleString("en", { month: "short" })}, ${clock}`;
};

const maxNamesOpen = 5, maxNames = 1000;

/**
 * A sentence with the names that it is about, folded if they are many. Empty if there are none.
 * @param {string} sentence
 * @param {string[]} names
 */
export const nameList = (sentence, names) => {
  if (names.length === 0) return [];
  const lines = names.slice(0, maxNames);
  if (names.length > maxNames) lines.push(`and ${(names.length - maxNames).toLocaleString("en")} more`);
  const list = el("pre", { tabIndex: 0 }, lines.join("\n"));
  return [el("details", { className: "names", open: names.length <= maxNamesOpen }, el("summary", {}, sentence), list)];
};

/** Announces a message to screen readers. @param {string} message */
export const announce = message => { byId("announcer").textContent = message; };

let toastTimer = 0;

/** Shows the outcome of an action for a while; an empty message hides it. @param {string} message */
export const toast = message => {
  clearTimeout(toastTimer);
  setMessage(byId("toast"), message);
  if (message) toastTimer = setTimeout(() => toast(""), 10000);
};

/** @param {string} text @param {HTMLButtonElement} button */
export const copy = async (text, button) => {
  // The Clipboard API requires a secure context (HTTPS or localhost). Elsewhere, fall back to execCommand.
  if (navigator.clipboard) {
    await navigator.clipboard.writeText(text);
  } else {
    const field = el("textarea", { value: text });
    button.after(field);
    field.select();
    document.execCommand("copy");
    field.remove();
    button.focus();
  }
  const message = button.textContent ?? "";
  if (message === "Copied") return;
  setText(button, "Copied");
  announce("Copied");
  setTimeout(() => setText(button, message), 2000);
};

/** @param {string} name @param {BlobPart[]} parts @param {string} type */
export const save = (name, parts, type) => {
  const href = URL.createObjectURL(new Blob(parts, { type }));
  el("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 10000);
};

/** @param {number} ms */
export const delay = ms => new Promise(resolve => setTimeout(resolve, ms));

// 128 random bits. crypto.randomUUID is unavailable outside secure contexts.
export const newKey = () => Array.from(crypto.getRandomValues(new Uint8Array(16)), byte => byte.toString(16)).join("-");
