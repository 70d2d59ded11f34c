// The job detail view: fields, history, and actions.
import { cancelJob, changeJobs, warnOfOthers } from "./confirm.js";
import {
  bind, byId, copy, duration, durationFloor, el, exactly, formatTime, parseJobs, reconcile, setText, setTitle, shortId,
  showFacts,
} from "./common.js";
import { hashTitleOf } from "./functions.js";
import { ApiError, mayChange, ownersOf, request, segmentOf, whyMissing } from "./api.js";
import { about, isStale, steady, timeLeft } from "./estimate.js";
import { maxPageSize, readJobs } from "./paging.js";
import { hrefOf, navigate, route } from "./route.js";
import { doneOf, isEndless, isOpen, showState, stateOf } from "./rows.js";
import { sendAgain } from "./send.js";
import { showText } from "./viewer.js";
import { openVerify } from "./verify.js";

/** @typedef {import("./common.js").Job} Job */

/** @param {Job} job */
const progressOf = ({ iterations, iterationsDone: done }) =>
  `${BigInt(done) < BigInt(iterations) ? `${exactly(done)} of ` : ""}${exactly(iterations)}`;

const bar = byId("job-progress", HTMLProgressElement), copyResult = byId("copy-result", HTMLButtonElement);

let shownId = "";
/** The job's progress, and then its estimates. @type {string[]} */
let outlook = [];

const showOutlook = () => {
  setText(byId("job-outlook"), (isStale() ? outlook.slice(0, 1) : outlook).filter(Boolean).join(" · "));
  bar.ariaValueText = byId("job-outlook").textContent;
};
addEventListener("stale", showOutlook);

/** @param {string} id */
const showOnlyId = id => {
  shownId = id;
  setText(byId("job-name"), `Job ${shortId(id)}`);
  setTitle(`Job ${shortId(id)}`);
  setText(byId("job-state"), "");
  outlook = [];
  showOutlook();
  byId("job-facts").replaceChildren();
  byId("job-history").replaceChildren();
  byId("job-bar").hidden = byId("job-actions").hidden = true;
};

/** @param {string} id */
export const showJob = async id => {
  if (id !== shownId) {
    showOnlyId(id);
    setText(byId("job-error"), "");
  }
  try {
    if (/^[0-9a-f-]{6,35}$/i.test(id)) return await expand(id);
    /** @type {Job} */
    const job = parseJobs(await request("GET", `jobs/${segmentOf(id)}`));
    if (route().id === id) render(job);
    await showHistory(id);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (route().id !== id || error.status === 401) return; // the sign-in says what is missing
    if (error.status === 404) showOnlyId(id); // it has expired, or a new token hides it
    setText(byId("job-error"), error.status === 404 ? `Job not found. ${whyMissing()}` : error.message);
  }
};

/** Goes to the job whose ID ends like this, or lists them if there are several. @param {string} id */
const expand = async id => {
  const { jobs } = await readJobs({ search: id }, maxPageSize, () => route().id === id);
  const found = jobs.filter(job => job.id.replaceAll("-", "").endsWith(id.replaceAll("-", "").toLowerCase()));
  if (found.length === 0) throw new ApiError(404);
  if (route().id === id) navigate(found.length === 1 ? { id: found[0].id } : { view: "all", id: "", search: id }, true);
};

/** @param {string} id */
const showHistory = async id => {
  /** @type {{ time: string, text: string }[]} */
  let steps = [];
  try {
    steps = JSON.parse(await request("GET", `jobs/${segmentOf(id)}/history`));
  } catch (error) {
    // The job is shown without its history.
    if (!(error instanceof ApiError)) throw error;
  }
  if (route().id !== id) return;

  // A long job is assigned again after each preemption, often to a few nodes in turn. Each text gets one line.
  reconcile(byId("job-history"), [...Map.groupBy(steps, step => step.text)], ([text]) => text, ([text]) => {
    const time = el("time"), repeats = el("span", { className: "soft" });
    return bind(el("li", {}, time, el("span", {}, text, repeats)), ([, same]) => {
      setText(time, formatTime(same[0].time));
      setText(repeats, same.length > 1 ? ` · ${same.length} times, last at ${formatTime(same.at(-1).time)}` : "");
    });
  });
};

/** @param {Job} job */
const render = job => {
  const name = job.name ?? `Job ${shortId(job.id)}`;
  const started = Date.parse(job.enqueuedAt);
  setText(byId("job-error"), "");
  setText(byId("job-name"), name);
  setTitle(isOpen(job) && !job.paused ? doneOf(job) : stateOf(job), name);
  const start = job.startsInSeconds && !job.paused ? `starts in ${about(steady(`start ${job.id}`, job.startsInSeconds))}` : "";
  showState(byId("job-state"), stateOf(job));
  outlook = isOpen(job) ? [doneOf(job), start, isEndless(job) ? "endless" : timeLeft(job.id, job.etaSeconds)] : [];
  showOutlook();
  byId("job-bar").hidden = !isOpen(job) || isEndless(job);
  bar.value = job.progress;

  const finished = job.completedAt === null ? null : Date.parse(job.completedAt);
  showFacts(byId("job-facts"), [
    { label: "Result", text: job.result, isCode: true },
    { label: "Function", text: hashTitleOf(job) },
    { label: "Iterations", text: progressOf(job) },
    { label: "Earlier iterations", text: job.earlierIterations !== undefined && exactly(job.earlierIterations) },
    { label: "Proves", text: job.provenSeconds !== undefined && `${durationFloor(job.provenSeconds)} of a fast core` },
    { label: "Rechecked", text: job.rechecked === true && "Every iteration is computed twice." },
    { label: "Batch", text: job.batch, href: hrefOf({ batch: job.batch ?? "" }) },
    { label: "Superseded", text: job.superseded === true && "A later run of its folder has taken it off the batch's list." },
    { label: "Client", text: job.client, href: hrefOf({ client: ownersOf(job)[0] }) },
    { label: "Enqueued", text: formatTime(started) },
    { label: "Priority", text: job.priority > 0 && `${job.priority} of 9` },
    { label: "Computed by", text: job.nodeName ?? job.node },
    {
      label: job.state === "cancelled" ? "Cancelled" : "Completed",
      text: finished !== null && `${formatTime(finished)}, after ${duration(Math.max(1, (finished - started) / 1000))}`,
    },
    { label: "Proof", text: job.proof === true && "Recorded. It expires with the job, so save it if you need it." },
    { label: "Expires", text: job.expiresAt !== undefined && formatTime(job.expiresAt) },
    { label: "ID", text: job.id, isCode: true },
  ]);
  byId("job-actions").hidden = false;
  copyResult.hidden = !job.result;
  copyResult.onclick = () => copy(job.result ?? "", copyResult);
  byId("copy-link").onclick = event => copy(location.href, /** @type {HTMLButtonElement} */ (event.currentTarget));
  byId("cancel-job").hidden = byId("job-sign-in").hidden = !isOpen(job);
  byId("cancel-job").onclick = () => cancelJob(job);
  byId("pause-job").hidden = byId("prioritize-job").hidden = !isOpen(job) || job.paused === undefined || !mayChange(job);
  setText(byId("pause-job"), job.paused ? "Resume" : "Pause");
  byId("pause-job").onclick = () => changeJobs(job.paused ? "resume" : "pause", [job], warnOfOthers(ownersOf(job)));
  byId("prioritize-job").onclick = () => changeJobs("priority", [job], warnOfOthers(ownersOf(job)));
  byId("send-again").onclick = () => sendAgain(job);
  byId("check-result").hidden = !job.result;
  byId("show-proof").hidden = !job.proof;
  setText(byId("show-proof"), job.result ? "Show proof" : "Show proof so far");
  byId("check-result").onclick = () => openVerify(job);
  byId("show-proof").onclick = job.result
    ? () => showText(`Proof of ${name}`, `jobs/${segmentOf(job.id)}/proof`, `${job.id}.proof`)
    : () => showText(`Proof of ${name} so far`, `jobs/${segmentOf(job.id)}/proof?partial=true`, `${job.id}.partial.proof`);
};
