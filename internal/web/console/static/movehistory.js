// Finds the moves and retirements in the history, and says what each of their revisions has done.
import { useEffect, useState } from "preact/hooks";
import { request, url } from "./api.js";
import { count, visible } from "./format.js";
import { PAGE_SIZE } from "./hooks.js";
import { failure, html } from "./ui.js";

/**
 * Returns one page of entries, newest first, and the oldest revision in them. The revisions of a move have the same command, and
 * form one entry even if other edits lie between them. A repeated command counts as a separate move if an edit in between may
 * have moved the addresses back.
 * @param {Revision[]} revisions newest first
 */
export function groupMoves(revisions) {
  /** @type {Revision[][]} */
  const groups = [];
  /** @type {Map<string, Revision[]>} keyed by the command without its destination */
  const moves = new Map();
  let oldest = 0;
  for (const entry of revisions) {
    const subject = entry.subject ?? "";
    const move = moves.get(subject);
    if (move && move[0].move === entry.move) {
      move.push(entry);
    } else if (groups.length === PAGE_SIZE) {
      break;
    } else {
      groups.push([entry]);
      if (subject) moves.set(subject, groups[groups.length - 1]);
      if (["rollback", "load", "clear"].includes(entry.kind)) moves.clear();
    }
    oldest = entry.revision;
  }
  return { groups, oldest };
}

/** @param {Route} route the route after a step of a move; see internal/move */
function deedOf({ mode, note = "" }) {
  if (mode === "link-standby") return "The new broker is tested";
  if (mode === "link-senders") return "Senders move";
  if (note.startsWith("moved from ")) return "Done";
  if (/(^|; )retired /.test(note)) return "The home moves";
  return note.startsWith("move ") ? "Receivers move" : "Routed";
}

const SHOWN_NAMES = 5;

/** @param {Diff} diff @returns {string[]} a line for each thing that a step has done, with its addresses */
function summarize({ rows, objects = [] }) {
  const routes = rows.flatMap(({ after }) => after ?? []);
  const deeds = [
    ...routes.map((route) => [deedOf(route), route.pattern]),
    ...rows.flatMap(({ before }) => (before && !routes.some((r) => r.pattern === before.pattern) ? [["Removed", before.pattern]] : [])),
    ...objects.map(({ name, change }) => [change === "removed" ? "Removed" : "Added", name]),
  ];
  return [...new Set(deeds.map(([deed]) => deed))].map((deed) => {
    const names = [...new Set(deeds.filter(([d]) => d === deed).map(([, name]) => visible(name)))];
    const more = names.length > SHOWN_NAMES ? ` and ${count(names.length - SHOWN_NAMES)} more` : "";
    return `${deed}: ${names.slice(0, SHOWN_NAMES).join(", ")}${more}`;
  });
}

/** @param {{ step: Revision }} props */
export function StepSummary({ step: { revision, gone } }) {
  const [state, setState] = useState(/** @type {{ diff?: Diff, error?: string }} */ ({}));
  useEffect(() => {
    if (gone) return;
    const controller = new AbortController();
    request("GET", url("diff", { from: revision - 1, to: revision, limit: 1000 }), { signal: controller.signal }).then(
      ({ data }) => setState({ diff: data }),
      (error) => controller.signal.aborted || setState({ error: error.message }),
    );
    return () => controller.abort();
  }, []);
  return [failure(state.error), state.diff && summarize(state.diff).map((text) => html`<div class="substep">${text}</div>`)];
}
