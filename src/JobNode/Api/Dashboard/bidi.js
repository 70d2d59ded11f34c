// Keeps right-to-left names from reordering the text around them (Unicode Standard Annex #9). Names also arrive inside the
// node's sentences, so this works on any text, and common.js applies it to all that the page displays.

// The blocks that Unicode reserves for right-to-left scripts, and the right-to-left mark.
const letters = String.raw`[\u0590-\u08FF\u200F\uFB1D-\uFDFF\uFE70-\uFEFC\u{10800}-\u{10FFF}\u{1E800}-\u{1EFFF}]`;
const word = String.raw`${letters}(?:${letters}|[\p{M}\u200C\u200D])*`;
const rightToLeft = new RegExp(String.raw`(${word}(?:[ \d_-]+${word})*)`, "gu");

/**
 * Makes embeddings, overrides and isolates visible and harmless. <bdi> would not contain them: U+2069 ends it early.
 * @param {string} text
 */
export const withoutControls = text => text.replace(/[\u202A-\u202E\u2066-\u2069]/g, "\uFFFD");

/** Wraps each right-to-left run in <bdi>, so that it cannot attract the numbers and punctuation after it. @param {string} text */
export const isolate = text => {
  const parts = withoutControls(text).split(rightToLeft);
  if (parts.length === 1) return parts[0];
  const span = document.createElement("span");
  span.append(...parts.map((part, index) =>
    index % 2 === 0 ? part : Object.assign(document.createElement("bdi"), { textContent: part })));
  return span;
};

/** Like `isolate`, for places that take no elements: tooltips, titles and the chart. @param {string} text */
export const isolatePlain = text => withoutControls(text).replace(rightToLeft, "\u2067$1\u2069");
