// The earlier runs that the form lists. With other settings than theirs, every file would get a second job. The cluster knows
// the runs that have jobs. localStorage has this browser's interrupted ones, which may have none yet.
import { caller, request } from "./api.js";
import { iterationsOf } from "./common.js";
import { hashTitleOf } from "./functions.js";

/**
 * @typedef {Record<string, string>} Fields as in a request
 * @typedef {object} EarlierRun
 * @property {string} source empty if the cluster says only that it is another one
 * @property {Fields} fields
 * @property {boolean} [replaces] only an interrupted run has this
 */

const maxBatches = 10; // per source

/** Whoever signs in next has other jobs, and must not see these batches. @param {string} source */
const keyOf = source => `jobnode-runs ${JSON.stringify([caller.token ? caller.name : "", source])}`;

/**
 * A source's interrupted run in each batch, the latest first. Version 0.35 also stored complete runs, and other sources.
 * @param {string} source @returns {EarlierRun[]}
 */
export const interruptedRuns = source => JSON.parse(localStorage.getItem(keyOf(source)) ?? "[]")
  .filter((/** @type {EarlierRun & { isComplete?: boolean }} */ run) => run.source === source && !run.isComplete);

/** @param {string} source @param {string} batch */
export const findInterrupted = (source, batch) => interruptedRuns(source).find(run => run.fields.batch === batch);

/** @param {string} source @param {string} batch @param {EarlierRun} [run] none forgets the last one */
export const rememberRun = (source, batch, run) => {
  const runs = [...run ? [run] : [], ...interruptedRuns(source).filter(other => other.fields.batch !== batch)];
  if (runs.length > 0) localStorage.setItem(keyOf(source), JSON.stringify(runs.slice(0, maxBatches)));
  else localStorage.removeItem(keyOf(source));
};

/** A job's settings. @param {import("./common.js").Job} job @returns {Fields} */
export const fieldsOf = ({ iterations, hash, priority, batch, proof }) =>
  ({ iterations: String(iterations), hash, priority: String(priority), batch: batch ?? "", ...proof && { proof: "true" } });

/** The caller's runs in a batch; see EarlierRun.cs. @param {string} source @param {string} batch */
export const fetchRuns = async (source, batch) => {
  /** @type {{ runs: (import("./common.js").Job & { isSameSource: boolean })[] }} they have only the settings of a job */
  const { runs } = JSON.parse(await request("GET", `dashboard/runs?${new URLSearchParams({ batch, source })}`));
  return runs.map(run => ({ source: run.isSameSource ? source : "", fields: fieldsOf({ ...run, batch }) }));
};

/** @param {Fields} one @param {Fields} other */
export const isSame = (one, other) =>
  ["iterations", "hash", "priority", "proof", "batch"].every(name => one[name] === other[name]);

/** @param {EarlierRun} run */
export const describeRun = ({ source, fields: { iterations, hash, priority, proof, batch }, replaces }) => {
  const count = /^\d+$/.test(iterations) ? iterationsOf(iterations) : `${iterations} iterations`;
  const settings = `${count} of ${hashTitleOf({ hash })}, priority ${priority}, ${proof ? "with" : "no"} proof`;
  if (replaces === undefined) return `${source || "Another source"}: ${settings}`;
  return `Interrupted, ${batch ? `in batch ${batch}` : "without a batch"}: ${settings}${replaces ? ", with “Replace”" : ""}`;
};
