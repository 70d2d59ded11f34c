// The hash functions. The node lists its own in the page, as the options of the form that sends jobs.
import { byId } from "./common.js";

const options = [...byId("hash", HTMLSelectElement).options];

export const hashNames = options.map(option => option.value);

export const defaultHash = options.find(option => option.defaultSelected)?.value ?? "";

/** Such as "SHA-256"; just the name if only a newer node has the function. @param {{ hash: string }} job */
export const hashTitleOf = job => options.find(option => option.value === job.hash)?.text ?? job.hash;
