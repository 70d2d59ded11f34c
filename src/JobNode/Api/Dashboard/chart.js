// The throughput chart: iterations per second over the last 15 minutes, annotated with events.
import { withoutControls } from "./bidi.js";
import { byId, compact, formatTime, setText } from "./common.js";

/**
 * @typedef {{ at: number, rate: number | null, isMinute?: boolean }} Sample the rate is null while it is unknown
 * @typedef {{ at: number, text: string, tone: string, label: string }} Event
 */

const minuteMs = 60000, windowMs = 15 * minuteMs;
const storageKey = "jobnode-history";
const stored = JSON.parse(sessionStorage.getItem(storageKey) ?? "{}");
/** @param {Sample[]} [list] */
const recent = (list = []) => list.filter(item => item.at > Date.now() - windowMs);

let samples = recent(stored.samples);
/** The node's averages per minute, which cover the time that this page did not observe. @type {Sample[]} */
let minutes = [];
/** @type {Event[]} */
export const events = stored.events ?? [];
addEventListener("pagehide", () => sessionStorage.setItem(storageKey, JSON.stringify({ samples, events })));

/** @param {string} text @param {string} [tone] @param {string} [label] shown in the chart */
export const addEvent = (text, tone = "", label = "") => {
  events.push({ at: Date.now(), text, tone, label });
  if (events.length > 200) events.shift();
};

/** @param {number | null} rate */
export const sample = rate => {
  samples = [...recent(samples), { at: Date.now(), rate }];
  draw();
};

/** @param {{ at: number, rate: number }[]} history `at` is the start of the minute */
export const setMinutes = history => {
  minutes = history.map(({ at, rate }) => ({ at: at + minuteMs / 2, rate, isMinute: true }));
  draw();
};

/** The page's own samples, and the minutes in which it took none, in order. */
const points = () => [
  ...samples,
  ...recent(minutes).filter(({ at }) => at < Date.now() && !samples.some(each => Math.abs(each.at - at) < minuteMs / 2)),
].sort((one, other) => one.at - other.at);

/**
 * Whether the rate between two neighbours is unknown. The node reports a minute only once it is over, so up to two may be
 * missing before the page's first sample.
 * @param {Sample} before
 * @param {Sample} after
 */
const isGap = (before, after) => after.at - before.at
  > (before.isMinute && after.isMinute ? minuteMs : before.isMinute || after.isMinute ? 2.5 * minuteMs : 10000);

/** @type {number | null} */
let pointer = null; // x coordinate of the pointer over the chart
const svg = byId("chart", SVGSVGElement), drawing = /** @type {SVGGElement} */ (svg.querySelector("g"));
svg.onpointermove = (/** @type {PointerEvent} */ event) => { pointer = event.offsetX; draw(); };
svg.onpointerleave = () => { pointer = null; draw(); };
new ResizeObserver(() => draw()).observe(svg);

/** Returns a function that appends SVG shapes to a group. @param {SVGGElement} group */
export const shapeAppender = group =>
  /**
   * @template {"line" | "path" | "text"} T
   * @param {T} tag
   * @param {Record<string, string | number>} attributes
   */
  (tag, attributes, text = "") => {
    const shape = document.createElementNS("http://www.w3.org/2000/svg", tag);
    for (const [name, value] of Object.entries(attributes)) shape.setAttribute(name, String(value));
    shape.textContent = withoutControls(text);
    group.append(shape);
    return shape;
  };
const add = shapeAppender(drawing);

const draw = () => {
  const width = svg.clientWidth, bottom = svg.clientHeight - 1, now = Date.now(), shown = points();
  if (width === 0 || shown.length === 0) return;
  const span = Math.max(minuteMs, now - shown[0].at), peak = Math.max(...shown.map(each => each.rate ?? 0));
  /** @param {number} time */
  const x = time => Math.round(10 * width * (1 - (now - time) / span)) / 10;
  /** @param {number | null} rate */
  const y = rate => (bottom - (bottom - 20) * (rate ?? 0) / Math.max(1, peak)).toFixed(1);
  drawing.replaceChildren();
  add("line", { x1: 0, x2: width, y1: bottom, y2: bottom });

  // Break the line at unknown rates and at gaps.
  const runs = [/** @type {Sample[]} */ ([])];
  shown.forEach((each, index) => {
    if (each.rate === null || isGap(shown[Math.max(0, index - 1)], each)) runs.push([]);
    if (each.rate !== null) runs[runs.length - 1].push(each);
  });
  for (const run of runs.filter(each => each.length > 1)) {
    const line = run.map(each => `${x(each.at)} ${y(each.rate)}`).join("L");
    add("path", { fill: "url(#fade)", d: `M${x(run[0].at)} ${bottom}L${line}L${x(run[run.length - 1].at)} ${bottom}Z` });
    add("path", { class: "rate", d: `M${line}` });
  }

  // Labels sit above their markers. Where they would overlap, the newest wins.
  let freeUntil = width;
  for (const event of events.filter(each => each.label && now - each.at < span).reverse()) {
    const left = x(event.at);
    add("line", { class: event.tone, x1: left, x2: left, y1: 14, y2: bottom });
    const label = add("text", { class: event.tone, y: 10 }, event.label), length = label.getComputedTextLength();
    const start = Math.min(left, freeUntil - length);
    label.setAttribute("x", String(start));
    if (start < left - length || start < 0) label.remove();
    else freeUntil = start - 8;
  }

  setText(byId("chart-start"), `${Math.round(span / minuteMs)} min ago`);
  if (pointer === null) {
    setText(byId("chart-caption"), peak > 0 ? `peak ${compact(peak)}/s` : "");
    return;
  }
  const pointedAt = pointer;
  /** @param {Sample} each */
  const distance = each => Math.abs(x(each.at) - pointedAt);
  const pointed = shown.reduce((best, each) => distance(each) < distance(best) ? each : best);
  add("line", { class: "", x1: x(pointed.at), x2: x(pointed.at), y1: 14, y2: bottom });
  setText(byId("chart-caption"),
    `${formatTime(pointed.at)}: ${pointed.rate === null ? "unknown" : `${compact(pointed.rate)}/s`}`);
};
