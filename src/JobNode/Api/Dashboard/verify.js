// Verifies a result in the browser, without trusting the cluster. With a proof, the pieces are checked on all cores.
import { byId, setText } from "./common.js";
import { hashOf, hashTitleOf } from "./functions.js";
import { ApiError, request } from "./api.js";
import { timeLeft } from "./estimate.js";

/**
 * @typedef {import("./common.js").Job} Job
 * @typedef {{ position: number, digest: string }} Point a chain's digest after `position` iterations
 */

const dialog = byId("check-dialog", HTMLDialogElement), bar = byId("check-progress", HTMLProgressElement);
const fileInput = byId("check-file", HTMLInputElement), textInput = byId("check-text", HTMLTextAreaElement);
const start = byId("check-start", HTMLButtonElement);

/** @type {Set<Worker>} */
const workers = new Set();
const stop = () => {
  for (const worker of workers) worker.terminate();
  workers.clear();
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
  worker.postMessage(task);
});

const newWorker = () => {
  const worker = new Worker("dashboard/chain.js", { type: "module" });
  workers.add(worker);
  return worker;
};

/** The job's proof points; empty if it was sent without a proof. @param {Job} job @returns {Promise<Point[]>} */
const readProof = async job => {
  try {
    const lines = (await request("GET", `jobs/${job.id}/proof`)).trim().split("\n").slice(1);
    return lines.map(line => line.split(" ")).map(([position, digest]) => ({ position: Number(position), digest }));
  } catch (error) {
    if (!(error instanceof ApiError) || error.status !== 404) throw error;
    return [];
  }
};

/**
 * @param {Job} job
 * @param {Blob} file
 * @param {(done: number) => void} onProgress
 * @returns {Promise<boolean>} whether the result is correct
 */
const check = async (job, file, onProgress) => {
  const first = newWorker(), proof = await readProof(job), end = { position: job.iterations, digest: job.result ?? "" };
  const hash = hashOf(job), points = [{ position: 1, digest: await compute(first, { hash, file }, onProgress) }, ...proof, end];
  let next = 1, isCorrect = true;
  /** @param {Worker} worker */
  const work = async worker => {
    while (isCorrect && next < points.length) {
      const from = points[next - 1], to = points[next++], steps = to.position - from.position;
      const digest = steps > 0 ? await compute(worker, { hash, digest: fromHex(from.digest), steps }, onProgress) : from.digest;
      isCorrect &&= digest === to.digest;
    }
  };
  const others = Math.min(navigator.hardwareConcurrency, points.length - 1) - 1;
  await Promise.all([first, ...Array.from({ length: others }, newWorker)].map(work));
  return isCorrect;
};

/** @param {Job} job */
export const openVerify = job => {
  const message = byId("check-message");
  setText(message, "");
  setText(byId("check-command"), `jobnode verify FILE ${job.id}`);
  bar.hidden = true;
  start.disabled = false;
  byId("check").onsubmit = async event => {
    event.preventDefault();
    const file = fileInput.files?.[0] ?? new Blob([textInput.value]), startedAt = performance.now();
    let done = 1;
    bar.value = 0;
    bar.hidden = false;
    start.disabled = true;
    setText(message, "Reading the file …");
    try {
      const isCorrect = await check(job, file, steps => {
        done += steps;
        bar.value = done / job.iterations;
        setText(message, timeLeft("verify", (performance.now() - startedAt) / 1000 * (job.iterations / done - 1)));
      });
      setText(message, isCorrect ? "The result is correct." : "The result does not match. Did you choose the right file?");
      message.className = isCorrect ? "good" : "bad";
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      setText(message, error.message);
    }
    stop();
    bar.hidden = true;
    start.disabled = false;
  };
  dialog.showModal();
};
dialog.onclose = () => {
  stop();
  fileInput.value = textInput.value = "";
};
