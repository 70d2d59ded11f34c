// Switches between the three sections: my work, the cluster, and a job. Going back restores scroll position and focus.
import { byId, setText } from "./common.js";
import { onRoute, route } from "./route.js";

/** Scroll position per section. @type {Record<string, number>} */
const scrolled = {};
let shown = "", openedJob = "";

const show = () => {
  const { view } = route(), section = view === "work" || view === "job" ? view : "cluster";
  if (section === "job") {
    openedJob = location.hash;
  } else {
    byId("back", HTMLAnchorElement).href = location.hash || "#";
    setText(byId("back"), section === "work" ? "← My work" : "← Cluster");
  }
  if (section === shown) return;
  scrolled[shown] = scrollY;
  document.body.dataset.section = section;
  byId("job").hidden = section !== "job";
  byId("my-work").hidden = section !== "work";
  for (const link of document.querySelectorAll("#sections a")) {
    link.ariaCurrent = section === /** @type {HTMLElement} */ (link).dataset.section ? "page" : null;
  }
  scrollTo(0, section === "job" ? 0 : scrolled[section] ?? 0);
  const links = /** @type {HTMLAnchorElement[]} */ ([...document.querySelectorAll("main a.name")]);
  if (shown === "job") links.find(link => link.hash === openedJob && link.checkVisibility())?.focus({ preventScroll: true });
  shown = section;
};
onRoute(show);
show();
