// Parsing the addresses of nodes.

export const DEFAULT_NODE = "127.0.0.1:5000";

/** host[:port][/path] */
const ADDRESS = /^(\[.+\]|[^:/]+|[\da-f:.]*::[\da-f:.]*(?=:\d{4})|[\da-f]*:[\da-f]*:[^/]*)(?::(\d+))?(\/.*)?$/i;

/** A user or password, in an address without its scheme. A password may contain a slash, unless it looks like a port. */
const CREDENTIALS = /^(?:[^/]*|[^/[]*:(?!\d+\/).*)@/;

/**
 * Parses a URL, or a host with an optional port. Brackets around IPv6 addresses are optional.
 * @param {string} node @param {string} scheme
 */
export function urlOf(node, scheme) {
  let url = node;
  if (!node.includes("://")) {
    const [, host, port = 5000, path = ""] = ADDRESS.exec(node) ?? [];
    if (!host) throw new TypeError(`"${node}" is not an address: write HOST:PORT or a URL.`);
    url = `${scheme}//${host.includes(":") && !host.startsWith("[") ? `[${host}]` : host}:${port}${path}`;
  }
  return new URL(url).href.replace(/\/$/, "");
}

/** @param {string} name @returns {string} */
export const httpsUrlOf = name => urlOf(name, "https:");

/** @param {string} name @returns {boolean} */
export const isLoopback = name => /^(localhost|127(\.\d+){3}|::1)$/.test(endpointOf(name).host);

/** @param {string[]} names @returns {boolean} */
export const areHttps = names => names.every(name => httpsUrlOf(name).startsWith("https:"));

/** @param {string} name @returns {{ host: string, port: number }} */
export function endpointOf(name) {
  const { hostname, port } = new URL(httpsUrlOf(name));
  return { host: hostname.replace(/^\[|\]$/g, ""), port: Number(port || 443) };
}

/** @param {string | string[]} nodes */
export function splitAddresses(nodes) {
  const names = [nodes].flat().flatMap(node => node.split(/[\s,]+/)).filter(node => node);
  if (names.length === 0) throw new TypeError("The node address is empty: specify one, such as 127.0.0.1:5000.");
  // Before any other check, whose error would quote a part of the password.
  if (names.some(node => CREDENTIALS.test(node.replace(/^\w+:\/\//, "")))) {
    throw new TypeError("A node's address cannot have a user or password: remove them, and pass a token.");
  }
  return names;
}
