// Opt-in desktop notifications when a batch ends, or the last unbatched job completes. The page must be open in some tab.
import { isolatePlain } from "./bidi.js";
import { byId, plural, setText } from "./common.js";

const enabledKey = "jobnode-notify";
const checkbox = byId("notify", HTMLInputElement);

// The Notifications API requires a secure context (HTTPS or localhost).
const isSupported = isSecureContext && "Notification" in window;
byId("notify-option").hidden = !isSupported;

export const isNotifying = () =>
  isSupported && Notification.permission === "granted" && localStorage.getItem(enabledKey) !== null;

/** Keys of the items that were unfinished at the previous poll. @type {Set<string>} */
let open = new Set();

/** @param {{ key: string, name: string, isOpen: boolean, outcome: string, job?: unknown }[]} work */
export const notify = work => {
  const before = open, unbatched = work.filter(each => each.job);
  open = new Set(work.filter(each => each.isOpen).map(each => each.key));
  if (!isNotifying()) return;
  const ended = work.filter(each => before.has(each.key) && !each.isOpen && each.outcome);
  const batches = ended.filter(each => !each.job), jobs = ended.filter(each => each.job);
  for (const { name, outcome } of batches) showNotification(name, outcome);
  if (jobs.length > 0 && !unbatched.some(each => each.isOpen)) {
    showNotification(jobs.length === 1 ? jobs[0].name : plural(jobs.length, "job"), "Completed");
  }
};

/** @param {string} title @param {string} body */
const showNotification = (title, body) => {
  try {
    const tag = `jobnode ${title}`; // the same in all tabs
    const notification = new Notification(isolatePlain(title), { body: isolatePlain(body), tag });
    notification.onclick = () => {
      focus();
      notification.close();
    };
  } catch (error) {
    if (!(error instanceof TypeError)) throw error; // mobile browsers require a service worker
  }
};

checkbox.checked = isNotifying();
checkbox.onchange = async () => {
  localStorage.removeItem(enabledKey);
  if (!checkbox.checked) return;
  if (await Notification.requestPermission() === "granted") {
    localStorage.setItem(enabledKey, "1");
    return;
  }
  checkbox.checked = false;
  setText(byId("notify-message"), "Notifications are blocked. Allow them in the browser's site settings.");
};
