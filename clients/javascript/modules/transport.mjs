// One HTTP request, with its token and its redirects.

import { binary, findToken, isNode, load, readCa, utf8, variable } from "./environment.mjs";
import { sendWithFetch, sendWithHttp } from "./exchanges.mjs";
import { isUnknownToNode, toRefused } from "./failures.mjs";
import { messageOf, warn } from "./messages.mjs";
import { Refused } from "./public.mjs";
import { createAgent, poolFor } from "./sockets.mjs";
/** @import { Answer, Head, Outgoing } from "./exchanges.mjs" */
/** @import { Login } from "./logins.mjs" */

const MAX_REDIRECTS = 20;

/**
 * @param {string | undefined} key @param {{ type?: string, ownJobs?: boolean, prefer?: string }} settings
 * @returns {Record<string, string>}
 */
export function toHeaders(key, { type, ownJobs, prefer }) {
  /** @type {Record<string, string>} */
  const headers = { accept: "application/json" };
  if (ownJobs || prefer) headers.prefer = [ownJobs && "own-jobs", prefer].filter(Boolean).join(", ");
  if (type) headers["content-type"] = type;
  if (!key) return headers;
  const trimmed = `${key}`.replace(/^[ \t\r\n]+|[ \t\r\n]+$/g, "");
  if (/[\0\r\n]/.test(trimmed)) throw new TypeError("A key must not contain a line break or a NUL.");
  // Headers are sent as Latin-1, but nodes decode them as UTF-8.
  headers["idempotency-key"] = /[^ -~]/.test(trimmed) ? binary(utf8(trimmed)) : trimmed;
  return headers;
}

/** @param {number} status @param {string} location @param {string} reason */
const redirectError = (status, location, reason) => new Refused(status, "redirected",
  `The request was redirected to ${location} (HTTP ${status}), but ${reason}. Give the client the node's final address.`);

/**
 * Returns the URL to which a redirect leads, or throws Refused if it must not be followed.
 * @param {string} method @param {string} url @param {Head} response @param {number} redirects
 */
function follow(method, url, { status, headers }, redirects) {
  const location = headers.get("Location") ?? "";
  let target;
  try {
    target = new URL(location, url);
  } catch {
    throw redirectError(status, location, "that is not a URL");
  }
  if (!/^https?:$/.test(target.protocol) || target.username || target.password) {
    throw redirectError(status, target.href, "that is not the address of a node");
  }
  const keepsMethod = { 301: method !== "POST", 302: method !== "POST", 303: method === "GET", 307: true, 308: true }[status];
  if (!keepsMethod) throw redirectError(status, target.href, `a ${method} cannot follow that status`);
  if (redirects > MAX_REDIRECTS) throw redirectError(status, target.href, "the redirects do not end");
  return target.href;
}

/**
 * Sends single requests with the client's token and CA.
 *
 * A login's CA signs for one cluster only, so the names in a certificate do not matter then: NAT may hide a node's own.
 * A compute-only node is trusted only at the addresses that the user has named.
 */
export class Http {
  /** @type {Login | undefined} */
  login;
  /** Whether the token is sent only once a node has asked for one. */
  withholdsToken = false;
  /** The origins of the addresses that the user has named. @type {string[]} */
  #named;
  /** @type {string | undefined} */
  #token;
  #tokenFile = "";
  /** @type {string | URL | undefined} */
  #caFile;
  /** @type {string | undefined} */
  #ca;

  /** @param {string | undefined} token @param {string | URL | undefined} caFile @param {string[]} named */
  constructor(token, caFile, named) {
    this.#named = named.map(url => new URL(url).origin);
    this.#token = token;
    this.#caFile = caFile;
  }

  /** @returns {{ headers: [string, string][], ca?: string, named: string[], checksName: boolean }} */
  get credentials() {
    const trust = { ca: this.#ca, named: this.#named, checksName: !this.login };
    return { headers: this.#token && !this.withholdsToken ? [["Authorization", `Bearer ${this.#token}`]] : [], ...trust };
  }

  /** A token from a variable counts only after `configure`. @returns {boolean} */
  get hasToken() {
    return Boolean(this.#token);
  }

  /** @param {string} text @returns {boolean} */
  isToken(text) {
    return text !== "" && text === this.#token;
  }

  /** Reads the token and the CA, before the first request. */
  async configure() {
    if (this.#token == null) {
      const file = variable("JOBNODE_TOKEN_FILE");
      this.#token = await findToken(file);
      this.#tokenFile = file && (await load("path")).resolve(file);
    }
    this.#token &&= this.#token.trim();
    // The error for an invalid header would quote it.
    if (/[^ -~]/.test(this.#token || "")) throw new TypeError("The token has a character that no token has: copy it again.");
    if (this.#caFile) this.#ca = await readCa(this.#caFile);
  }

  /**
   * Returns a copy, so that no request that is under way without TLS gets the login's token.
   * @param {Login} login @param {string[]} named @returns {Promise<Http>}
   */
  async withLogin(login, named) {
    const other = new Http(this.#token ?? await findToken(`${login.folder}/token`), undefined, named);
    other.login = login;
    other.#ca = login.ca;
    other.#tokenFile = this.#tokenFile;
    return other;
  }

  /**
   * Repeats the request only if its token was refused and has changed since, or after a redirect that keeps its method. The token
   * goes only to the origin of `url`. `isFresh` asks for a new connection, which a browser cannot do.
   * @param {string} url @param {Record<string, string>} headers @param {Outgoing} outgoing @param {boolean} isFresh
   */
  async send(url, headers, outgoing, isFresh) {
    for (let target = url, redirects = 0, redirectStatus = 0, maySendToken = true; ;) {
      const token = this.withholdsToken ? undefined : this.#token;
      const authorized = token && maySendToken ? { ...headers, Authorization: `Bearer ${token}` } : headers;
      const answer = await this.#exchange(target, authorized, outgoing, isFresh).catch(error => {
        if (isFresh || error?.cause?.message !== "unexpected redirect") throw error;
      });
      if (!answer) {
        // `fetch` does not say where a streamed upload was redirected.
        isFresh = true;
        continue;
      }
      const { response, json } = answer, { status } = response;
      if (status >= 300 && status < 400 && response.headers.get("Location") !== null) {
        target = follow(outgoing.method, target, response, ++redirects);
        redirectStatus = status;
        maySendToken &&= new URL(target).origin === new URL(url).origin;
        continue;
      }
      if (response.redirected && outgoing.method === "POST" && !response.ok && isUnknownToNode(toRefused(status, json))) {
        throw redirectError(status, response.url, "the browser turned the POST into a GET");
      }
      if ((status === 401 || status === 403) && token && !maySendToken) {
        throw redirectError(redirectStatus, target, "the token is not sent to another origin");
      }
      if (status !== 401) return answer;
      this.withholdsToken = false;
      await this.#reloadToken();
      if (this.#token === token) return answer;
    }
  }

  /**
   * Returns the headers of a GET that has no token. Only a browser follows its redirects.
   * @param {string} url @param {number} timeoutMs @returns {Promise<Head["headers"]>}
   */
  async askAnonymously(url, timeoutMs) {
    const request = { method: "GET", isText: true, timeoutMs }, isFresh = true;
    return (await this.#exchange(url, { accept: "application/json" }, request, isFresh)).response.headers;
  }

  /**
   * Prefers `fetch`, since a program may have given it a proxy or a mock. But it cannot trust one CA without affecting the whole
   * program, or promise a new connection.
   * @param {string} url @param {Record<string, string>} headers @param {Outgoing} outgoing @param {boolean} isFresh
   * @returns {Promise<Answer>}
   */
  async #exchange(url, headers, outgoing, isFresh) {
    const scheme = url.startsWith("https:") ? "https" : "http", trust = scheme === "https" ? this.#trustAt(url) : undefined;
    if (isFresh && isNode) return sendWithHttp(url, headers, outgoing, await createAgent(scheme, trust));
    return trust ? sendWithHttp(url, headers, outgoing, await poolFor(trust)) : sendWithFetch(url, headers, outgoing);
  }

  /** @param {string} url */
  #trustAt(url) {
    return this.#ca ? { ca: this.#ca, checksName: !this.login, isNamed: this.#named.includes(new URL(url).origin) } : undefined;
  }

  async #reloadToken() {
    if (!this.#tokenFile) return;
    try {
      this.#token = await findToken(this.#tokenFile);
    } catch (error) {
      warn(`the token was refused, and its file cannot be read again: ${messageOf(error)}`);
    }
  }
}
