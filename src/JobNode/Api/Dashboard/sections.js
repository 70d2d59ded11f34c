// Switches between the sections: my work, the cluster, a batch and a job. Going back restores scroll position and focus.
import { byId, setText } from "./common.js";
import { homeView, onRoute, route, sectionOf } from "./route.js";

const headings = { work: "work-headline", cluster: "verdict", batch: "batch-name", job: "job-name" };
const depths = { work: 0, cluster: 0, batch: 1, job: 2 };

/** @typedef {{ section: keyof typeof depths, href: string, title: string, scroll: number }} Place */

/** The way here, such as my work, a batch, one of its jobs. @type {Place[]} */
let path = [];

/** @param {string} section */
const titleOf = section => section === "work" ? "My work" : "Cluster";

const show = () => {
  const now = route(), section = sectionOf(now), left = path.at(-1), known = path.find(place => place.section === section);
  if (left) left.scroll = scrollY;
  const title = section === "batch" ? now.batch : titleOf(section), scroll = known?.scroll ?? 0;
  path = [...path.filter(place => depths[place.section] < depths[section]), { section, href: location.hash, title, scroll }];
  byId("back", HTMLAnchorElement).href = path.at(-2)?.href || "#";
  setText(byId("back"), `← ${path.at(-2)?.title ?? titleOf(homeView())}`);
  if (section === left?.section) return;

  document.body.dataset.section = section;
  for (const link of byId("sections").querySelectorAll("a")) link.ariaCurrent = link.hash === `#${section}` ? "page" : null;
  scrollTo(0, scroll);
  // Only the user's own step moves the focus, not the page's choice of a first view.
  if (!left || left.href === location.hash) return;
  const links = /** @type {HTMLAnchorElement[]} */ ([...document.querySelectorAll("main a.name")]);
  const opened = links.find(link => link.hash === left.href && link.checkVisibility());
  (opened ?? byId(headings[section])).focus({ preventScroll: true });
};
onRoute(show);
show();
