// Estimates of the time left, rounded and held steady. The leader's figures move with every measurement of the hash rate.

const hour = 3600, day = 24 * hour, year = 365.25 * day;
const maxHeld = 20000; // twice the longest list

/** The estimate on display, in seconds, per job or batch. @type {Map<string, number>} */
const held = new Map();

let areStale = false;

/** Whether the cluster has stopped, or its status is overdue. Its estimates may no longer hold, so none is shown. */
export const isStale = () => areStale;

/** @param {boolean} value */
export const setStale = value => {
  if (value === areStale) return;
  areStale = value;
  dispatchEvent(new Event("stale"));
};

/**
 * Hysteresis: returns the previous estimate for this key until the new one is 10% lower or 25% higher.
 * @param {string} key
 * @param {number} seconds
 */
export const steady = (key, seconds) => {
  const before = held.get(key);
  if (before !== undefined && seconds > 0.9 * before && seconds < 1.25 * before) return before;
  if (held.size >= maxHeld) held.clear();
  held.set(key, seconds);
  return seconds;
};

/** Larger values are rounded in larger steps. @param {number} value */
const stepOf = value => {
  if (value < 2) return 0.5;
  if (value < 10) return 1;
  if (value < 30) return 5;
  if (value < 100) return 10;
  return 50;
};

/** @param {number} value @param {number} finestStep */
const coarse = (value, finestStep) => {
  const step = Math.max(finestStep, stepOf(value));
  return Math.round(value / step) * step;
};

/** Rounds like HumanFormat.Estimate, so that rows agree with the node's headline and the CLI. @param {number} seconds */
export const about = seconds => {
  if (seconds < 55) return `about ${coarse(Math.max(5, seconds), 5)} s`;
  if (seconds < 55 * 60) return `about ${coarse(seconds / 60, 1)} min`;
  if (seconds < 22.5 * hour) return `about ${coarse(seconds / hour, 0.5)} h`;
  if (seconds < 1.25 * day) return "about 1 day";
  if (seconds < 350 * day) return `about ${coarse(seconds / day, 0.5)} days`;
  if (seconds < 1.25 * year) return "about 1 year";
  if (seconds < 100 * year) return `about ${coarse(seconds / year, 0.5)} years`;
  return "over 100 years";
};

/**
 * Returns a text such as "about 3 h left", or "" if the time is unknown.
 * @param {string} key @param {number | null | undefined} seconds
 */
export const timeLeft = (key, seconds) => typeof seconds === "number" ? `${about(steady(key, seconds))} left` : "";
