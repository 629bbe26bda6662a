// The rule for edits that meet. Each edit carries the revision that its user was looking at. A later change is in its way only if
// both touch the same pattern or object, or the match mode. The user must then see that change first.
import { Refusal, request, url } from "./api.js";

/** @typedef {Diff & { from: number, to: number }} Unseen the changes between two revisions */

const MAX_ROWS = 10_000;

/** @param {Difference} row */
export const patternOfRow = ({ before, after }) => (after ?? before)?.pattern ?? "";

/** @param {Change} change @returns {Diff} */
export const diffOf = (change) => ({ ...change, rows: change.diff, total: change.added + change.removed + change.updated });

/** A list that was cut may have any pattern. @param {Diff} a @param {Diff} b */
const mayHideOverlap = (a, b) => a.total > a.rows.length && b.total > 0;

/**
 * Returns the changes since a revision if one of them is in the way of an edit. Those routes come first.
 * @param {Diff} edit what the edit would change at the revision to @param {number} from @param {number} to
 * @returns {Promise<Unseen | undefined>}
 */
export async function findUnseen(edit, from, to) {
  if (from >= to) return undefined;
  /** @type {Diff} */
  let other;
  try {
    other = (await request("GET", url("diff", { from, to, limit: MAX_ROWS }))).data;
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    return { from, to, rows: [], total: 0, unknown: error.message }; // The history no longer reaches back that far.
  }
  const patterns = new Set(edit.rows.map(patternOfRow));
  const isShared = (/** @type {Difference} */ row) => patterns.has(patternOfRow(row));
  const sharesObject = other.objects?.some((a) => edit.objects?.some((b) => a.name === b.name));
  const sharesRoutes = other.rows.some(isShared) || mayHideOverlap(edit, other) || mayHideOverlap(other, edit);
  if (!sharesRoutes && !sharesObject && !(other.match && edit.match)) return undefined;
  return { ...other, from, to, rows: [...other.rows.filter(isShared), ...other.rows.filter((row) => !isShared(row))] };
}
