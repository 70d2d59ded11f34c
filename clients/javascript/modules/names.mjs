// Escaping and shortening the names of jobs.

import { utf8 } from "./environment.mjs";
import { shortHash } from "./inputs.mjs";
import { warn } from "./messages.mjs";

const MAX_NAME_BYTES = 255;
export const SHORTENED = "␛…";

/** A character of UTF-8 (RFC 3629), or else a single byte, in a string from `binary`. */
const UTF8_UNIT = new RegExp("[\xc2-\xdf][\x80-\xbf]|(?:\xe0[\xa0-\xbf]|\xed[\x80-\x9f]|[\xe1-\xec\xee\xef][\x80-\xbf]"
  + "|(?:\xf0[\x90-\xbf]|[\xf1-\xf3][\x80-\xbf]|\xf4[\x80-\x8f])[\x80-\xbf])[\x80-\xbf]|.", "gs");

/**
 * Replaces each byte that a name cannot hold with ␛ and two hexadecimal digits. `sumLine` reverses this.
 * @param {string} raw The name's bytes, as from `binary`.
 */
export function escapeName(raw) {
  if (/^[!-~][ -~]*$/.test(raw)) return raw;
  /** @param {string} bytes @param {string} mark */
  const hexOf = (bytes, mark) =>
    Array.from(bytes, byte => mark + byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")).join("");
  /** @param {string} unit */
  const decode = unit => unit.length > 1 || unit < "\x80" ? decodeURIComponent(hexOf(unit, "%")) : "␛";
  const units = raw.match(UTF8_UNIT) ?? [], characters = units.map(decode);
  if (/^\p{White_Space}+$/u.test(characters.join(""))) return hexOf(raw, "␛");
  return characters.map((character, index) => /[\p{Cc}␛]/u.test(character) ? hexOf(units[index], "␛") : character).join("");
}

/** Cuts off the start of a name that is too long, but not within a character or an escape. @param {string} escaped */
function shorten(escaped) {
  if (3 * escaped.length <= MAX_NAME_BYTES || utf8(escaped).length <= MAX_NAME_BYTES) return escaped;
  const units = escaped.match(/␛..|./gsu) ?? [];
  let start = units.length, room = MAX_NAME_BYTES - utf8(SHORTENED).length;
  while ((room -= utf8(units[start - 1]).length) >= 0) start--;
  return SHORTENED + units.slice(start).join("");
}

/** @param {string} raw The name's bytes, as from `binary`. */
export function toName(raw) {
  const escaped = escapeName(raw), stored = shorten(escaped);
  if (stored !== escaped) {
    warn(`a name has more than ${MAX_NAME_BYTES} bytes, so only its end is stored: ${escaped}`);
  }
  return stored;
}

/**
 * Describes what is being sent. `jobnode enqueue` uses the same text, so either can finish or supersede the other's run.
 * @param {string[]} roots
 */
export async function toSource(roots) {
  const paths = roots.map(escapeName).sort(), text = paths.join("\0");
  if (paths.length < 2 && shorten(text) === text) return text;
  return shorten(`${paths[0]}${paths.length > 1 ? ` and ${paths.length - 1} more` : ""} (${await shortHash(text)})`);
}

/** Names the file in an error of the file system. @param {Error & { code: string }} error @param {string} raw */
export const withPath = (error, raw) => Object.assign(error, { path: escapeName(raw) });
