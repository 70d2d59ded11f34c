// The node list: a card per node, or compact rows, collapsed to the first few, in large clusters and on narrow screens.
import { bind, byId, compact, el, plural, reconcile, setText } from "./common.js";

/**
 * @typedef {object} Node
 * @property {string} address
 * @property {string | null} apiAddress
 * @property {string} role
 * @property {boolean} alive
 * @property {boolean} draining
 * @property {string} zone
 * @property {number} lanes
 * @property {number} lanesBusy
 * @property {number} iterationsPerSecondNow
 * @property {number | null} entriesBehind
 * @property {string | null} quarantine
 * @property {string | null} failure
 * @property {string[]} warnings
 */

const maxCards = 6;
const isNarrow = matchMedia("(max-width: 58rem)");
let showsAll = false;
byId("all-nodes").onclick = () => {
  showsAll = !showsAll;
  draw();
};

/** @param {Node} node */
export const nameOf = node => node.apiAddress ?? node.address;

/** @param {Node} node */
export const downLabel = node => node.draining ? "stopped" : "unreachable";

/** @param {Node} node */
const toneOf = node => node.quarantine || !node.alive ? "bad"
  : node.failure || node.draining || node.warnings.length > 0 || isUnknown ? "wait" : "good";

/** @type {Node[]} */
let nodes = [];
let localAddress = "", isUnknown = false;

/**
 * @param {Node[]} all
 * @param {string} ownAddress of the node that served this page
 * @param {boolean} isDown node activity is unknown while the cluster is down
 */
export const showNodes = (all, ownAddress, isDown) => {
  [nodes, localAddress, isUnknown] = [all, ownAddress, isDown];
  draw();
};

const draw = () => {
  const isCompact = nodes.length > maxCards || isNarrow.matches, maxShown = isNarrow.matches ? 4 : 12;
  // If the list is truncated, unhealthy nodes come first.
  const isTruncated = nodes.length > maxShown, rank = { bad: 0, wait: 1, good: 2 };
  const sorted = isTruncated ? [...nodes].sort((one, other) => rank[toneOf(one)] - rank[toneOf(other)]) : nodes;
  byId("nodes").classList.toggle("lines", isCompact);
  byId("all-nodes").hidden = !isTruncated;
  byId("all-nodes").ariaExpanded = String(showsAll);
  setText(byId("all-nodes"), showsAll ? "Show fewer nodes" : `Show all ${nodes.length} nodes`);
  reconcile(byId("nodes"), showsAll ? sorted : sorted.slice(0, maxShown), node => node.address, makeNode);
};

const makeNode = () => {
  const name = el("a"), tag = el("span", { className: "tag" }), rate = el("b");
  const lanes = el("div", { className: "lanes", ariaHidden: "true" }), detail = el("p", { className: "soft" });
  return bind(el("li", {}, el("div", {}, el("i", { className: "dot" }), name, tag, rate), lanes, detail), (
    /** @type {Node} */ node) => {
    const isKnown = node.alive && !isUnknown;
    const state = node.quarantine ? "quarantined" : !node.alive ? downLabel(node) : node.failure ? "failing"
      : node.draining ? "leaving" : isKnown ? "" : "waiting for quorum";
    const item = /** @type {HTMLElement} */ (lanes.parentElement);
    item.className = toneOf(node);
    setText(name, nameOf(node));
    if (node.apiAddress && node.address !== localAddress) name.href = `${location.protocol}//${node.apiAddress}/`;
    // In a large cluster, only the leader is tagged.
    setText(tag, node.role === "voter" || (node.role === "worker" && nodes.length > maxCards) ? "" : node.role);
    setText(rate, isKnown ? `${compact(node.iterationsPerSecondNow)}/s` : state);
    // With more lanes than bars, each bar represents several.
    const bars = Math.min(node.lanes, nodes.length > maxCards || isNarrow.matches ? 8 : 32);
    const busy = isKnown ? bars * node.lanesBusy / node.lanes : 0;
    reconcile(lanes, [...Array(bars).keys()], String, () => el("i"));
    [...lanes.children].forEach((bar, index) => bar.classList.toggle("busy", index < busy));
    setText(detail, [
      isKnown && state,
      isKnown && (node.lanes > 0 ? `${node.lanesBusy} of ${plural(node.lanes, "lane")} busy` : "does not compute"),
      isKnown && node.entriesBehind && `${plural(node.entriesBehind, "log entry", "log entries")} behind`,
      node.zone,
    ].filter(Boolean).join(" · "));
    item.title = detail.textContent ?? "";
  });
};
