// Shows an API response in a dialog, because a plain link cannot send the token.
import { byId, save, setText } from "./common.js";
import { ApiError, request } from "./api.js";
import { readToken } from "./token.js";

const dialog = byId("text-dialog", HTMLDialogElement);
let shownPath = ""; // a response may arrive after another text was opened

/** @param {string} title @param {string} path @param {string} file file name for saving */
export const showText = async (title, path, file) => {
  const button = byId("save-text");
  setText(byId("text-title"), title);
  setText(byId("text-content"), "Loading …");
  button.hidden = true;
  shownPath = path;
  dialog.showModal();
  try {
    const text = await request("GET", path);
    if (shownPath !== path) return;
    setText(byId("text-content"), text.startsWith("{") ? JSON.stringify(JSON.parse(text), null, 2) : text);
    button.hidden = false;
    button.onclick = () => save(file, [text], "text/plain");
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (shownPath === path) setText(byId("text-content"), error.message);
  }
};

for (const link of /** @type {NodeListOf<HTMLAnchorElement>} */ (document.querySelectorAll("footer a[data-file]"))) {
  link.onclick = event => {
    if (!readToken()) return;
    event.preventDefault();
    showText(link.textContent ?? "", link.getAttribute("href") ?? "", link.dataset.file ?? "");
  };
}
