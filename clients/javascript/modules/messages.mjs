// Warnings, and the words for them.

/** Keeps a message that quotes names from moving the cursor, or reordering a line of a log. @param {string} text */
export const printable = text => `${text}`.replace(/[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu, "\uFFFD");

/** Anything can be thrown. @param {unknown} error @returns {string} */
export const messageOf = error => Object(error).message || Object(error).code || String(error);

/** @param {Error} error */
export function copyOf(error) {
  const copy = error instanceof DOMException ? new DOMException(error.message, error.name) : new Error();
  Object.setPrototypeOf(copy, Object.getPrototypeOf(error));
  const properties = Object.getOwnPropertyDescriptors(error);
  return Object.defineProperties(copy, { ...properties, stack: { value: error.stack, writable: true, configurable: true } });
}

/** @param {string} message */
export const warn = message => console.warn(`jobnode: ${printable(message)}`);

/** @param {number} number @param {string} noun */
export const count = (number, noun) => `${number} ${noun}${number === 1 ? "" : "s"}`;

/** @param {string[]} names */
export const enumerate = names => names.slice(0, 10).join(", ") + (names.length > 10 ? ` and ${names.length - 10} more` : "");
