// The cluster's 24-hour history (GET /events). Supplies the events and rates from before the page was opened, and adds a 24-hour
// view to the chart. Clicking an event highlights it there.
import { announce, byId, compact, el, formatTime, plural, setText } from "./common.js";
import { ApiError, request } from "./api.js";
import { events, setMinutes, shapeAppender } from "./chart.js";

/**
 * @typedef {{ at: number, text: string, tone: string, label: string }} Event
 * @typedef {{ at: number, jobs: number, rate: number, nodes: number }} Minute
 */

const dayMs = 24 * 3600000, refreshMs = 60000, retryMs = 5000;
/** @type {Record<string, string>} */
const tones = { lost: "bad", refusing: "bad", returned: "good", accepting: "good" };

/** @type {Minute[]} */
let minutes = [];
/** @type {Event | undefined} */
let highlighted;
let openedAt = 0, readAt = 0;
let pointer = -1; // x coordinate of the pointer over the chart, or -1

const svg = byId("chart", SVGSVGElement), recent = /** @type {SVGGElement} */ (svg.querySelector("g"));
const day = document.createElementNS("http://www.w3.org/2000/svg", "g");
const figure = /** @type {HTMLElement} */ (svg.parentElement), caption = /** @type {HTMLElement} */ (svg.nextElementSibling);
const summary = el("span"), dayCaption = el("figcaption", { className: "soft", hidden: true },
  el("span", {}, "24 h ago"), summary, el("span", {}, "now"));

const toggle = el("button", { type: "button", onclick: () => show(day.hasAttribute("hidden")) }, "Show 24 h");

/** @param {boolean} isDay */
const show = isDay => {
  day.toggleAttribute("hidden", !isDay);
  recent.toggleAttribute("hidden", isDay);
  dayCaption.hidden = !isDay;
  caption.hidden = isDay;
  setText(toggle, isDay ? "Show 15 min" : "Show 24 h");
  (isDay ? dayCaption : caption).lastElementChild?.before(toggle);
  draw();
};

const add = shapeAppender(day);

/** @param {Minute | undefined} minute */
const describe = minute => minute === undefined ? "unknown"
  : `${compact(minute.rate)}/s, ${plural(minute.jobs, "job")} remaining, ${plural(minute.nodes, "node")}`;

const draw = () => {
  const width = svg.clientWidth, bottom = svg.clientHeight - 1, now = Date.now();
  if (width === 0 || day.hasAttribute("hidden")) return;
  /** @param {number} time */
  const x = time => Math.round(10 * width * (1 - (now - time) / dayMs)) / 10;
  day.replaceChildren();
  add("line", { x1: 0, x2: width, y1: bottom, y2: bottom });

  // Break the lines at minutes for which no node has data.
  const runs = [/** @type {Minute[]} */ ([])];
  minutes.forEach((minute, index) => {
    if (index > 0 && minute.at - minutes[index - 1].at > refreshMs) runs.push([]);
    runs[runs.length - 1].push(minute);
  });
  const fastest = Math.max(1, ...minutes.map(minute => minute.rate)), most = Math.max(1, ...minutes.map(minute => minute.jobs));
  for (const run of runs.filter(each => each.length > 1)) {
    /** @param {(minute: Minute) => number} share */
    const line = share => run.map(each => `${x(each.at)} ${(bottom - (bottom - 20) * share(each)).toFixed(1)}`).join("L");
    const rates = line(each => each.rate / fastest);
    add("path", { fill: "url(#fade)", d: `M${x(run[0].at)} ${bottom}L${rates}L${x(run[run.length - 1].at)} ${bottom}Z` });
    add("path", { class: "rate", d: `M${rates}` });
    add("path", { fill: "none", stroke: "var(--soft)", d: `M${line(each => each.jobs / most)}` });
  }

  for (const event of events) add("line", { class: event.tone, x1: x(event.at), x2: x(event.at), y1: bottom - 8, y2: bottom });
  if (highlighted) {
    const left = x(highlighted.at);
    add("line", { class: highlighted.tone, x1: left, x2: left, y1: 14, y2: bottom });
    const label = add("text", { class: highlighted.tone, y: 10 }, `${formatTime(highlighted.at)} ${highlighted.text}`);
    const length = label.getComputedTextLength();
    label.setAttribute("x", String(Math.max(0, Math.min(left, width - length))));
  }
  const time = pointer >= 0 ? now - dayMs * (1 - pointer / width) : highlighted?.at;
  setText(summary, time === undefined ? `up to ${compact(fastest)}/s (filled), ${plural(most, "job")} remaining (line)`
    : `${formatTime(time)}: ${describe(minutes.find(minute => time >= minute.at && time < minute.at + refreshMs))}`);
};

/** Highlights an event in the 24-hour chart. @param {Event} event */
export const highlight = event => {
  highlighted = event;
  show(true);
  svg.scrollIntoView({ block: "nearest" });
  announce(summary.textContent ?? "");
};

/** Starts polling. Call it once the node accepts the page's token. */
export const pollHistory = async () => {
  openedAt ||= Date.now();
  try {
    /** @type {{ events: { time: string, kind: string, text: string }[], minutes: Record<string, any>[] }} */
    const response = JSON.parse(await request("GET", "events"));
    minutes = response.minutes.map(minute => ({
      at: Date.parse(minute.time), jobs: minute.pending + minute.running, rate: minute.iterationsPerSecond, nodes: minute.nodes,
    }));

    // While polling, the page detects events itself. Merge the server's only on load, or after the tab was suspended.
    if (Date.now() - readAt > 3 * refreshMs) {
      const missed = response.events.map(({ time, kind, text }) => ({
        at: Date.parse(time), text, tone: tones[kind] ?? "", label: kind === "lost" || kind === "returned" ? text : "",
      })).filter(event => event.at > readAt && (readAt > 0 || event.at < openedAt));
      const observed = events.filter(event => readAt > 0 || event.at >= openedAt);
      events.splice(0, events.length, ...[...missed, ...observed].sort((one, other) => one.at - other.at));
    }
    readAt = Date.now();
    setMinutes(minutes);
    draw();
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
  }
  setTimeout(pollHistory, readAt > 0 ? refreshMs : retryMs);
};

svg.append(day);
figure.append(dayCaption);
svg.addEventListener("pointermove", event => { pointer = event.offsetX; draw(); });
svg.addEventListener("pointerleave", () => { pointer = -1; draw(); });
new ResizeObserver(draw).observe(svg);
show(false);
