// One HTTP request, with its token and its redirects.

import { abortListenersOf } from "./deadlines.mjs";
import { findToken, isNode, load, readCa, variable } from "./environment.mjs";
import { isUnknownToNode, toRefused } from "./failures.mjs";
import { messageOf, warn } from "./messages.mjs";
import { Refused } from "./public.mjs";
/** @import { Login } from "./logins.mjs" */

const MAX_REDIRECTS = 20;

const SAVED_CONNECT_MS = 5000;

/** As long as `fetch` keeps an idle connection. */
const IDLE_MS = 4000;

/** Those of `fetchPooled`, by scheme. @type {Map<string, import("node:http").Agent>} */
const pools = new Map();

/** In Debian's Node.js 18, `fetch` forgets its signal at the next garbage collection, so no timeout or stop would end it. */
const hasUnreliableFetch = () => isNode && Number.parseInt(process.versions.node, 10) < 20;

/**
 * A `fetch` for what that of Node.js cannot do: trust only one CA without affecting the whole program, use a new connection, or
 * in version 18, abort a request and try all addresses of a name. It follows no redirect.
 * @param {string} url @param {RequestInit} options
 * @param {{ agent?: import("node:http").Agent | false }} connection An `agent` of false opens a new connection.
 * @param {number} [connectMs] How long connecting may take.
 * @returns {Promise<Response>}
 */
async function fetchOver(url, options, connection, connectMs) {
  const scheme = url.startsWith("https:") ? "https" : "http";
  const [http, { pipeline }, { buffer }] = await Promise.all([load(scheme), load("stream/promises"), load("stream/consumers")]);
  const { method, headers, body } = new Request(url, options);
  if (typeof options.body === "string" || options.body instanceof Blob) {
    headers.set("Content-Length", `${new Blob([options.body]).size}`);
  }
  const settings = { ...connection, autoSelectFamily: true, method, headers: Object.fromEntries(headers) };
  const response = await new Promise((resolve, reject) => {
    const request = http.request(url, { ...settings, signal: options.signal ?? undefined });
    request.on("response", resolve).on("error", reject);
    if (connectMs) {
      const timer = setTimeout(() => request.socket?.connecting && request.destroy(new Error("timed out")), connectMs);
      request.on("close", () => clearTimeout(timer));
    }
    pipeline(body ?? [], request).catch(reject);
  });
  const content = await buffer(response);
  return new Response(content.length > 0 ? content : null, { status: response.statusCode, headers: response.headers });
}

/** The default agents of Node.js 18 keep no connection. @param {string} url @param {RequestInit} options */
async function fetchPooled(url, options) {
  const scheme = url.startsWith("https:") ? "https" : "http";
  const { Agent } = await load(scheme);
  if (!pools.has(scheme)) pools.set(scheme, new Agent({ keepAlive: true, timeout: IDLE_MS }));
  return fetchOver(url, options, { agent: pools.get(scheme) });
}

/** @param {number} status @param {string} location @param {string} reason */
const redirectError = (status, location, reason) => new Refused(status, "redirected",
  `The request was redirected to ${location} (HTTP ${status}), but ${reason}. Give the client the node's final address.`);

/**
 * Returns the URL to which a redirect leads, or throws Refused if it must not be followed.
 * @param {string} method @param {string} url @param {Response} response @param {number} redirects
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
 * A body that can be read repeatedly: in memory, or in blocks. Its size only extends the timeout.
 * @typedef {{ type: string, size: number } & ({ body: Blob, blocks?: undefined } | { blocks: Blocks })} Body
 */

/** @typedef {() => AsyncIterable<Uint8Array>} Blocks */

/** @typedef {{ body?: Blob | string, blocks?: Blocks, isText?: boolean }} Content */

/** @typedef {(url: string, options: RequestInit) => Promise<Response>} Fetcher */

/** A request has had its whole timeout. */
export class NoResponse extends Error {}

/**
 * Sends one request. Each chunk read from `blocks` resets the timeout, so that slow uploads do not fail.
 * @param {Fetcher} fetcher @param {string} url @param {number} timeoutMs
 * @param {Content & { method: string, headers: HeadersInit, signal?: AbortSignal }} request
 */
async function send(fetcher, url, timeoutMs, { blocks, isText, signal, ...options }) {
  signal?.throwIfAborted();
  const stop = new AbortController(), abort = () => stop.abort(signal?.reason);
  const timer = setTimeout(() => stop.abort(new NoResponse(`no response within ${timeoutMs / 1000} s`)), timeoutMs);
  if (signal) abortListenersOf(signal).add(abort);
  async function* read() {
    for await (const block of blocks?.() ?? []) {
      timer.refresh();
      yield block;
    }
  }
  // Without `redirect` and `window`, Node.js buffers the whole body in memory.
  /** @type {object | undefined} */
  const upload = blocks && { body: read(), duplex: "half", redirect: "error", window: null };
  try {
    // A browser hides a redirect that it is told not to follow.
    const response = await fetcher(url, { redirect: isNode ? "manual" : "follow", ...options, ...upload, signal: stop.signal });
    const content = !response.ok ? response.json().catch(() => {}) : isText ? response.text() : response.json();
    return { response, json: await content };
  } finally {
    clearTimeout(timer);
    if (signal) abortListenersOf(signal).delete(abort);
  }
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
  /**
   * Keep the connections that trust the CA, by whether their address is named.
   * @type {Map<boolean, import("node:https").Agent>}
   */
  #agents = new Map();
  /** Whether `fetch` goes on to a name's next address if one is silent. */
  #triesAllAddresses = true;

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

  /** @param {string} text @returns {boolean} */
  isToken(text) {
    return text !== "" && text === this.#token;
  }

  /** Reads the token and the CA, before the first request. */
  async configure() {
    if (isNode) this.#triesAllAddresses = Boolean((await load("net")).getDefaultAutoSelectFamily?.());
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
   * @param {string} url @param {number} timeoutMs
   * @param {Content & { method: string, headers: Headers, isFresh?: boolean, signal?: AbortSignal }} request
   */
  async send(url, timeoutMs, { headers, isFresh = false, ...options }) {
    /** @type {Fetcher} */
    const fetcher = (target, init) => this.#fetch(target, init, isFresh);
    for (let target = url, redirects = 0, redirectStatus = 0, maySendToken = true; ;) {
      const token = this.withholdsToken ? undefined : this.#token;
      const authorized = [...headers, ...maySendToken ? this.credentials.headers : []];
      const answer = await send(fetcher, target, timeoutMs, { ...options, headers: authorized }).catch(error => {
        if (isFresh || error?.cause?.message !== "unexpected redirect") throw error;
      });
      if (!answer) {
        // `fetch` does not say where a streamed upload was redirected.
        isFresh = true;
        continue;
      }
      const { response, json } = answer, { status } = response;
      if (status >= 300 && status < 400 && response.headers.has("Location")) {
        target = follow(options.method, target, response, ++redirects);
        redirectStatus = status;
        maySendToken &&= new URL(target).origin === new URL(url).origin;
        continue;
      }
      if (response.redirected && options.method === "POST" && !response.ok && isUnknownToNode(toRefused(status, json))) {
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

  /** @param {string} url @param {RequestInit} options @param {boolean} isFresh */
  #fetch(url, options, isFresh) {
    if (this.#ca && url.startsWith("https:")) return this.#fetchWithCa(url, options, isFresh);
    if (isFresh && isNode) return fetchOver(url, options, { agent: false });
    if (hasUnreliableFetch()) return fetchPooled(url, options);
    if (!this.#triesAllAddresses && !/^[\d.]+$|^\[/.test(new URL(url).hostname)) return fetchOver(url, options, {});
    return fetch(url, options);
  }

  /** @param {string} url @param {RequestInit} options @param {boolean} isFresh @returns {Promise<Response>} */
  async #fetchWithCa(url, options, isFresh) {
    const [{ Agent }, tls] = await Promise.all([load("https"), load("tls")]);
    const isNamed = this.#named.includes(new URL(url).origin);
    /** @param {string} host @param {import("node:tls").PeerCertificate} certificate @returns {Error | undefined} */
    const checkServerIdentity = (host, certificate) => {
      if (certificate.subject?.OU === "compute-only" && !isNamed) {
        return Object.assign(new Error("it is a compute-only node"), { code: "CERT_COMPUTE_ONLY" });
      }
      return this.login ? undefined : tls.checkServerIdentity(host, certificate);
    };
    const trust = { ca: this.#ca, checkServerIdentity };
    if (!this.#agents.has(isNamed)) this.#agents.set(isNamed, new Agent({ ...trust, keepAlive: true }));
    const agent = isFresh ? new Agent(trust) : this.#agents.get(isNamed);
    return fetchOver(url, options, { agent }, this.login && SAVED_CONNECT_MS);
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
