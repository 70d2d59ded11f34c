// Checking options, and converting them for a request.

/** @import { Hash, OwnerFilter, Selection } from "./public.mjs" */

/** A number above 2^53 is printed with its last digits rounded, which is another count. @param {number | string} number */
const exact = number => Number.isInteger(number) && !Number.isSafeInteger(number) ? `${BigInt(number)}` : number;

/**
 * @param {number | string} iterations @param {{ batch?: string | null, priority?: number, proof?: boolean, hash?: Hash }} options
 */
export const settingsOf = (iterations, { batch, priority = 0, proof, hash }) =>
  ({ iterations: exact(iterations), batch: batch ?? "", priority, hash: hash ?? "sha512", ...proof && { proof } });

export const JOB_SETTINGS = ["batch", "priority", "proof", "hash"];
export const OWNER_FILTERS = ["client", "allClients"];
export const JOB_FILTERS = [...OWNER_FILTERS, "batch", "search", "state"];
export const SELECTION = [...JOB_FILTERS, "ids", "dryRun", "dryRunId"];

/** @typedef {{ isOwn?: boolean, client?: string }} Scope Whose jobs some reads are about; undecided without `isOwn`. */

/** @param {OwnerFilter} owner @returns {Scope} */
export const scopeOf = ({ client, allClients }) => client || allClients ? { isOwn: false } : {};

/** @param {string} name @param {unknown} value @returns {string} */
export function required(name, value) {
  if (!`${value ?? ""}`.trim()) throw new TypeError(`${name} is empty. An empty value never means all jobs.`);
  return `${value}`;
}

/**
 * Escapes an ID or a name for a URL's path, where it must not select another route.
 * @param {string} name @param {unknown} value
 */
export function segmentOf(name, value) {
  const text = required(name, value);
  if (text === "." || text === "..") throw new TypeError(`${name} cannot be "${text}", which the path of a URL cannot hold.`);
  return encodeURIComponent(text);
}

// The range of leases that a node accepts, in seconds.
export const MIN_LEASE = 1;
export const MAX_LEASE = 12 * 3600;

/** The range of each time option, in seconds. A wait may be negative, since that is what is left of a deadline once it passes. */
const TIME_RANGES = new Map([
  ["timeout", [-Infinity, Infinity]],
  ["wait", [-Infinity, Infinity]],
  ["retryTimeout", [0, Infinity]],
  ["retryDelay", [0, MAX_LEASE]],
  ["lease", [0, MAX_LEASE]],
]);

/** Throws unless a time is a number in its range, or the text of one, as from a variable. @param {object} options */
function checkTimes(options) {
  for (const [name, [min, max]] of TIME_RANGES) {
    const value = Reflect.get(options, name);
    if (value == null) continue;
    const seconds = typeof value === "string" && value.trim() ? Number(value) : value;
    if (typeof seconds === "number" && seconds >= min && seconds <= max) continue;
    const range = min > -Infinity ? ` from ${min} to ${max}` : "";
    throw new RangeError(`${name} must be a number of seconds${range}, such as 30.`);
  }
}

/**
 * Returns the options, or throws if one is unknown, or is an invalid time.
 * @template T @param {string} method @param {T} options @param {string[]} known @returns {T}
 */
export function checked(method, options, known) {
  const names = known.join(", ");
  if (typeof options !== "object" || !options || Array.isArray(options)) {
    throw new TypeError(`${method} takes its options as { ${names} }.`);
  }
  const unknown = Object.keys(options).find(name => !known.includes(name));
  if (unknown) throw new TypeError(`${method} has no option "${unknown}". Its options are: ${names}.`);
  checkTimes(options);
  return options;
}

/**
 * Validates options, and returns the query parameters for their filters, except allClients. A filter that is present must have
 * a value: `{ client: process.env.UNSET }` must not select everybody.
 * @param {string} method @param {Selection} options @param {string[]} known
 * @returns {Record<string, string>}
 */
export function queryOf(method, options, known) {
  checked(method, options, known);
  const filters = /** @type {const} */ (["client", "batch", "search", "state", "dryRunId"]).filter(name => name in options);
  const query = Object.fromEntries(filters.map(name => [name, required(name, options[name])]));
  if ("ids" in options) {
    const ids = typeof options.ids === "string" ? [options.ids] : Array.from(options.ids ?? []);
    query.id = required("ids", [...new Set(ids.map(id => required("An ID", id)))].join());
  }
  return options.dryRun ? { ...query, dryRun: "true" } : query;
}

/**
 * The query parameters that say which results a pull takes.
 * @param {{ batch?: string, client?: string }} options @returns {{ batch: string, client?: string }}
 */
export function sourceOf(options) {
  const { batch = "", client } = options;
  return Object.hasOwn(options, "client") ? { batch, client: required("client", client) } : { batch };
}

/** @param {number} seconds */
export const time = seconds => `${Math.round(1000 * seconds)}ms`;

/** @param {Record<string, unknown>} parameters */
export const toQuery = parameters => new URLSearchParams(Object.entries(parameters).map(([name, value]) => [name, `${value}`]));
