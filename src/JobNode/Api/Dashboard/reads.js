// The queue for reads that may be slow. All tabs of a browser share six connections to a node, and uploads and the status must
// always find a free one.

const maxInFlight = 3;

/**
 * Starts a read once this tab holds any of the locks that all tabs share. Only a secure context has locks.
 * @param {() => Promise<string>} read
 * @returns {Promise<string>}
 */
const readWithLock = read => !isSecureContext ? read() : new Promise((resolve, reject) => {
  let isStarted = false;
  for (let lock = 0; lock < maxInFlight; lock++) {
    navigator.locks.request(`jobnode-read-${lock}`, async () => {
      if (isStarted) return;
      isStarted = true;
      resolve(await read());
    }).catch(reject);
  }
});

/** The paths that are being read. @type {Set<string>} */
const inFlight = new Set();
/** The reads that have not started, by path. @type {Map<string, { start: () => void, body: Promise<string> }>} */
const waiting = new Map();

const startReads = () => {
  for (const [path, { start }] of waiting) {
    if (inFlight.size >= maxInFlight || inFlight.has(path)) continue;
    waiting.delete(path);
    inFlight.add(path);
    start();
  }
};

/**
 * Reads a path, but never twice at once. Callers share a read only until it starts, because a response in flight may be older
 * than their last change or their token.
 * @param {string} path
 * @param {() => Promise<string>} read
 */
export const queueRead = (path, read) => {
  const shared = waiting.get(path);
  if (shared) return shared.body;
  let start = () => {};
  const body = new Promise(resolve => { start = () => resolve(null); }).then(() => readWithLock(read)).finally(() => {
    inFlight.delete(path);
    startReads();
  });
  waiting.set(path, { start, body });
  startReads();
  return body;
};
