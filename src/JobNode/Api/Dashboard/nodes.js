// The node list: a card per node, or compact rows, collapsed to the first few, in large clusters and on narrow screens. A
// card opens the node's details and actions.
import { segmentOf } from "./api.js";
import { bind, buttonsOf, byId, compact, el, exactly, plural, reconcile, setText, showFacts, withLinks } from "./common.js";
import { confirmRequest } from "./confirm.js";

/**
 * @typedef {object} Node
 * @property {string} id empty for a voter that has never contacted this leader
 * @property {string} address
 * @property {string | null} apiAddress
 * @property {string} [name] only the entries of `nodes` have one
 * @property {string} role
 * @property {boolean} alive
 * @property {boolean} draining
 * @property {boolean} [stalled]
 * @property {boolean} computeOnly
 * @property {string} zone
 * @property {string} version
 * @property {string} isa
 * @property {number} hashThreads
 * @property {number} jobsHeld
 * @property {number} iterationsPerSecond
 * @property {number} lanes
 * @property {number} lanesBusy
 * @property {number} iterationsPerSecondNow
 * @property {number | null} entriesBehind
 * @property {string | null} quarantine
 * @property {string | null} failure
 * @property {string | null} [refusal]
 * @property {string[]} warnings
 * @property {string[] | null} [setAside]
 * @property {Device[] | null} [devices]
 */

/**
 * @typedef {Pick<Node, "lanes" | "lanesBusy" | "iterationsPerSecond" | "iterationsPerSecondNow">} Load
 * @typedef {Load & { number: number, name: string, problem: string | null }} Device
 */

const maxCards = 6;
const dialog = byId("node-dialog", HTMLDialogElement);
const isNarrow = matchMedia("(max-width: 58rem)");
let showsAll = false;
byId("all-nodes").onclick = () => {
  showsAll = !showsAll;
  draw();
};

/** @param {Pick<Node, "name" | "apiAddress" | "address">} node */
export const nameOf = node => node.name ?? node.apiAddress ?? node.address;

/** A node has another name if its API address is unknown, or may lead to another node from here. @param {Node} node */
const isReachable = node => nameOf(node) === node.apiAddress;

/** Whether to send the user to a node's own page. They sign in there, so it must be one that may vote. @param {Node} node */
export const isOffered = node => node.alive && isReachable(node) && !node.computeOnly;

/** @param {Node} node */
const toneOf = node => {
  if (node.quarantine || !node.alive) return "bad";
  const needsAttention = node.failure || node.draining || node.warnings.length > 0;
  return needsAttention || isUnknown ? "wait" : "good";
};

/** Describes the node's state, or returns "" if there is nothing to say. @param {Node} node */
const stateOf = node => {
  if (node.quarantine) return "quarantined";
  if (!node.alive) return node.draining ? "stopped" : "unreachable";
  if (node.failure) return "failing";
  if (node.draining) return "draining";
  return isUnknown ? "no quorum" : "";
};

/** @param {Load} load */
const lanesOf = load => load.lanes > 0 ? `${exactly(load.lanesBusy)} of ${plural(load.lanes, "lane")} busy` : "does not compute";

/** @param {Load} load */
const ratesOf = load => `${compact(load.iterationsPerSecondNow)}/s now, ${compact(load.iterationsPerSecond)}/s at full load`;

/** The load of a node's hash threads and of each GPU, and their total rate. @param {Node} node */
const loadOf = node => {
  const devices = node.devices ?? [], threads = node.lanes > 0 || devices.length === 0 ? [lanesOf(node)] : [];
  return {
    lanes: [...threads, ...devices.map(device => `GPU ${device.number}: ${lanesOf(device)}`)],
    rate: devices.reduce((sum, device) => sum + device.iterationsPerSecondNow, node.iterationsPerSecondNow),
  };
};

/** @param {Node} node */
const lagOf = node => node.entriesBehind ? `${plural(node.entriesBehind, "log entry", "log entries")} behind` : "";

/** @type {Node[]} */
let nodes = [];
let localAddress = "", openedAddress = "", isUnknown = false;

/**
 * @param {Node[]} all
 * @param {string} ownAddress of the node that served this page
 * @param {boolean} isDown node activity is unknown while the cluster is down
 */
export const showNodes = (all, ownAddress, isDown) => {
  nodes = all;
  localAddress = ownAddress;
  isUnknown = isDown;
  draw();
  if (dialog.open) showDetails();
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

/** @param {Node} first */
const makeNode = ({ address }) => {
  const onclick = () => {
    openedAddress = address;
    showDetails();
    dialog.showModal();
  };
  const name = el("button", { type: "button", ariaHasPopup: "dialog", onclick });
  const tag = el("span", { className: "tag" }), rate = el("b");
  const lanes = el("div", { className: "lanes", ariaHidden: "true" }), detail = el("p", { className: "soft" });
  return bind(el("li", {}, el("div", {}, el("i", { className: "dot" }), name, tag, rate), lanes, detail), (
    /** @type {Node} */ node) => {
    const isKnown = node.alive && !isUnknown, state = stateOf(node), load = loadOf(node);
    const item = /** @type {HTMLElement} */ (lanes.parentElement);
    item.className = toneOf(node);
    setText(name, nameOf(node));
    // In a large cluster, only the leader is tagged.
    setText(tag, node.role === "voter" || (node.role === "worker" && nodes.length > maxCards) ? "" : node.role);
    setText(rate, isKnown ? `${compact(load.rate)}/s` : state);
    // With more lanes than bars, each bar represents several.
    const bars = Math.min(node.lanes, nodes.length > maxCards || isNarrow.matches ? 8 : 32);
    const busy = isKnown ? bars * node.lanesBusy / node.lanes : 0;
    reconcile(lanes, [...Array(bars).keys()], String, () => el("i"));
    [...lanes.children].forEach((bar, index) => bar.classList.toggle("busy", index < busy));
    setText(detail, [...isKnown ? [state, ...load.lanes, lagOf(node)] : [], node.zone].filter(Boolean).join(" · "));
  });
};

/** @param {string} name @param {string} id @returns {Parameters<typeof confirmRequest>[0]} */
const releaseOf = (name, id) => ({
  title: `Release ${name} from quarantine?`, button: "Release", method: "POST", path: `members/${segmentOf(id)}/release`,
  lines: [
    "It has computed wrong results, and will get jobs again if it runs. Test its memory first.",
    "Lists with results from before the quarantine will count as complete again.",
  ],
});

/** @typedef {{ node: string, since: string }} Quarantine */

/** @type {Quarantine[]} */
let quarantines = [];

/** Whether a result predates a quarantine, and so makes its list incomplete. @param {import("./common.js").Job} job */
export const isSuspect = ({ result, iterations, completedAt }) =>
  Boolean(result) && Number(iterations) > 1 && quarantines.some(({ since }) => String(completedAt) <= since);

/** Lists the quarantined nodes that have no card, because they have left. @param {Quarantine[]} all */
export const showQuarantines = all => {
  quarantines = all;
  const departed = quarantines.map(each => each.node).filter(id => !nodes.some(node => node.id === id));
  reconcile(byId("departed"), departed, String, id => {
    const onclick = () => confirmRequest(releaseOf(id, id));
    return el("li", {}, `Node ${id} has left, but is still quarantined, so lists with earlier results are incomplete. `,
      el("button", { type: "button", className: "link", "data-needs": "admin", onclick }, "Release"));
  });
};

/** POST /drain stops the node that answers, and behind a load balancer that could be any. @param {Node} node */
const isSureToAnswer = node => node.address === localAddress && (nodes.length === 1 || node.apiAddress === location.host);

/**
 * What an operator can do with a node in its present state, by the buttons' `data-action`.
 * @param {Node} node
 * @returns {Record<string, false | Parameters<typeof confirmRequest>[0]>}
 */
const actionsOf = node => {
  const name = nameOf(node), member = segmentOf(node.id || node.address);
  return {
    transfer: node.role === "voter" && stateOf(node) === "" && {
      title: `Make ${name} the leader?`, button: "Make leader", isHarmless: true, method: "POST", path: `transfer?to=${member}`,
      lines: ["Requests are delayed for a moment. Running jobs continue."],
    },
    release: node.quarantine !== null && releaseOf(name, node.id),
    drain: node.alive && !node.draining && isSureToAnswer(node) && {
      title: `Drain ${name}?`, button: "Drain", method: "POST", path: "drain",
      lines: ["It hands over its work and stops, and so does this page. Only its machine can start it again.", lossOf(node)],
    },
    remove: !node.alive && {
      title: `Remove ${name} from the cluster?`, button: "Remove",
      method: "DELETE", path: `members/${member}?ifUnreachable=true`,
      lines: ["Do this only if it is gone for good. It can come back only as a new node."],
    },
  };
};

/** Says what a drain does to the quorum; see NodeDrain.cs. @param {Node} node */
const lossOf = node => {
  const voters = nodes.filter(each => each.role !== "worker");
  const others = voters.filter(each => each.alive && !each.stalled && each !== node);
  if (node.role === "worker" || others.length > voters.length / 2) return "";
  if (voters.length === 2 && others.length === 1) return `${nameOf(others[0])} keeps the cluster running, as its only voter.`;
  return "Without this node there is no quorum, so the cluster stops.";
};

const showDetails = () => {
  const node = nodes.find(each => each.address === openedAddress);
  if (!node) return dialog.close();
  const isKnown = node.alive && !isUnknown, actions = actionsOf(node), link = byId("node-page", HTMLAnchorElement);
  setText(byId("node-title"), nameOf(node));
  byId("node-problems").className = `warnings ${toneOf(node)}`;
  const problems = [node.quarantine, node.failure, node.refusal, ...node.alive ? node.warnings : []].filter(Boolean).map(String);
  reconcile(byId("node-problems"), problems, String, text => el("li", {}, withLinks(text)));
  showFacts(byId("node-facts"), [
    { label: "State", text: stateOf(node) || "alive" },
    { label: "Role", text: node.role },
    { label: "Log", text: isKnown && lagOf(node) },
    { label: "Data set aside", text: node.setAside?.join(", ") ?? false },
    { label: "Load", text: isKnown && `${loadOf(node).lanes.join(", ")}, ${plural(node.jobsHeld, "job")} assigned` },
    { label: "Iterations", text: isKnown && ratesOf(node) },
    ...(node.devices ?? []).map(device => ({
      label: `GPU ${device.number}`, text: isKnown && [device.name, ratesOf(device)].filter(Boolean).join(", "),
    })),
    { label: "Kernel", text: node.hashThreads > 0 && `${node.isa} on ${plural(node.hashThreads, "thread")}` },
    { label: "Zone", text: node.zone },
    { label: "Version", text: node.version },
    { label: "Cluster port", text: node.address },
    { label: "ID", text: node.id, isCode: true },
  ]);
  link.hidden = !isOffered(node) || isSureToAnswer(node);
  link.href = `${location.protocol}//${node.apiAddress}/`;
  byId("node-drain-hint").hidden = !node.alive || !node.apiAddress || node.computeOnly || isSureToAnswer(node);
  setText(byId("node-drain-way"), link.hidden ? "run this on its machine:" : "use its own page, or");
  // With the ID, the command stops no other node, wherever it is pasted.
  setText(byId("node-command"), `jobnode drain --node ${location.protocol}//${node.apiAddress} ${node.id}`);
  for (const button of buttonsOf(dialog, "[data-action]")) {
    const action = actions[button.dataset.action ?? ""];
    button.hidden = !action;
    button.onclick = () => {
      dialog.close();
      if (action) confirmRequest(action);
    };
  }
};
