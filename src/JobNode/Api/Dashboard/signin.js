// Signing in and out. A token is stored only once the node has accepted it.
import { ApiError, caller, isAnonymous, request } from "./api.js";
import { buttonsOf, byId, setText } from "./common.js";
import { forgetToken, parseToken, readAnonymousName, readToken, storeToken } from "./token.js";

const dialog = byId("login-dialog", HTMLDialogElement), field = byId("token", HTMLInputElement), close = byId("login-close");

const signOut = () => {
  forgetToken();
  location.reload();
};
byId("sign-out").hidden = !readToken();
byId("sign-out").onclick = signOut;

byId("login-insecure").hidden = isSecureContext;

const whySignIn = () => {
  if (readToken()) return "The cluster no longer accepts your token. Enter another one.";
  if (isAnonymous()) return "A token lets you pause and cancel jobs. The cluster's operator can give you one.";
  return "This cluster requires a token. Its operator can give you one.";
};

const open = () => {
  if (dialog.open) return;
  setText(byId("login-message"), whySignIn());
  setText(byId("login-error"), "");
  close.hidden = !readToken() && !isAnonymous();
  setText(close, readToken() ? "Sign out" : "Close");
  dialog.showModal();
};
addEventListener("unauthorized", open);
for (const button of buttonsOf(document, ".sign-in")) button.onclick = open;
close.onclick = () => {
  if (readToken()) signOut();
  else dialog.close();
};
dialog.oncancel = event => { if (!isAnonymous()) event.preventDefault(); };

// The field would join the lines of a token file.
field.onpaste = event => {
  const text = event.clipboardData?.getData("text") ?? "", token = parseToken(text);
  if (!token || !/[\r\n]/.test(text)) return;
  event.preventDefault();
  field.value = token;
};

/** @param {string} message */
const askAgain = message => {
  setText(byId("login-error"), message);
  field.select();
};

byId("login").onsubmit = async event => {
  event.preventDefault();
  const token = parseToken(field.value);
  if (!token) return askAgain("This is not a token: a token has only letters, digits and -._~+/=. Copy it again.");
  try {
    await request("GET", "status", { Authorization: `Bearer ${token}` });
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    return askAgain(error.status === 401 ? "The cluster does not know this token. Check that you copied all of it."
      : error.message);
  }
  storeToken(token, isAnonymous() ? caller.name : readAnonymousName(), byId("keep-token", HTMLInputElement).checked);
  field.value = "";
  byId("sign-out").hidden = false;
  dialog.close();
};
