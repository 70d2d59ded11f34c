// The settings of a folder's earlier runs. With any others, its files would all get a second job. localStorage has the runs of
// this browser at this node's address, even those that have no jobs yet. The cluster knows the runs that a batch lists.
import { caller, request } from "./api.js";
import { hashTitleOf } from "./functions.js";
import { escapePath, sourceOf } from "./names.js";
import { isInFolder } from "./run.js";

/**
 * @typedef {Record<string, string>} Fields as in a request
 * @typedef {object} EarlierRun
 * @property {string} source empty if the cluster says only that it is another one
 * @property {Fields} fields
 * @property {boolean} isComplete
 * @property {boolean} [replaces] of an interrupted run
 * @property {string} [client] the owner of a complete run
 * @property {boolean} [isGone] whether the batch no longer lists it
 */

/**
 * @typedef {object} RunLookup what a batch lists of the caller's jobs; see EarlierRun.cs
 * @property {EarlierRun} [run] overrules what this browser remembers
 * @property {EarlierRun[]} [listed] all runs of the source or its folders
 * @property {boolean} [hasOthers]
 */

const maxBatches = 10; // per source
const maxFolders = 10; // that the cluster is asked about, in a URL
const replaces = "In its batch, a folder replaces an earlier one with the same name and settings.";

/** The names of the folders and loose files. @param {import("./run.js").Item[]} files */
export const rootsOf = files => [...new Set(files.map(file => file.path.split("/")[0]))];

/**
 * The source of these files, and then that of each folder among them, which may be sent alone or with others next time. Loose
 * files do not change the source of the folders beside them.
 * @param {import("./run.js").Item[]} files
 */
export const sourcesOf = files => {
  const inFolders = files.filter(isInFolder), roots = rootsOf(inFolders.length > 0 ? inFolders : files);
  return [sourceOf(roots), ...inFolders.length > 0 && roots.length > 1 ? roots.map(root => sourceOf([root])) : []];
};

/** Whoever signs in next has other jobs, and must not see these batches. @param {string} source */
const keyOf = (source, user = caller.token ? caller.name : "") => `jobnode-runs ${JSON.stringify([user, source])}`;

/** Where 0.34 kept the settings of an interrupted run. @param {string} source */
const oldKeyOf = source => `jobnode-run ${source}`;

/** The last run of a source to each batch, the latest first. @param {string} source @returns {EarlierRun[]} */
const runsOf = source => {
  const old = localStorage.getItem(oldKeyOf(source));
  const fallback = old ? [{ source, fields: JSON.parse(old), isComplete: false }] : [];
  return JSON.parse(localStorage.getItem(keyOf(source)) ?? "null") ?? fallback;
};

/**
 * The last run of the first source that has one, to this batch if one is named.
 * @param {string[]} sources @param {string} [batch]
 */
export const findRun = (sources, batch) => sources.flatMap(runsOf).find(run => batch === undefined || run.fields.batch === batch);

/**
 * Asks for the caller's runs of this source in a batch, and for those of other sources with one of these folders. The remembered
 * run stands as long as the batch lists it, or if it was interrupted, since it may have no jobs yet.
 * @param {string} source @param {string[]} folders @param {string} batch @param {EarlierRun | undefined} known
 * @returns {Promise<RunLookup>}
 */
export const fetchRuns = async (source, folders, batch, known) => {
  const query = new URLSearchParams({ batch, source, folders: folders.slice(0, maxFolders).map(escapePath).join("/") });
  /** @type {{ runs: (import("./common.js").Job & { isSameSource: boolean })[], hasOthers: boolean }} runs have only settings */
  const { runs, hasOthers } = JSON.parse(await request("GET", `dashboard/runs?${query}`));
  const listed = runs
    .map(run => ({ source: run.isSameSource ? source : "", fields: fieldsOf({ ...run, batch }), isComplete: true }));
  const stands = known && (!known.isComplete
    || runs.some(run => run.isSameSource === (known.source === source) && isSame(fieldsOf(run), known.fields)));
  // Without a token, the caller is its address. If that has changed, the answer says nothing about the remembered run.
  const gone = known?.client === caller.name ? { ...known, isGone: true } : undefined;
  return { run: stands ? undefined : listed[0] ?? gone, listed, hasOthers };
};

/** The counts that the node has read, in digits, by their text, such as "1M". @type {Map<string, string>} */
export const counts = new Map();
export const inDigits = (text = "") => counts.get(text) ?? text;

/** A run that was sent during an outage has its count as typed. @param {Fields} one @param {Fields} other */
const isSame = (one, other) => inDigits(one.iterations) === inDigits(other.iterations)
  && ["hash", "priority", "proof"].every(name => one[name] === other[name]);

/** A job's settings. @param {import("./common.js").Job} job @returns {Fields} */
export const fieldsOf = ({ iterations, hash, priority, batch, proof }) =>
  ({ iterations: String(iterations), hash, priority: String(priority), batch: batch ?? "", ...proof && { proof: "true" } });

/** @param {string} source @param {string} batch @param {EarlierRun | undefined} run none forgets the last one */
export const rememberRun = (source, batch, run) => {
  const runs = [...run ? [run] : [], ...runsOf(source).filter(other => other.fields.batch !== batch)];
  localStorage.removeItem(oldKeyOf(source));
  if (runs.length > 0) localStorage.setItem(keyOf(source), JSON.stringify(runs.slice(0, maxBatches)));
  else localStorage.removeItem(keyOf(source));
};

/** @param {Fields} fields */
const describeSettings = ({ iterations, hash, priority, proof }) =>
  `iterations ${iterations}, ${hashTitleOf({ hash })}, priority ${priority}, ${proof ? "with" : "no"} proof`;

/**
 * Says why a run would not take the place of the earlier one, if it would not.
 * @param {EarlierRun | undefined} earlier @param {string} source @param {Fields} fields
 */
const findDifference = (earlier, source, fields) => {
  if (!earlier) return "";
  if (earlier.fields.batch !== fields.batch) {
    const place = earlier.fields.batch ? `went to batch ${earlier.fields.batch}` : "had no batch";
    return `The earlier run ${place}, so both sets of jobs will stay.`;
  }
  if (!earlier.isComplete && earlier.source !== source) {
    return "This will not finish the interrupted run, which had other folders. For that, drop exactly those, all at once.";
  }
  if (earlier.replaces) return "The interrupted run had “Replace all that I have”. Tick it again, or the older jobs will stay.";
  const advice = "“Replace all that I have” takes all your other jobs off the list, even those of other folders";
  if (isSame(fields, earlier.fields)) {
    return earlier.source ? ""
      : `The earlier run came from a program or had other folders, so it stays, and files may be listed twice. ${advice}.`;
  }
  const inList = ` in the list${earlier.source && ", unless the earlier one is incomplete"}. ${advice}`;
  const text = `The earlier run had other settings (${describeSettings(earlier.fields)}), so both sets of jobs will stay`;
  return `${text}${fields.batch && inList}.`;
};

/**
 * Says what a run would do to the jobs that its files already have.
 * @param {string[]} sources see sourcesOf @param {Fields} fields @param {boolean} hasFolder @param {RunLookup} lookup
 * @returns {{ text?: string, tone?: string }}
 */
export const compareWithEarlier = (sources, fields, hasFolder, { run: found, listed = [], hasOthers }) => {
  if (found?.isGone) return { text: "The batch no longer lists the earlier run. Check the settings before you send it again." };
  const runs = found ? [found] : sources.map(source => findRun([source], fields.batch) ?? findRun([source]));
  const difference = runs.map(run => findDifference(run, sources[0], fields)).find(Boolean), earlier = runs.find(Boolean);
  if (difference) return { text: difference, tone: "wait" };
  if (!earlier && sources.some(source => localStorage.getItem(keyOf(source, "")))) {
    return { text: "The earlier run was sent without a token. If it is still listed, both sets of jobs will stay.", tone: "wait" };
  }
  // The names of jobs cannot tell whether they are of this folder: the CLI may have sent it as "." or "*".
  if (!earlier && hasOthers) {
    return { text: "Your other jobs in this batch stay. If all are of this folder, tick “Replace”, or files are listed twice." };
  }
  if (!earlier) return hasFolder && fields.batch !== "" ? { text: replaces } : {};
  const replacement = earlier.source === sources[0] ? replaces : "That run had other folders, so its jobs stay in the list.";
  const text = `With these settings of the ${earlier.isComplete ? "earlier" : "interrupted"} run, unchanged files keep their jobs`
    + ", unless those were cancelled or have expired.";
  const note = fields.batch && earlier.isComplete ? `${text} ${replacement}` : text;
  const other = listed.find(run => !isSame(run.fields, fields));
  if (!other) return { text: note };
  const warning = `The batch also lists a run with other settings (${describeSettings(other.fields)})`;
  return { text: `${warning}. If that is complete, both sets of jobs will stay. ${note}`, tone: "wait" };
};
