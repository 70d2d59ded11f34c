// What a user is told about batches, lists and paused jobs.

import { count, enumerate, warn } from "./messages.mjs";
import { SHORTENED } from "./names.mjs";
/** @import { Batch, BatchResult, Sender } from "./public.mjs" */

/** @param {Sender} sender */
export function describeSender({ client, source, stopped }) {
  if (!stopped) return `${client} is still sending ${source}.`;
  // The sources of files are paths.
  const hint = source.startsWith("enqueue") ? "" : ", with exclude for files that cannot be read";
  const remedy = source.includes(" without a key (")
    ? "Repeat the call with the key of its error, or enqueue what is missing and then call dismissSenders."
    : `Repeat the same call or command to finish it${hint}, or accept the batch as it is with dismissSenders.`;
  return `${client} stopped sending ${source}. ${remedy}`;
}

/** @param {Batch} batch */
export const describeIncomplete = ({ name, senders }) =>
  [`Batch ${name} is incomplete.`, ...senders.filter(sender => sender.stopped).map(describeSender)].join(" ");

/** @param {BatchResult[]} results */
export function warnOfNames(results) {
  const last = new Map(results.map(({ name, result }) => [name ?? "", result]));
  const changed = [...new Set(results.flatMap(({ name, result }) => name && last.get(name) !== result ? name : []))];
  if (changed.length > 0) {
    warn(`different results have the same name, as if a file had changed: ${enumerate(changed)}.`);
  }
  const shortened = [...last.keys()].filter(name => name.startsWith(SHORTENED));
  if (shortened.length > 0) {
    warn(`${count(shortened.length, "name")} had to be shortened: ${enumerate(shortened)}.`);
  }
}

/**
 * Says what a finished run has changed in its batch.
 * @param {{ warning?: string, client?: string, superseded?: number, supersededPending?: number, leftInOtherRun?: number,
 *   lastRun?: { sent: number } }} report
 * @param {string | null} [batch]
 */
export function reportRun({ warning, client, superseded, supersededPending, leftInOtherRun, lastRun }, batch) {
  const name = JSON.stringify(batch), owner = client && `client: ${JSON.stringify(client)}`;
  if (warning) warn(warning);
  if (owner) warn(`your address has changed. To get this run's results, call batchResults(${name}, { ${owner} }).`);
  if (superseded) warn(`superseded ${count(superseded, "job")} of earlier runs, which the batch no longer lists.`);
  if (supersededPending) {
    warn(`the cluster is still computing ${count(supersededPending, "superseded job")}. `
      + `To stop that, call cancelJobs({ batch: ${name}, state: "superseded"${owner ? `, ${owner}` : ""} }).`);
  }
  if (leftInOtherRun) {
    const own = lastRun ? `the ${lastRun.sent}` : "those";
    warn(`the batch still lists ${count(leftInOtherRun, "other job")} besides ${own} of this run. `
      + "To list only what this call sends, repeat it with replace: true.");
  }
}

/**
 * Says what a list has besides its last run, and what it has dropped.
 * @param {{ lastRun?: { sent: number, others: number }, mixed?: boolean, collected?: number }} page
 */
export function warnOfContent({ lastRun, mixed, collected }) {
  const remedy = "For a list of one run, call enqueueFiles with all its paths and replace: true.";
  if (lastRun) {
    warn(`the list has ${count(lastRun.sent + lastRun.others, "result")}: ${lastRun.sent} from the last run, `
      + `and ${count(lastRun.others, "other")}. ${remedy}`);
  } else if (mixed) {
    warn(`the list mixes several runs, so it may have files that have been deleted. ${remedy}`);
  }
  if (collected) warn(`the list no longer has ${count(collected, "expired result")} that you pulled with earlier lists.`);
}

/**
 * Says which of the accepted jobs their batch does not list.
 * @param {{ id: string, warning?: string }[]} answers
 */
export function warnOfUnlisted(answers) {
  for (const warning of new Set(answers.flatMap(answer => answer.warning ?? []))) {
    warn(`job ${enumerate(answers.filter(answer => answer.warning === warning).map(answer => answer.id))}: ${warning}`);
  }
}

/** @param {{ id: string, warning?: string }} answer of an upload */
export function idOf(answer) {
  warnOfUnlisted([answer]);
  return answer.id;
}

/** @param {string} subject */
export const warnOfPause = subject => warn(`${subject} is paused. Waiting until it is resumed.`);
