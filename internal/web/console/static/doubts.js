// Edits whose answer is missing. An edit is conditional on the revision of its preview, so the next revision shows what became of it.
import { useEffect, useState } from "preact/hooks";
import { bus, url, usePoll } from "./api.js";
import { columnsOf } from "./format.js";
import { html } from "./ui.js";

/** Returns the lines that a change adds or removes, in a fixed order. Those that only move are left out. @param {Difference[]} rows */
function linesOf(rows) {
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

/** Keeps an edit in view after its dialog has closed. @param {Change} preview */
export const leaveInDoubt = (preview) => bus.dispatchEvent(new CustomEvent("doubt", { detail: preview }));

/** @param {{ preview: Change, onDismiss: () => void }} props */
function Doubt({ preview, onDismiss }) {
  const isApplied = useFate(preview);
  const fate = isApplied
    ? `Your change was applied, as revision ${preview.revision + 1}.`
    : "Your change was not applied: another came first.";
  return html`
    <p class="notice ${isApplied ? "ok" : "warning"}" role="status">
      ${isApplied === undefined ? MAY_BE_APPLIED : fate} <button type="button" class="small" onClick=${onDismiss}>Dismiss</button>
    </p>`;
}

/** Shows the edits that were left in doubt. */
export function Doubts() {
  const [previews, setPreviews] = useState(/** @type {Change[]} */ ([]));
  useEffect(() => {
    const add = (/** @type {Event} */ event) => setPreviews((old) => [...old, /** @type {CustomEvent} */ (event).detail]);
    bus.addEventListener("doubt", add);
    return () => bus.removeEventListener("doubt", add);
  }, []);
  const dismiss = (/** @type {Change} */ preview) => () => setPreviews(previews.filter((other) => other !== preview));
  return previews.map((preview) => html`<${Doubt} key=${preview} preview=${preview} onDismiss=${dismiss(preview)} />`);
}
