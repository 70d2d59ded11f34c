// Entry point and cluster overview: health summary, four figures, and the nodes. Polls GET /status.
import { byId, compact, duration, el, formatTime, reconcile, setMessage, setText, setTitle, withLinks } from "./common.js";
import { ApiError, caller, curlExample, mayEnqueue, readCaller, request, setStopped } from "./api.js";
import { sample } from "./chart.js";
import { isStale, setStale, steady } from "./estimate.js";
import "./focus.js";
import { followHistory } from "./history.js";
import { pollJobs, showCounts } from "./jobs.js";
import { isOffered, nameOf, showNodes, showQuarantines } from "./nodes.js";
import "./sections.js";
import { isDefaultList, onRoute, route, sectionOf, setDefaultView } from "./route.js";
import { isSender } from "./send.js";
import { startOver } from "./signin.js";
import { readToken } from "./token.js";
import "./viewer.js";
import "./work.js";

/**
 * @typedef {import("./nodes.js").Node} Node
 * @typedef {{ summary: string, work?: string | null, remark?: string | null }} HeadlineParts
 * @typedef {object} Verdict
 * @property {"well" | "concern" | "down"} health
 * @property {string} headline
 * @property {HeadlineParts} [headlineParts]
 * @property {string} detail
 * @property {string[]} findings
 * @property {boolean} [urgent] one more failure stops the cluster
 * @typedef {object} Status
 * @property {{ address: string, apiAddress: string }} node
 * @property {string | null} leader
 * @property {Node[]} nodes
 * @property {import("./nodes.js").Quarantine[] | null} [quarantines]
 * @property {import("./jobs.js").Counts & { lastKnown: boolean }} queue
 * @property {number} iterationsPerSecondNow
 * @property {number | null} etaSeconds
 * @property {Verdict} verdict
 */

const graceMs = 3000; // shorter delays are not reported
const pollIntervalMs = 1000;
const tones = { well: "good", concern: "wait", down: "bad" };

/** @type {Status} */
let status;
let respondedAt = 0; // time of the last status response
let latencyMs = 0; // latency of that response
/** Why the last request failed; null if it succeeded, or is merely slow. @type {ApiError | null} */
let failure = null;
/** The work on display, and what it was worded for. */
let heldWork = { key: "", text: "" };

const staleMs = () => Date.now() - respondedAt;
const isSlow = () => staleMs() > Math.max(graceMs, 2 * latencyMs);
const isUnreachable = () => failure !== null && staleMs() > graceMs;
const isAvailable = () => !isUnreachable() && status.verdict.health !== "down";

/** @returns {Verdict} */
const describeFailure = () => {
  const asOf = `Showing the state as of ${formatTime(respondedAt)}.`;
  const hasOthers = status.nodes.some(node => isOffered(node) && node.address !== status.node.address);
  const findings = hasOthers ? ["Other nodes serve this page too: select a voter below."] : [];
  if (failure?.type === "/problems/node-removed") {
    return { health: "down", headline: "Node removed", detail: `${location.host} has left its cluster. ${asOf}`, findings };
  }
  // A script cannot tell a certificate that the browser rejects from a node that is down.
  const mayBeRenewed = location.protocol === "https:" && failure?.status === 0;
  const advice = mayBeRenewed ? " If the node is running, it may have a new certificate: reload this page." : "";
  const detail = `${location.host} is unreachable from this browser. ${asOf}${advice}`;
  return { health: "down", headline: "Node unreachable", detail, findings };
};

/** The node's verdict, unless the node itself is unreachable or slow. @returns {Verdict} */
const currentVerdict = () => {
  if (isUnreachable()) return describeFailure();
  if (isSlow()) {
    return {
      health: "concern",
      headline: "Slow to respond",
      detail: `The last response arrived ${duration(staleMs() / 1000)} ago. The data below may be stale.`,
      findings: [],
    };
  }
  return status.verdict;
};

/** Keeps the previous text while only its estimate wavers. @param {string} summary @param {string} work */
const steadyWork = (summary, work) => {
  const { pending, running, paused = 0 } = status.queue;
  const eta = pending + running > paused ? status.etaSeconds : null;
  const key = eta === null ? work : `${summary} ${steady("queue", eta)}`;
  if (key !== heldWork.key) heldWork = { key, text: work };
  return heldWork.text;
};

/** @param {Verdict} verdict */
const showVerdict = ({ health, headline, headlineParts, detail, findings, urgent }) => {
  // The page's own verdicts have no parts.
  const { summary, work, remark } = headlineParts ?? { summary: headline };
  byId("verdict").className = tones[health];
  byId("verdict").classList.toggle("urgent", urgent === true);
  setText(byId("verdict-health"), `${summary}.`);
  // Whatever follows a problem's headline reads as its cause. That is the detail, except where the headline names no problem.
  const isWell = health === "well", isCauseInFindings = summary === "Needs attention" && findings.length > 0;
  const workText = work ? `${steadyWork(summary, work)}.` : "", remarkText = remark ? `${remark}.` : "";
  const cause = isCauseInFindings ? `${findings[0]} ${detail}` : detail;
  setText(byId("verdict-work"), isWell && work ? ` ${workText}` : "");
  // The remark goes below the headline, which must fit one line on a phone.
  setMessage(byId("reason"), (isWell ? [remarkText, detail] : [cause, workText, remarkText]).filter(Boolean).join(" "));
  reconcile(byId("findings"), findings.slice(isCauseInFindings ? 1 : 0), text => text, text => el("li", {}, withLinks(text)));
  byId("findings").className = health === "down" ? "bad" : "wait";
  // The other sections have only a banner.
  byId("banner").hidden = isWell;
  byId("banner").className = tones[health];
  setMessage(byId("banner-text"), isWell ? "" : `${summary}. ${cause}`);
  if (sectionOf(route()) !== "cluster") return;
  if (isWell) setTitle(ownName());
  else setTitle(summary, ownName());
};

const ownName = () => nameOf(status.nodes.find(node => node.address === status.node.address) ?? status.node);

/** Counts as `jobnode status` does: paused jobs are not pending. @param {number | null} rate */
const showFigures = rate => {
  const { running, pending, paused = 0, completed, lastKnown } = status.queue;
  // Without a leader, the node does not know which jobs are running or paused.
  const waiting = lastKnown ? pending + running : pending - paused;
  setText(byId("rate"), rate === null ? "–" : `${compact(rate)}/s`);
  setText(byId("running"), lastKnown ? "–" : compact(running));
  setText(byId("pending-label"), lastKnown ? "unfinished" : "pending");
  setText(byId("pending"), pending < 0 ? "–" : compact(waiting));
  setText(byId("completed"), completed < 0 ? "–" : compact(completed));
};

const show = () => {
  const verdict = currentVerdict();
  const isCurrent = isAvailable() && !isSlow(), rate = isCurrent ? status.iterationsPerSecondNow : null;
  showVerdict(verdict);
  setStale(!isCurrent || status.queue.lastKnown);
  for (const part of ["figures", "jobs", "batches", "batch-card", "my-work", "job"]) {
    byId(part).classList.toggle("stale", isStale());
  }
  byId("nodes").classList.toggle("stale", isUnreachable() || isSlow());
  setText(byId("node"), ownName());
  showFigures(rate);
  sample(rate);
  showCounts(status.queue);
  showNodes(status.nodes, status.node.address, status.verdict.health === "down");
  showQuarantines(status.quarantines ?? []);
  showWelcome();
};

/** A cluster without any job invites the first one, instead of showing zeros and empty lists. */
const showWelcome = () => {
  if (!status) return;
  const { pending, running, completed, pulled, cancelled, lastKnown } = status.queue;
  const isEmpty = !lastKnown && pending + running + completed + pulled + cancelled === 0;
  document.body.classList.toggle("no-jobs", isEmpty && isAvailable() && isDefaultList() && mayEnqueue());
  setText(byId("curl"), curlExample());
};
onRoute(showWelcome);

const update = () => {
  if (status) {
    show();
  } else if (staleMs() > graceMs && !byId("reason").textContent) {
    setText(byId("reason"), "No response yet. The connection is slow, or the node is busy.");
  }
};

const poll = async () => {
  if (caller.token && caller.token !== readToken()) return startOver(); // another tab may have signed out
  const sentAt = Date.now();
  try {
    await readCaller();
    const isFirst = !status;
    status = JSON.parse(await request("GET", "status"));
    respondedAt = Date.now();
    latencyMs = respondedAt - sentAt;
    failure = null;
    setStopped(status.leader === null && status.verdict.health === "down");
    if (isFirst && isSender()) setDefaultView("home", "work");
    followHistory([status.verdict.health, status.leader, ...status.nodes.map(node => node.alive)].join());
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (status && error.status === 401) return startOver();
    failure = error;
    if (!status) setText(byId("reason"), error.status === 401 ? "Sign in to see this cluster." : error.message);
  }
  update();
  setTimeout(poll, pollIntervalMs);
};
respondedAt = Date.now();
poll();
pollJobs();
setInterval(() => { if (staleMs() > graceMs) update(); }, pollIntervalMs);
