// The caller's token. It is kept in sessionStorage, or in localStorage if the user chose to stay signed in.

const tokenKey = "jobnode-token", anonymousKey = "jobnode-anonymous", invitedKey = "jobnode-invited";
const quotes = "\"'`“”„‘’‚«»‹›";
const tokenLine = new RegExp(
  String.raw`^[${quotes}\s]*(?:authorization:\s*)?(?:bearer\s+)?[${quotes}]*([\w.~+/=-]+)(?![^\s${quotes}])`, "i");

/**
 * Finds the token in pasted text, or returns null. It accepts what the CLI does (TokenFile): a header, a line of a token file or
 * the whole file. It also drops the curly quotes and invisible characters that mail and notes add.
 * @param {string} text
 */
export const parseToken = text => text.replace(/\p{Cf}/gu, "").split(/[\r\n]/)
  .find(line => /^\s*[^\s#*]/.test(line))?.match(tokenLine)?.[1] ?? null;

/** @param {string} key */
const read = key => sessionStorage.getItem(key) ?? localStorage.getItem(key) ?? "";

export const readToken = () => parseToken(read(tokenKey));

/** Whether this tab shares its token with all that have none of their own. */
export const sharesToken = () => sessionStorage.getItem(tokenKey) === null;

/** The client that this browser was before it signed in; empty if it needed a token from the start. */
export const readAnonymousName = () => read(anonymousKey);

/** The tokens that were made for this browser, so that nobody else has them. A tab's own may hide a lasting one. */
export const invitedTokens = () => [sessionStorage, localStorage]
  .filter(store => store.getItem(invitedKey) === "true").flatMap(store => store.getItem(tokenKey) ?? []);

export const forgetToken = () => {
  for (const store of [sessionStorage, localStorage]) {
    for (const key of [tokenKey, anonymousKey, invitedKey]) store.removeItem(key);
  }
};

/**
 * @param {string} token
 * @param {{ anonymousName: string, isInvited: boolean, isLasting: boolean }} options A lasting token outlives the tab.
 */
export const storeToken = (token, { anonymousName, isInvited, isLasting }) => {
  forgetToken();
  const store = isLasting ? localStorage : sessionStorage;
  store.setItem(tokenKey, token);
  store.setItem(anonymousKey, anonymousName);
  store.setItem(invitedKey, String(isInvited));
};
