// Reads a pasted invitation, and exchanges it for a token, as `jobnode login` does. Invitation.cs defines the format.
import { request } from "./api.js";

/** @typedef {{ isForClient: boolean, fingerprint: string, secret: string, addresses: string[] }} Invitation */

const secretAt = 32, addressesAt = secretAt + 16, checksumBytes = 4, idBytes = 5;

// A lookahead, because one invitation may run into the next once the spaces are gone.
const words = /(jobnode-(?:client|node|compute-only)-)(?=([\w-]*))/g;

/** @param {string} text */
const bytesOf = text => Uint8Array.from(text, character => character.charCodeAt(0));

/** @param {Uint8Array} bytes */
const hexOf = bytes => [...bytes].map(byte => byte.toString(16).padStart(2, "0")).join("");

/** One step of CRC-32, without the final inversion. @param {number} crc @param {number} byte */
const addToCrc = (crc, byte) => {
  let next = crc ^ byte;
  for (let bit = 0; bit < 8; bit++) next = (next >>> 1) ^ (next & 1 ? 0xedb88320 : 0);
  return next;
};

/**
 * Other text may follow the invitation, so it ends where its checksum fits.
 * @param {string} prefix @param {string} encoded @returns {Invitation | null}
 */
const decode = (prefix, encoded) => {
  const base64 = encoded.replaceAll("-", "+").replaceAll("_", "/");
  const content = atob(base64.length % 4 === 1 ? base64.slice(0, -1) : base64);
  const bytes = bytesOf(content), view = new DataView(bytes.buffer);
  let crc = bytesOf(prefix).reduce(addToCrc, ~0);
  for (let end = 0; end + checksumBytes <= bytes.length; end++) {
    if (end > addressesAt && view.getInt32(end, true) === ~crc) {
      return {
        isForClient: prefix === "jobnode-client-",
        fingerprint: hexOf(bytes.subarray(0, secretAt)),
        secret: hexOf(bytes.subarray(secretAt, addressesAt)),
        addresses: content.slice(addressesAt, end).split(","),
      };
    }
    crc = addToCrc(crc, view.getUint8(end));
  }
  return null;
};

/** A mail may have broken the lines, and quoted them. @param {string} text */
const findWords = text => [...text.replace(/[^\w-]/g, "").matchAll(words)];

/** @param {string} text */
export const resemblesInvitation = text => findWords(text).length > 0;

/** Returns an intact invitation, or null. `jobnode init` prints two, so a client's comes first. @param {string} text */
export const parseInvitation = text => {
  const found = findWords(text).map(([, prefix = "", encoded = ""]) => decode(prefix, encoded));
  return found.find(invitation => invitation?.isForClient) ?? found.find(Boolean) ?? null;
};

/** Says why the invitation's secret must not go to this node; null if it may. @param {Invitation} invitation */
export const findMisuse = async ({ isForClient, fingerprint, addresses }) => {
  if (!isForClient) {
    return "This invitation is for a node. Ask the operator for one from 'jobnode invite client NAME --scopes SCOPE,SCOPE'.";
  }
  if (!isSecureContext) return "An invitation needs HTTPS. Open this page with https://, and paste it there.";
  const ca = bytesOf(atob((await request("GET", "ca.pem")).replace(/-----.*-----/g, "")));
  if (hexOf(new Uint8Array(await crypto.subtle.digest("SHA-256", ca))) === fingerprint) return null;
  return `This invitation is for another cluster, which was at https://${addresses[0]}/. Use it there, or ask for a new one.`;
};

/** What `jobnode tokens` calls a token; see Secrets.IdOf. @param {string} token */
export const idOf = async token => hexOf(new Uint8Array(await crypto.subtle.digest("SHA-256", bytesOf(token)), 0, idBytes));

/** @param {Invitation} invitation @returns {Promise<string>} a new token */
export const redeem = async ({ secret }) =>
  JSON.parse(await request("POST", "login", { Authorization: `Bearer ${secret}` })).token.token;
