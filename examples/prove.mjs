// Prints the proof of a chain that starts with a text. 'jobnode verify' and examples/verify.py can check it.
// Usage: node examples/prove.mjs TEXT ITERATIONS [NODE] >proof.txt
import { argv } from "node:process";
import { Cluster } from "../clients/javascript/jobnode.mjs";

const [text, iterations, node] = argv.slice(2);
const cluster = new Cluster(node);
const job = await cluster.enqueue(text, iterations, { proof: true });
await cluster.wait(job);
console.log((await cluster.proof(job)).trimEnd());
