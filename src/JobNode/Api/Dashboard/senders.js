// A batch's senders: who has more to send, and what to do if one has stopped.
import { caller, mayChangeOthers } from "./api.js";
import { bind, el, plural, reconcile, setText } from "./common.js";
import { acceptBatch } from "./confirm.js";
import { findInterrupted } from "./earlier.js";

/**
 * @typedef {{ client: string | null, source: string, files: number, stopped: boolean }} Sender `files` is 0 if unknown
 * @typedef {{ name: string, senders: Sender[] }} Batch
 */

const maxDescribed = 3;

export const howToFinish = "To finish, send the same files again in the same way: only the missing ones get jobs.";

/** @param {Batch} batch */
export const stoppedOf = batch => batch.senders.filter(sender => sender.stopped);

/** @param {Batch} batch */
export const isSending = batch => batch.senders.some(sender => !sender.stopped);

/** How many files its senders said that they have, those sent included. @param {Batch} batch */
export const announcedOf = batch => batch.senders.reduce((sum, sender) => sum + sender.files, 0);

/** Returns a text such as "ana stopped sending photos (25 files)". @param {Sender[]} senders */
export const describeSenders = senders => {
  const clauses = senders.slice(0, maxDescribed).map(({ client, source, files, stopped }) => {
    const count = files > 0 ? ` (${plural(files, "file")})` : "";
    return `${client || "A client"} ${stopped ? "stopped" : "is"} sending ${source}${count}`;
  });
  if (senders.length > maxDescribed) clauses.push(`and ${senders.length - maxDescribed} more`);
  return clauses.join("; ");
};

/** Lists a warning for each of the batches that is incomplete. @param {HTMLElement} list @param {Batch[]} batches */
export const showIncomplete = (list, batches) =>
  reconcile(list, batches.filter(batch => stoppedOf(batch).length > 0), batch => batch.name, ({ name }) => {
    const text = el("span"), accept = el("button", { type: "button", ariaLabel: `Accept as it is: ${name}` }, "Accept as it is");
    accept.dataset.needs = "enqueue";
    const choose = el("button", { type: "button", className: "primary", "data-choose": "folder" }, "Choose folder again");
    choose.dataset.batch = name;
    const message = el("p", {}, el("b", {}, `Batch ${name} is incomplete: `), text);
    return bind(el("li", {}, message, el("p", { className: "row" }, choose, accept)), batch => {
      const stopped = stoppedOf(batch), allowed = stopped.filter(sender => mayChangeOthers() || sender.client === caller.name);
      choose.hidden = !stopped.some(each => each.client === caller.name && findInterrupted(each.source, name));
      setText(text, `${describeSenders(stopped)}. ${howToFinish}`);
      accept.hidden = allowed.length === 0;
      accept.onclick = () => acceptBatch(name, `${describeSenders(allowed)}.`, allowed.map(sender => sender.source));
    });
  });
