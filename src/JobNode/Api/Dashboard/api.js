// API requests to the node that served this page, and the caller's permissions.
import { byId, setText } from "./common.js";
import { queueRead } from "./reads.js";
import { readAnonymousName, readToken } from "./token.js";

/** @param {Record<string, string>} [extra] @returns {Record<string, string>} */
export const headers = extra => {
  const token = readToken();
  return token ? { Authorization: `Bearer ${token}`, ...extra } : extra ?? {};
};

/** A curl command that enqueues a file. The URL is relative to the page, so it also works behind a proxy. */
export const curlExample = () => `curl ${caller.needsCa ? "--cacert ca.pem " : ""}`
  + `${readToken() ? '-H "Authorization: Bearer $TOKEN" ' : ""}-T FILE "${new URL("enqueue?iterations=1000", document.baseURI)}"`;

/** Reads seconds or an HTTP date as milliseconds: 0 if it is neither, and at most a minute. @param {string} text */
const parseRetryAfter = text => {
  const ms = /^\d+(\.\d+)?$/.test(text) ? 1000 * Number(text) : Date.parse(text) - Date.now();
  return ms > 0 ? Math.min(ms, 60000) : 0;
};

export class ApiError extends Error {
  /** @param {number} status 0 if there was no response @param {string} [text] @param {string | null} [retryAfter] the header */
  constructor(status, text = "", retryAfter = null) {
    const advice = status === 413 ? " The request is too large for a proxy: raise its limit." : "";
    let detail = `The node returned HTTP ${status}.${advice}`, type = "";
    try { ({ detail = detail, type = "" } = JSON.parse(text)); } catch { /* not a problem document, e.g. a proxy's error page */ }
    super(status === 0 ? "The node is unreachable." : detail);
    this.status = status;
    this.type = type;
    this.retryAfterMs = parseRetryAfter(retryAfter ?? "");
    if (status === 401) dispatchEvent(new Event("unauthorized"));
  }

  // A retry may succeed, and is safe with the same Idempotency-Key.
  get isTransient() { return [0, 408, 429].includes(this.status) || (this.status >= 500 && this.status !== 501); }

  // Behind a load balancer, the next request may reach a newer node.
  get isFromOlderNode() { return this.type === "/problems/parameter-invalid" && this.message.startsWith("Unknown parameter"); }
}

/** Escapes an ID or a name for a URL's path, where it must not select another route. @param {string} text */
export const segmentOf = text => {
  if (text.trim() && text !== "." && text !== "..") return encodeURIComponent(text);
  throw new ApiError(400, JSON.stringify({ detail: `“${text}” cannot be an ID or a name in the path of a URL.` }));
};

/**
 * @param {string} method
 * @param {string} path
 * @param {Record<string, string>} [extra] headers
 * @param {number} [timeoutMs] generous by default, for slow connections
 * @returns {Promise<{ text: string, headers: Headers, token: string | null }>} with the token that the node has accepted
 */
export const exchange = async (method, path, extra, timeoutMs = 60000) => {
  const token = readToken();
  const response = await fetch(path, {
    method, cache: "no-store", headers: headers(extra), signal: AbortSignal.timeout(timeoutMs),
  }).catch(() => { throw new ApiError(0); });
  const text = await response.text().catch(() => { throw new ApiError(0); });

  // The user may have entered another token while the request was in flight.
  if (response.status === 401 && token !== readToken()) return exchange(method, path, extra, timeoutMs);
  if (!response.ok) throw new ApiError(response.status, text, response.headers.get("Retry-After"));
  return { text, headers: response.headers, token };
};

/** Only a leader answers these reads. Without one, the node holds each for ten seconds. */
const leaderPaths = /^(batches|clients|dashboard\/runs|jobs|results)\b/;

let isStopped = false;

/** While the status says that the cluster has stopped, those reads fail at once. @param {boolean} value */
export const setStopped = value => {
  if (value === isStopped) return;
  isStopped = value;
  dispatchEvent(new Event("changed"));
};

/** Returns only the body. @param {string} method @param {string} path @param {Record<string, string>} [extra] headers */
export const request = async (method, path, extra) => {
  const send = async () => (await exchange(method, path, extra)).text;
  if (method !== "GET" || !leaderPaths.test(path)) return send();
  if (isStopped) throw new ApiError(503, JSON.stringify({ detail: "Jobs cannot be read without a leader." }));
  return queueRead(path, send);
};

/**
 * The response of GET /caller. `name` is empty until known.
 * @type {{ name: string, may: string[], ownJobsOnly: boolean, mayChangeOthers: boolean, needsCa: boolean,
 *   token: string | null }}
 */
export const caller = { name: "", may: [], ownJobsOnly: false, mayChangeOthers: false, needsCa: false, token: "" };

/** The owners of this page's runs. A folder keeps its owner when the browser's address changes. @type {Set<string>} */
export const otherNames = new Set();

/** The clients whose work is the caller's. Signing in changes its name, but must not hide what it has sent before. */
export const ownNames = () =>
  [...new Set([caller.name, ...caller.ownJobsOnly ? [] : [readAnonymousName(), ...otherNames]])].filter(Boolean);

/** Why a job or batch may not be found. */
export const whyMissing = () => !caller.ownJobsOnly ? "Jobs expire some time after they are pulled."
  : `Your token shows only the jobs of ${caller.name}.${readAnonymousName() && " Sign out to see what you sent without it."}`;

/** Whether the caller has no token, although the cluster uses tokens. Without them, everybody may cancel. */
export const isAnonymous = () => caller.token === null && caller.name !== "" && !caller.may.includes("cancel");

export const mayEnqueue = () => caller.name === "" || caller.may.includes("enqueue");

export const mayChangeOthers = () => caller.name === "" ? !readToken() : caller.mayChangeOthers;

/**
 * The clients that a job or batch belongs to. In data from before 0.12, clients that cannot be told apart are named "a or b".
 * @param {{ owners?: string[] | null, client?: string | null }} work
 */
export const ownersOf = ({ owners, client }) => owners ?? client?.split(" or ") ?? [];

/** Whether the caller may pause or cancel this job, or some of this batch. @param {Parameters<typeof ownersOf>[0]} work */
export const mayChange = work => caller.name === "" ? caller.token !== ""
  : caller.may.includes("cancel") && (mayChangeOthers() || ownersOf(work).includes(caller.name));

/**
 * What was sent before signing in is another client's. A token that is not an operator's cannot pause that, but can cancel it.
 * @param {Parameters<typeof ownersOf>[0]} work
 */
export const mayOnlyCancel = work => !mayChange(work) && caller.may.includes("cancel")
  && ownersOf(work).length === 1 && ownNames().includes(ownersOf(work)[0]);

/** Fetches the caller's permissions once per token. The style sheet hides the controls that they do not allow. */
export const readCaller = async () => {
  if (caller.token === readToken()) return;
  const { text, token } = await exchange("GET", "caller");
  Object.assign(caller, JSON.parse(text), { token });
  document.body.dataset.may = caller.may.join(" ");
  document.body.classList.toggle("anonymous", isAnonymous());
  byId("open-work").hidden = false;
  setText(byId("caller"), token ? caller.name : "");
  dispatchEvent(new Event("changed"));
};
