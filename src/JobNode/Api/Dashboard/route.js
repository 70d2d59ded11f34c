// Routing. The view state lives in the URL fragment, so that links can be shared: #job/ID, or #completed?batch=night%2F1.

/**
 * @typedef {object} Route
 * @property {string} view "work", "job", or a list
 * @property {string} id of the job
 * @property {string} batch filters: empty for all
 * @property {string} client
 * @property {string} search
 * @property {string} sort a column, after "-" if descending; or "oldest"
 */

const filters = /** @type {const} */ (["batch", "client", "search", "sort"]);

/** The views that a URL without one, and #cluster, stand for. */
const defaults = { home: "cluster", cluster: "batches" };

export const homeView = () => defaults.home;

const viewInUrl = () => location.hash.slice(1).split(/[/?]/)[0] || defaults.home;

/** Whether the URL leaves the choice of the list to the page. */
export const isDefaultList = () => viewInUrl() === "cluster";

/** @returns {Route} */
export const route = () => {
  const [path = "", query] = location.hash.slice(1).split("?"), [, id = ""] = path.split("/");
  const given = new URLSearchParams(query), [batch, client, search, sort] = filters.map(name => given.get(name) ?? "");
  return { view: isDefaultList() ? defaults.cluster : viewInUrl(), id, batch, client, search, sort };
};

/** A list of a batch's jobs is that batch's page. @param {Route} at */
export const sectionOf = ({ view, batch }) => {
  if (view === "work" || view === "job") return view;
  const listsJobs = view !== "batches" && view !== "events";
  return batch && listsJobs ? "batch" : "cluster";
};

/** @param {Partial<Route>} to */
export const hrefOf = ({ view = "all", id, ...rest }) => {
  const query = String(new URLSearchParams(filters.flatMap(name => rest[name] ? [[name, rest[name] ?? ""]] : [])));
  return `#${view}${id ? `/${id}` : ""}${query && `?${query}`}`;
};

/** @type {(() => void)[]} */
const listeners = [];
const notifyListeners = () => { for (const listener of listeners) listener(); };

/** @param {() => void} listener called on every route change */
export const onRoute = listener => { listeners.push(listener); };

/**
 * @param {Partial<Route>} changes
 * @param {boolean} [replace] replace the current history entry instead of adding one
 */
export const navigate = (changes, replace = false) => {
  history[replace ? "replaceState" : "pushState"](null, "", hrefOf({ ...route(), ...changes }));
  notifyListeners();
};
addEventListener("hashchange", notifyListeners);

/** @param {keyof typeof defaults} name @param {string} view */
export const setDefaultView = (name, view) => {
  defaults[name] = view;
  notifyListeners();
};
