// The throughput chart: iterations per second over the last 15 minutes or 24 hours, annotated with events.
import { isolatePlain } from "./bidi.js";
import { announce, byId, compact, formatTime, plural, setText } from "./common.js";

/**
 * @typedef {{ from: number, to: number }} Span
 * @typedef {{ at: number, rate: number | null, jobs?: number, nodes?: number } & Partial<Span>} Sample the rate is null while it
 *   is unknown. Only the node's minutes have jobs, nodes and a span, whose middle is `at`.
 * @typedef {{ at: number, text: string, tone: string, label: string, kind: string }} Event
 */

const minuteMs = 60000, windowMs = 15 * minuteMs, dayMs = 24 * 60 * minuteMs;
const top = 20, axisWidth = 52; // pixels for the labels of events and of values
const storageKey = "jobnode-history";
const stored = JSON.parse(sessionStorage.getItem(storageKey) ?? "{}");
/** @param {Sample[]} [list] */
const recent = (list = []) => list.filter(item => item.at > Date.now() - windowMs);

let samples = recent(stored.samples);
/** The node's averages per minute, which cover the time that this page did not observe. @type {Sample[]} */
let minutes = [];
/** @type {Event[]} */
export const events = [];
addEventListener("pagehide", () => sessionStorage.setItem(storageKey, JSON.stringify({ samples })));

let isDay = false;
/** @type {Event | undefined} */
let highlighted;
/** Where the pointer or the arrow keys are, from 0 at the left to 1. @type {number | null} */
let cursor = null;

/** @param {number | null} rate */
export const sample = rate => {
  samples = [...recent(samples), { at: Date.now(), rate }];
  draw();
};

/** The times from each verdict that the cluster has stopped to the next verdict. */
const findOutages = () => {
  const verdicts = events.filter(event => ["well", "concern", "down"].includes(event.kind));
  return verdicts.flatMap(({ kind, at }, i) => kind === "down" ? [{ from: at, to: verdicts[i + 1]?.at ?? Infinity }] : []);
};

/**
 * A minute's average covers only its time with a leader. If an outage covers all of it, only a cut-off node has seen one.
 * @param {number} start @param {Span[]} outages in order @returns {Span[]}
 */
const spansOf = (start, outages) => {
  const end = start + minuteMs;
  const gaps = outages.filter(({ from, to }) => from < end && to > start && (from > start || to < end));
  return [start, ...gaps.map(gap => gap.to)].map((from, index) => ({ from, to: gaps[index]?.from ?? end }))
    .filter(span => span.from < span.to);
};

/** @param {Event[]} latest @param {Sample[]} history `at` is the start of the minute */
export const setHistory = (latest, history) => {
  events.splice(0, events.length, ...latest);
  const outages = findOutages();
  minutes = history.flatMap(minute =>
    spansOf(minute.at, outages).map(span => ({ ...minute, ...span, at: (span.from + span.to) / 2 })));
  draw();
};

/** The page's own samples, and the minutes in which it took none, in order. */
const recentPoints = () => [
  ...samples,
  ...recent(minutes).filter(minute =>
    minute.at < Date.now() && !samples.some(({ at }) => startOf(minute) < at && at < endOf(minute))),
].sort((one, other) => one.at - other.at);

/** @param {Sample} point */
const isMinute = point => "jobs" in point;

/** @param {Sample} point */
const startOf = point => point.from ?? point.at;

/** @param {Sample} point */
const endOf = point => point.to ?? point.at;

/**
 * Whether the line joins two points. The node reports a minute only once it is over, so the rate between its last one and the
 * page's first sample is unknown.
 * @param {Sample} before
 * @param {Sample} after
 */
const areJoined = (before, after) =>
  isMinute(before) === isMinute(after) && startOf(after) - endOf(before) <= (isMinute(before) ? 0 : 10000);

/** Splits the line at unknown rates and at gaps. @param {Sample[]} points */
const runsOf = points => {
  const runs = [/** @type {Sample[]} */ ([])];
  points.forEach((each, index) => {
    const before = points[Math.max(0, index - 1)];
    if (each.rate === null || !areJoined(before, each)) runs.push([]);
    if (each.rate !== null) runs[runs.length - 1].push(each);
  });
  return runs.filter(run => run.length > 1 || run.some(isMinute));
};

/**
 * The corners of the line of rates. An average is a step that covers exactly its minute: a slope would show a short job as a
 * long decline.
 * @param {Sample[]} run
 */
const cornersOf = run => run.flatMap(each => !isMinute(each) ? [each]
  : [{ ...each, at: startOf(each) }, { ...each, at: Math.min(endOf(each), Date.now()) }]);

/** The top of an axis: a round number whose half is round too. @param {number} peak */
const roundUp = peak => {
  const power = 10 ** Math.floor(Math.log10(Math.max(1, peak)));
  return power * ([2, 3, 4, 6, 8].find(step => step * power >= peak) ?? 10);
};

const svg = byId("chart", SVGSVGElement), drawing = /** @type {SVGGElement} */ (svg.querySelector("g"));
const rightEdge = () => svg.clientWidth - (isDay ? axisWidth : 0);

/**
 * @template {"line" | "path" | "text"} T
 * @param {T} tag
 * @param {Record<string, string | number>} attributes
 */
const add = (tag, attributes, text = "") => {
  const shape = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) shape.setAttribute(name, String(value));
  shape.textContent = isolatePlain(text);
  drawing.append(shape);
  return shape;
};

/** A day has room only for the label of the highlighted event. @param {Event} event */
const labelOf = event => {
  if (!isDay) return event.label;
  const isHighlighted = event.at === highlighted?.at && event.text === highlighted.text;
  return isHighlighted ? `${formatTime(event.at)} ${event.text}` : "";
};

/**
 * Labels sit above their markers. Where they would overlap, the newest wins.
 * @param {(time: number) => number} x
 * @param {number} bottom
 */
const drawEvents = (x, bottom) => {
  let freeUntil = svg.clientWidth;
  for (const event of events.filter(each => x(each.at) >= axisWidth).reverse()) {
    const left = x(event.at), text = labelOf(event);
    if (text || isDay) add("line", { class: event.tone, x1: left, x2: left, y1: text ? 14 : bottom - 8, y2: bottom });
    if (!text) continue;
    const label = add("text", { class: event.tone, y: 10 }, text), length = label.getComputedTextLength();
    const start = Math.min(left, freeUntil - length);
    label.setAttribute("x", String(Math.max(0, start)));
    if (!isDay && (start < left - length || start < 0)) label.remove();
    else freeUntil = start - 8;
  }
};

/** @param {Sample | undefined} point */
const describe = point => {
  if (!point || point.rate === null) return "unknown";
  const rate = `${compact(point.rate)}/s`;
  return isDay ? `${rate}, ${plural(point.jobs ?? 0, "job")} remaining, ${plural(point.nodes ?? 0, "node")}` : rate;
};

/** The time whose values the caption shows, if any. @param {number} now @param {number} span of the time axis */
const selectedTime = (now, span) => {
  if (cursor !== null) return now - span * (1 - cursor);
  return isDay ? highlighted?.at : undefined;
};

const draw = () => {
  if (svg.clientWidth === 0) return;
  const now = Date.now(), points = isDay ? minutes : recentPoints(), right = rightEdge(), bottom = svg.clientHeight - 6;
  const span = isDay ? dayMs : Math.max(minuteMs, points.length > 0 ? now - startOf(points[0]) : 0);
  const peak = Math.max(0, ...points.map(each => each.rate ?? 0)), maxRate = roundUp(peak);
  const maxJobs = roundUp(Math.max(0, ...points.map(each => each.jobs ?? 0)));
  /** @param {number} time */
  const x = time => Math.round(10 * (right - (right - axisWidth) * (now - time) / span)) / 10;
  /** @param {number} share of the axis */
  const y = share => Math.round(10 * (bottom - (bottom - top) * share)) / 10;

  drawing.replaceChildren();
  for (const share of [0, 0.5, 1]) {
    add("line", { x1: axisWidth, x2: right, y1: y(share), y2: y(share) });
    const rate = peak > 0 ? `${compact(share * maxRate)}/s` : "";
    add("text", { x: axisWidth - 6, y: y(share) + 4, "text-anchor": "end" }, share === 0 ? "0" : rate);
    if (isDay) add("text", { x: right + 6, y: y(share) + 4 }, compact(share * maxJobs));
  }
  for (const run of runsOf(points)) {
    /** @param {Sample[]} corners @param {(point: Sample) => number} share */
    const line = (corners, share) => corners.map(each => `${x(each.at)} ${y(share(each))}`).join("L");
    const steps = cornersOf(run), rates = line(steps, each => (each.rate ?? 0) / maxRate);
    add("path", { fill: "url(#fade)", d: `M${x(steps[0].at)} ${bottom}L${rates}L${x(steps[steps.length - 1].at)} ${bottom}Z` });
    add("path", { class: "rate", d: `M${rates}` });
    if (isDay) add("path", { class: "jobs", d: `M${line(run, each => (each.jobs ?? 0) / maxJobs)}` });
  }
  drawEvents(x, bottom);

  setText(byId("chart-start"), isDay ? "24 h ago" : `${Math.round(span / minuteMs)} min ago`);
  setText(byId("chart-range"), isDay ? "Show 15 min" : "Show 24 h");
  const time = selectedTime(now, span);
  if (time === undefined) {
    const peakText = peak > 0 ? `peak ${compact(peak)}/s` : "";
    setText(byId("chart-caption"), isDay ? "Grey line, right axis: jobs remaining" : peakText);
    return;
  }
  /** @param {Sample} point */
  const distance = point => Math.abs(point.at - time);
  const nearest = points.filter(point => distance(point) <= minuteMs).reverse().sort((a, b) => distance(a) - distance(b))[0];
  if (cursor !== null) add("line", { class: "", x1: x(time), x2: x(time), y1: 14, y2: bottom });
  setText(byId("chart-caption"), `${formatTime(time)}: ${describe(nearest)}`);
};

/** @param {number | null} share */
const moveCursor = share => {
  cursor = share === null ? null : Math.min(1, Math.max(0, share));
  draw();
};
svg.onpointermove = (/** @type {PointerEvent} */ event) => moveCursor((event.offsetX - axisWidth) / (rightEdge() - axisWidth));
svg.onpointerleave = svg.onblur = () => moveCursor(null);
svg.onkeydown = (/** @type {KeyboardEvent} */ event) => {
  const step = { ArrowLeft: -1 / 48, ArrowRight: 1 / 48 }[event.key];
  if (!step) return;
  moveCursor((cursor ?? 1) + step);
  announce(byId("chart-caption").textContent ?? "");
};
byId("chart-range").onclick = () => {
  isDay = !isDay;
  highlighted = undefined;
  draw();
};
new ResizeObserver(draw).observe(svg);

/** Shows an event in the 24-hour chart. @param {Event} event */
export const highlight = event => {
  isDay = true;
  highlighted = event;
  draw();
  svg.scrollIntoView({ block: "nearest" });
  announce(byId("chart-caption").textContent ?? "");
};
