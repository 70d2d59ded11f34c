// Finding out who answers at an address.

import { DEFAULT_NODE, endpointOf } from "./addresses.mjs";
import { within } from "./deadlines.mjs";
import { load } from "./environment.mjs";

// A probe asks an address for its status, before the client moves there.
export const PROBE_MS = 2000;

/**
 * Waits for an event of a socket or a request, and then closes that. Returns undefined if it fails or stays silent.
 * @template T
 * @param {{ on(event: string, listener: (value: any) => void): unknown, destroy(): void }} source
 * @param {string} event @param {number} ms @param {(value: any) => T} read @returns {Promise<T | undefined>}
 */
async function probeFor(source, event, ms, read) {
  /** @type {Promise<T | undefined>} */
  const outcome = new Promise(resolve => {
    source.on(event, value => resolve(read(value)));
    source.on("error", () => resolve(undefined));
  });
  const isInTime = await within(outcome, ms);
  source.destroy();
  return isInTime ? outcome : undefined;
}

/** @returns {Promise<boolean>} */
export const isDefaultOpen = async () =>
  await probeFor((await load("net")).connect(endpointOf(DEFAULT_NODE)), "connect", 250, () => true) ?? false;

/**
 * Sends no secret, and so accepts any certificate.
 * @param {"http" | "https"} scheme @param {string} name @returns {Promise<boolean>}
 */
export async function isLive(scheme, name) {
  const request = (await load(scheme)).get({ ...endpointOf(name), path: "/livez", agent: false, rejectUnauthorized: false });
  return await probeFor(request, "response", PROBE_MS, response => response.statusCode === 200) ?? false;
}

/**
 * Returns the subject of the certificate at an address, unless a CA is given and has not signed it. No request is sent.
 * @param {string} name @param {string} [ca] @returns {Promise<string | undefined>}
 */
export async function fetchSubject(name, ca) {
  const [{ connect }, { isIP }] = await Promise.all([load("tls"), load("net")]);
  const { host, port } = endpointOf(name);
  const options = { host, port, servername: isIP(host) ? "" : host, ca, autoSelectFamily: true };
  const socket = connect({ ...options, rejectUnauthorized: Boolean(ca), checkServerIdentity: () => undefined });
  return probeFor(socket, "secureConnect", PROBE_MS, () => socket.getPeerX509Certificate()?.subject ?? "");
}
