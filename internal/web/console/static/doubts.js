// Edits whose answer is missing. An edit is conditional on the revision of its preview, so the next revision shows what became of it.
import { useEffect, useState } from "preact/hooks";
import { bus, NoAnswer, url, usePoll } from "./api.js";
import { columnsOf } from "./format.js";
import { html } from "./ui.js";

/** Returns the lines that a change adds or removes, in a fixed order. Those that only move are left out. @param {Difference[]} rows */
export function linesOf(rows) {
  const lineOf = (/** @type {Route} */ r) => JSON.stringify([r.pattern, r.address, Object.entries(columnsOf(r)).sort()]);
  const side = (/** @type {"before" | "after"} */ key) => new Set(rows.flatMap((row) => row[key] ?? []).map(lineOf));
  const before = side("before");
  const after = side("after");
  return JSON.stringify([[...before].filter((line) => !after.has(line)).sort(), [...after].filter((line) => !before.has(line)).sort()]);
}

/**
 * Reports whether an edit was applied, or returns nothing until the history shows that.
 * @param {Change | undefined} preview the dry run of the edit
 */
export function useFate(preview) {
  const from = preview?.revision ?? 0;
  /** @type {import("./api.js").Polled<Revision[]>} */
  const { data: entries } = usePoll(preview ? url("history", { before: from + 2, limit: 1 }) : null);
  const next = preview && entries?.find(({ revision }) => revision === from + 1);
  /** @type {import("./api.js").Polled<Diff & { to: number }>} */
  const { data: diff } = usePoll(next ? url("diff", { from, to: next.revision }) : null);
  if (!preview || !next || diff?.to !== next.revision) return undefined;
  const { added, removed, updated } = preview;
  const hasSameSize = next.added === added && next.removed === removed && next.updated === updated;
  const isListed = preview.diff.length === added + removed + updated; // A preview lists only the first routes.
  return hasSameSize && (!isListed || linesOf(preview.diff) === linesOf(diff.rows));
}

export const MAY_BE_APPLIED = "Your change may have been applied: the router's answer is missing, and the history does not show it so far.";

/** @typedef {{ revision: number, object: ObjectChange }} ObjectEdit the change of a drain or a source, and the revision before it */

/** Keeps an edit in view after its dialog has closed. @param {Change | ObjectEdit} edit */
export const leaveInDoubt = (edit) => bus.dispatchEvent(new CustomEvent("doubt", { detail: edit }));

/** Waits for the answer to an edit, and leaves the edit in doubt if there is none. @param {ObjectEdit} edit @param {Promise<unknown>} answer */
export async function awaitObjectEdit(edit, answer) {
  try {
    await answer;
  } catch (error) {
    if (!(error instanceof NoAnswer && edit.object)) throw error;
    leaveInDoubt(edit);
  }
}

/** @param {string} text @param {boolean | undefined} isApplied @param {() => void} onDismiss */
const fateView = (text, isApplied, onDismiss) => html`
  <p class="notice ${isApplied ? "ok" : "warning"}" role="status">
    ${text} <button type="button" class="small" onClick=${onDismiss}>Dismiss</button>
  </p>`;

/** @param {{ edit: Change, onDismiss: () => void }} props */
function Doubt({ edit, onDismiss }) {
  const isApplied = useFate(edit);
  const fate = isApplied
    ? `Your change was applied, as revision ${edit.revision + 1}.`
    : "Your change was not applied: another came first.";
  return fateView(isApplied === undefined ? MAY_BE_APPLIED : fate, isApplied, onDismiss);
}

/** The edit of an object is not conditional, so any later revision may have it. @param {{ edit: ObjectEdit, onDismiss: () => void }} props */
function ObjectDoubt({ edit: { revision, object }, onDismiss }) {
  const [isApplied, setApplied] = useState(false);
  /** @type {import("./api.js").Polled<Diff>} */
  const { data: diff } = usePoll(isApplied ? null : url("diff", { from: revision, limit: 1 }));
  useEffect(() => {
    if (diff?.objects?.some(({ name, change }) => name === object.name && change === object.change)) setApplied(true);
  }, [diff]);
  return fateView(isApplied ? "Your change was applied." : MAY_BE_APPLIED, isApplied, onDismiss);
}

/** Shows the edits that were left in doubt. */
export function Doubts() {
  const [edits, setEdits] = useState(/** @type {(Change | ObjectEdit)[]} */ ([]));
  useEffect(() => {
    const add = (/** @type {Event} */ event) => setEdits((old) => [...old, /** @type {CustomEvent} */ (event).detail]);
    bus.addEventListener("doubt", add);
    return () => bus.removeEventListener("doubt", add);
  }, []);
  const dismiss = (/** @type {Change | ObjectEdit} */ edit) => () => setEdits(edits.filter((other) => other !== edit));
  return edits.map((edit) => html`<${"object" in edit ? ObjectDoubt : Doubt} key=${edit} edit=${edit} onDismiss=${dismiss(edit)} />`);
}
