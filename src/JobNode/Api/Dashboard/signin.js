// Signing in and out. A token is stored only once the node has accepted it.
import { ApiError, caller, exchange, isAnonymous, request } from "./api.js";
import { buttonsOf, byId, delay, hasUnsavedWork, setMessage, setText, unsavedWork } from "./common.js";
import { findMisuse, idOf, parseInvitation, redeem, resemblesInvitation } from "./invitation.js";
import { forgetToken, invitedTokens, parseToken, readAnonymousName, readToken, sharesToken, storeToken } from "./token.js";
import { leaveUploads } from "./upload.js";

const dialog = byId("login-dialog", HTMLDialogElement), field = byId("token", HTMLInputElement), close = byId("login-close");
const submit = byId("login-submit", HTMLButtonElement);
const logoutTimeoutMs = 5000, answerTimeoutMs = 500;
const tokenFile = navigator.userAgent.includes("Windows") ? "%APPDATA%\\jobnode\\login\\token" : "~/.config/jobnode/login/token";
const useToken = "Without a quorum, an invitation cannot sign you in, but a token can. "
  + `If you have used 'jobnode login' before, yours is in ${tokenFile}.`;

let isSigningOut = false;

/** Only a reload is sure to drop all that the page has read with a token. Not even an upload may object: it has no token. */
export const startOver = () => {
  if (isSigningOut) return; // the token must be forgotten first
  document.body.hidden = true;
  unsavedWork.length = 0;
  history.replaceState(null, "", "#"); // the fragment names a batch, a client or a job
  location.reload();
};

/** A sign-out clears the tabs that have a copy of its token, and those that were to stay signed in. */
const tabs = new BroadcastChannel("jobnode-sign-out");
let isAnotherTabBusy = false;
tabs.onmessage = ({ data: { step, token } }) => {
  if (step === "busy") isAnotherTabBusy = true;
  if (!caller.token || (token !== caller.token && !sharesToken())) return;
  if (step === "ask" && hasUnsavedWork()) tabs.postMessage({ step: "busy" });
  if (step === "stop") leaveUploads();
  if (step === "forget") {
    forgetToken();
    startOver();
  }
};

/** No tab knows how many others there are, so they get a fixed time. @param {"ask" | "stop"} step */
const tellTabs = step => {
  tabs.postMessage({ step, token: readToken() });
  return delay(answerTimeoutMs);
};

/** Asks the user if this tab or another would lose work. */
const confirmSignOut = async () => {
  isAnotherTabBusy = false;
  await tellTabs("ask");
  if (!isAnotherTabBusy && !hasUnsavedWork()) return true;
  const where = isAnotherTabBusy ? " Another tab has such work." : "";
  return confirm(`Sign out? That stops sending, and drops the pulled results that are not saved.${where}`);
};

/** Revokes a token that the page is about to forget, or says how to. @param {string} token */
const revoke = async token => {
  try {
    await exchange("POST", "logout", { Authorization: `Bearer ${token}` }, logoutTimeoutMs);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (error.status === 401) return;
    // Without a quorum, the node holds the request for longer than the page waits.
    const id = await idOf(token), reason = error.status === 0 ? "The cluster has not answered." : error.message;
    alert(`${reason} This browser forgets the token ${id}, but it may stay valid until an operator runs:\n\n`
      + `jobnode tokens remove ${id}`);
  }
};

const signOut = async () => {
  if (!await confirmSignOut()) return;
  isSigningOut = true;
  await Promise.all([leaveUploads(), isAnotherTabBusy && tellTabs("stop")]); // while the token is still valid
  await Promise.all(invitedTokens().map(revoke));
  tabs.postMessage({ step: "forget", token: readToken() });
  forgetToken();
  isSigningOut = false;
  startOver();
};
byId("sign-out").hidden = !readToken();
byId("sign-out").onclick = signOut;

byId("login-insecure").hidden = isSecureContext;

const whySignIn = () => {
  if (readToken()) return "The cluster no longer accepts your token. Paste another one, or an invitation.";
  if (isAnonymous()) return "A token lets you pause and cancel jobs. The cluster's operator can give you one.";
  return "Paste the invitation or the token that this cluster's operator has given you.";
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
  if (!token || !/[\r\n]/.test(text) || parseInvitation(text)) return;
  event.preventDefault();
  field.value = token;
};

field.oninput = () => { byId("login-expiry").hidden = !parseInvitation(field.value)?.isForClient; };

/** @param {string} message */
const askAgain = message => {
  setMessage(byId("login-error"), message);
  field.select();
};

const showSignedIn = () => {
  field.value = "";
  byId("login-expiry").hidden = true;
  byId("sign-out").hidden = false;
  dialog.close();
};

// Another tab may sign in for all of them.
addEventListener("storage", ({ newValue }) => { if (newValue && newValue === readToken()) showSignedIn(); });

/** @param {string} token @param {boolean} isInvited */
const finish = async (token, isInvited) => {
  await Promise.all(invitedTokens().filter(other => other !== token).map(revoke)); // storing one forgets them
  const anonymousName = isAnonymous() ? caller.name : readAnonymousName();
  storeToken(token, { anonymousName, isInvited, isLasting: byId("keep-token", HTMLInputElement).checked });
  showSignedIn();
};

/** @param {string} text */
const signIn = async text => {
  const invitation = parseInvitation(text);
  if (invitation) {
    const misuse = await findMisuse(invitation);
    return misuse ? askAgain(misuse) : finish(await redeem(invitation), true);
  }
  const token = parseToken(text);
  if (!token) return reject(text, "This is not a token: a token has only letters, digits and -._~+/=. Copy it again.");
  await request("GET", "status", { Authorization: `Bearer ${token}` });
  await finish(token, false);
};

/** @param {string} text @param {string} asToken what is wrong with it, unless it was meant as an invitation */
const reject = (text, asToken) =>
  askAgain(resemblesInvitation(text) ? "This invitation is mistyped or incomplete. Copy all of it again." : asToken);

byId("login").onsubmit = async event => {
  event.preventDefault();
  const text = field.value;
  setText(byId("login-error"), "");
  // Each use of an invitation makes another token.
  submit.disabled = parseInvitation(text) !== null;
  try {
    await signIn(text);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (error.status === 401) reject(text, "The cluster does not know this token. Check that you copied all of it.");
    else if (error.type === "/problems/no-quorum" && parseInvitation(text)) askAgain(`${useToken} ${error.message}`);
    else askAgain(error.message);
  } finally {
    submit.disabled = false;
  }
};
