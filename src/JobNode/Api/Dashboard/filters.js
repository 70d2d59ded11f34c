// The filters of a list: the client menu, the batches that a search finds, and the actions on all jobs that match.
import { ApiError, caller, mayChange, ownersOf, request } from "./api.js";
import { clientOf, resumeScopeOf } from "./batches.js";
import { buttonsOf, byId, el, plural, reconcile, setText } from "./common.js";
import { confirmBulk, warnOfOthers } from "./confirm.js";
import { hrefOf, navigate } from "./route.js";
import { isOpen } from "./rows.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {import("./batches.js").Batch} Batch
 * @typedef {import("./route.js").Route} Route
 */

const maxBatchLinks = 5, clientsMaxAgeMs = 10000;
const menu = byId("client", HTMLSelectElement);
const buttons = buttonsOf(byId("changes"), "[data-action]");

/** The clients with unfinished jobs or unpulled results. @type {string[]} */
let clients = [];
let clientsReadAt = 0;

export const readClients = async () => {
  if (Date.now() - clientsReadAt < clientsMaxAgeMs) return;
  try {
    /** @type {{ name: string | null }[]} */
    const rows = JSON.parse(await request("GET", "clients"));
    clients = rows.flatMap(row => ownersOf({ client: row.name }));
    clientsReadAt = Date.now();
  } catch (error) {
    if (!(error instanceof ApiError)) throw error; // the menu still offers the clients that the list shows
  }
};

/** @param {string} client */
const labelOf = client => {
  if (client === "") return "All clients";
  return client === caller.name ? `${client} (you)` : client;
};

/**
 * @param {Route} now
 * @param {(Job | Batch)[]} shown their clients may have only pulled results, which GET /clients omits
 * @param {Batch | undefined} batch on its page, the menu offers only its own clients
 */
export const showClients = (now, shown, batch) => {
  const owners = batch ? ownersOf(batch) : [...clients, ...shown.flatMap(ownersOf)];
  const names = new Set(["", batch ? "" : caller.name, ...[...owners, now.client].sort()]);
  const hasOneClient = caller.ownJobsOnly === true || (batch !== undefined && owners.length < 2);
  menu.hidden = now.view === "events" || hasOneClient;
  // The list may arrive before the caller's name, so an option's label can change.
  reconcile(menu, [...names], name => `${name}\n${labelOf(name)}`, name => el("option", { value: name }, labelOf(name)));
  if (menu.value !== now.client) menu.value = now.client;
};
menu.onchange = () => navigate({ client: menu.value });

/** Links to the batches whose names match the search. @param {Route} now @param {Batch[]} found */
export const showFoundBatches = ({ search, client }, found) => {
  byId("found-batches").hidden = found.length === 0;
  byId("found-count", HTMLAnchorElement).href = hrefOf({ view: "batches", search, client });
  setText(byId("found-count"), plural(found.length, "batch", "batches"));
  reconcile(byId("found-names"), found.slice(0, maxBatchLinks), batch => `${batch.name} ${client}`, ({ name }) =>
    el("a", { href: hrefOf({ batch: name, client }) }, name));
};

/**
 * Offers the bulk actions, but only on a filtered list, and only if they could change something. A whole batch has its own.
 * @param {Route} now
 * @param {Job[]} jobs the rows on display
 * @param {boolean} hasMore whether more jobs match
 * @param {Batch | undefined} batch
 */
export const showChanges = ({ view, batch: name, client, search }, jobs, hasMore, batch) => {
  const state = view === "paused" || view === "superseded" ? view : "pending";
  const isFiltered = (client && !name) || search || state !== "pending", open = jobs.filter(job => isOpen(job) && mayChange(job));
  byId("changes").hidden = !isFiltered || open.length === 0;
  const canPause = view !== "paused" && (hasMore || open.some(job => !job.paused));
  const canResume = hasMore || open.some(job => job.paused);
  const whose = client || (batch ? clientOf(batch) : "");
  for (const button of buttons) {
    const action = /** @type {import("./confirm.js").Action} */ (button.dataset.action);
    const filter = action === "resume" && (name || client) && state !== "superseded"
      ? { batch: name, search, ...resumeScopeOf(client, whose) }
      : { state, batch: name, client: whose, search };
    button.hidden = (action === "pause" && !canPause) || (action === "resume" && !canResume);
    button.onclick = () => confirmBulk(action, [filter], warnOfOthers([whose]));
  }
};
