// Keeps the keyboard's place. When the focused control goes away, as after a bulk action, the browser would start again at the
// top of the page.
import { byId } from "./common.js";

const controls = "a[href], button, input[type=checkbox]";

/** The focused element, then the places to look for its successor, nearest first. @type {Element[]} */
let trail = [];

/** @param {Element} element */
const isAvailable = element => element.checkVisibility({ visibilityProperty: true });

addEventListener("focusin", ({ target }) => {
  if (!(target instanceof Element) || target.closest("dialog")) return;
  trail = [];
  for (let at = /** @type {Element | null} */ (target); at; at = at.parentElement) {
    const neighbours = at.matches("tr, li") ? [at.nextElementSibling, at.previousElementSibling] : [];
    trail.push(at, ...neighbours.filter(each => each !== null));
  }
});

new MutationObserver(() => {
  if (trail.length === 0 || isAvailable(trail[0]) || document.querySelector("dialog[open]")) return;
  for (const place of trail) {
    const successor = [...place.querySelectorAll(controls)].find(isAvailable);
    if (successor instanceof HTMLElement) return successor.focus({ preventScroll: true });
  }
}).observe(document.body, { subtree: true, childList: true, attributeFilter: ["hidden", "open", "class"] });

// The fragment holds the route, so a skip link must not change it.
for (const link of byId("skip").querySelectorAll("a")) {
  link.onclick = event => {
    event.preventDefault();
    byId(link.hash.slice(1)).focus();
  };
}
