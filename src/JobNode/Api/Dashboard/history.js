// Polls the cluster's 24-hour history (GET /events), for the chart and the list of events.
import { ApiError, request } from "./api.js";
import { setHistory } from "./chart.js";
import { route } from "./route.js";

const idleIntervalMs = 45000, activeIntervalMs = 4000;
const activeMs = 15000; // the node records a change only once it has lasted a few seconds
/** @type {Record<string, string>} */
const tones = {
  lost: "bad", refusing: "bad", down: "bad", halted: "bad", concern: "wait", returned: "good", accepting: "good", well: "good",
};

let lastState = "", changedAt = 0, readAt = 0, isReading = false;

/** What the chart says above an event. @param {string} kind @param {string} text */
const labelOf = (kind, text) => {
  if (kind === "down") return "stopped";
  return kind === "lost" || kind === "returned" ? text : "";
};

/**
 * Reads the history if that is due: often while its list is on display, or after a change. Call it after each status.
 * @param {string} state differs from the last one if the cluster has changed
 */
export const followHistory = async state => {
  if (lastState && state !== lastState) changedAt = Date.now();
  lastState = state;
  const isActive = (route().view === "events" && !document.hidden) || Date.now() - changedAt < activeMs;
  if (isReading || Date.now() - readAt < (isActive ? activeIntervalMs : idleIntervalMs)) return;
  isReading = true;
  try {
    /** @type {{ events: { time: string, kind: string, text: string }[], minutes: Record<string, any>[] }} */
    const { events, minutes } = JSON.parse(await request("GET", "events"));
    setHistory(
      events.map(({ time, kind, text }) =>
        ({ at: Date.parse(time), kind, text, tone: tones[kind] ?? "", label: labelOf(kind, text) })),
      minutes.map(({ time, pending, running, iterationsPerSecond: rate, nodes }) =>
        ({ at: Date.parse(time), jobs: pending + running, rate, nodes })));
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    changedAt = Date.now(); // so that it is soon tried again
  }
  readAt = Date.now();
  isReading = false;
};
