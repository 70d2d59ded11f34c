// Verifies a result in the browser, without trusting the cluster. With a proof, the pieces are checked on all cores.
import { byId, setText } from "./common.js";
import { hashTitleOf } from "./functions.js";
import { ApiError, request, segmentOf } from "./api.js";
import { timeLeft } from "./estimate.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {{ position: number, digest: string }} Point a chain's digest after `position` iterations
 */

const dialog = byId("check-dialog", HTMLDialogElement), bar = byId("check-progress", HTMLProgressElement);
const fileInput = byId("check-file", HTMLInputElement), textInput = byId("check-text", HTMLTextAreaElement);
const start = byId("check-start", HTMLButtonElement), message = byId("check-message");

/** @type {Set<Worker>} */
const workers = new Set();
let generation = 0; // identifies the check in progress

const stop = () => {
  generation++;
  for (const worker of workers) worker.terminate();
  workers.clear();
  bar.hidden = true;
  start.disabled = false;
};

/** A verdict is about one input. The one that the user has given last takes the place of the other. */
const showInput = () => {
  const file = fileInput.files?.[0], typed = textInput.value === "" ? "" : "The text will be checked.";
  stop();
  message.className = "";
  setText(message, file ? `The file ${file.name} will be checked.` : typed);
};
fileInput.onchange = () => {
  textInput.value = "";
  showInput();
};
textInput.oninput = () => {
  fileInput.value = "";
  showInput();
};

/** @param {Int32Array} digest */
const toHex = digest => Array.from(digest, part => (part >>> 0).toString(16).padStart(8, "0")).join("");

/** @param {string} digest */
const fromHex = digest => Int32Array.from(digest.match(/.{8}/g) ?? [], part => Number.parseInt(part, 16));

/**
 * @param {Worker} worker
 * @param {{ hash: string } & ({ file: Blob } | { digest: Int32Array, steps: number })} task
 * @param {(steps: number) => void} onProgress
 * @returns {Promise<string>} the digest
 */
const compute = (worker, task, onProgress) => new Promise((done, reject) => {
  worker.onmessage = ({ data: { digest, failure, isUnknown, done: steps } }) => {
    if (digest) return done(toHex(digest));
    if (!failure && !isUnknown) return onProgress(steps);
    const detail = isUnknown ? `This page cannot compute ${hashTitleOf(task)}. Use the jobnode command.`
      : `This file cannot be read: ${failure}`;
    reject(new ApiError(400, JSON.stringify({ detail })));
  };
  worker.onerror = () => reject(new ApiError(400, JSON.stringify({ detail: "The check could not run. Reload the page." })));
  worker.postMessage(task);
});

const newWorker = () => {
  const worker = new Worker("dashboard/chain.js", { type: "module" });
  workers.add(worker);
  return worker;
};

/**
 * The job's proof points. Empty if it has none, or if they cannot be read: the whole chain is then recomputed.
 * @param {Job} job
 * @returns {Promise<Point[]>}
 */
const readProof = async job => {
  try {
    const lines = (await request("GET", `jobs/${segmentOf(job.id)}/proof`)).trim().split("\n").slice(1);
    const points = lines.map(line => line.trim().split(" ")).map(([position, digest = ""]) => ({ position: +position, digest }));
    const isWellFormed = points.every(({ position, digest }, i) => /^[0-9a-f]+$/.test(digest)
      && digest.length === job.result?.length && Number.isInteger(position)
      && (i === 0 ? position === 1 : position > points[i - 1].position));
    const last = points.at(-1);
    return isWellFormed && last?.position === job.iterations && last.digest === job.result ? points : [];
  } catch (error) {
    if (!(error instanceof ApiError) || error.status !== 404) throw error;
    return [];
  }
};

/**
 * Stops at the first piece that is found to differ.
 * @param {Job} job
 * @param {Point[]} proof
 * @param {Blob} file
 * @param {(done: number) => void} onProgress
 * @returns {Promise<"correct" | "differs" | [Point, Point]>} or the ends of a wrong piece, if the proof starts with this file
 */
const check = async (job, proof, file, onProgress) => {
  const first = newWorker(), { hash } = job;
  const digest = await compute(first, { hash, file }, onProgress);
  if (proof.length > 0 && proof[0].digest !== digest) return "differs";
  const end = { position: Number(job.iterations), digest: job.result ?? "" };
  const points = proof.length > 0 ? proof : [{ position: 1, digest }, end];
  let next = 1;
  return new Promise((settle, reject) => {
    /** @param {Worker} worker */
    const work = async worker => {
      while (next < points.length) {
        const from = points[next - 1], to = points[next], steps = to.position - from.position;
        next++;
        if (await compute(worker, { hash, digest: fromHex(from.digest), steps }, onProgress) !== to.digest) {
          return settle(proof.length > 0 ? [from, to] : "differs");
        }
      }
    };
    const others = Math.min(navigator.hardwareConcurrency, points.length - 1) - 1;
    Promise.all([first, ...Array.from({ length: others }, newWorker)].map(work)).then(() => settle("correct"), reject);
  });
};

/** @param {Awaited<ReturnType<typeof check>>} outcome @param {File | undefined} file */
const describe = (outcome, file) => {
  if (outcome === "correct") return "The result is correct.";
  if (outcome !== "differs") {
    const [from, to] = outcome.map(point => point.position.toLocaleString());
    return `The proof starts with this data, but is wrong between iterations ${from} and ${to}. Send the job again.`;
  }
  if (file) return `The result does not match. Is ${file.name} the file that was sent?`;
  return "The result does not match. Is this exactly the text that was sent, with its line ends?";
};

/** @param {Job} job */
export const openVerify = job => {
  showInput();
  setText(byId("check-command"), `jobnode verify FILE ${job.id}`);
  byId("check").onsubmit = async event => {
    event.preventDefault();
    const file = fileInput.files?.[0], isEmpty = !file && textInput.value === "", startedAt = performance.now();
    const current = generation;
    let done = 1;
    bar.value = 0;
    bar.hidden = false;
    start.disabled = true;
    message.className = "";
    setText(message, "Reading the file …");
    try {
      const proof = await readProof(job);
      if (current !== generation) return;
      const outcome = await check(job, proof, file ?? new Blob([textInput.value]), steps => {
        done += steps;
        bar.value = done / Number(job.iterations);
        setText(message, timeLeft("verify", (performance.now() - startedAt) / 1000 * (Number(job.iterations) / done - 1)));
      });
      // An empty form is a valid input, but if it does not match, it is far more likely to have been left empty.
      if (outcome === "differs" && isEmpty) {
        setText(message, "Choose the original file, or enter the text.");
      } else {
        setText(message, describe(outcome, file));
        message.className = outcome === "correct" ? "good" : "bad";
      }
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (current !== generation) return;
      setText(message, error.message);
    }
    stop();
  };
  dialog.showModal();
};
dialog.onclose = () => {
  stop();
  fileInput.value = textInput.value = "";
};
