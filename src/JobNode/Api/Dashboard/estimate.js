// Estimates of the time left, rounded and held steady. The leader's figures move with every measurement of the hash rate.

const hour = 3600, day = 24 * hour, year = 365.25 * day;
const maxHeld = 20000; // twice the longest list

/** The estimate on display, in seconds, per job or batch. @type {Map<string, number>} */
const held = new Map();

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

/** @param {number} value @param {number} finestStep */
const coarse = (value, finestStep) => {
  const step = Math.max(finestStep, value < 2 ? 0.5 : value < 10 ? 1 : value < 30 ? 5 : value < 100 ? 10 : 50);
  return Math.round(value / step) * step;
};

/** Rounds like HumanFormat.Estimate, so that rows agree with the node's headline and the CLI. @param {number} seconds */
export const about = seconds => seconds < 55 ? `about ${coarse(Math.max(5, seconds), 5)} s`
  : seconds < 55 * 60 ? `about ${coarse(seconds / 60, 1)} min`
  : seconds < 22.5 * hour ? `about ${coarse(seconds / hour, 0.5)} h`
  : seconds < 1.25 * day ? "about 1 day"
  : seconds < 350 * day ? `about ${coarse(seconds / day, 0.5)} days`
  : seconds < 1.25 * year ? "about 1 year"
  : seconds < 100 * year ? `about ${coarse(seconds / year, 0.5)} years` : "over 100 years";

/** Such as "about 3 h left"; empty if unknown. @param {string} key @param {number | null | undefined} seconds */
export const timeLeft = (key, seconds) => typeof seconds === "number" ? `${about(steady(key, seconds))} left` : "";
