// The problems that have ended, as rows of the History between the edits.
import { duration, visible } from "./format.js";
import { membersOf, problemName, reasonView } from "./problems.js";
import { problemWord } from "./states.js";
import { html, problemChip, soft } from "./ui.js";

/** A problem's time is cut to the second. One that ended in the second of an edit has followed that edit. */
const REST_OF_SECOND = 999;

/**
 * Puts each problem above the last edit that came before its end. The edits and the result have their newest entry first.
 * @template {{ at: string, isStep?: boolean }} Edit
 * @param {Edit[]} edits @param {EndedProblem[]} problems
 * @param {string | undefined} until the time of the oldest edit on the newer page, which has the later problems
 * @param {boolean} hasOlder whether an older page has the earlier ones
 * @returns {(Edit | EndedProblem)[]}
 */
export function withEndedProblems(edits, problems, until, hasOlder) {
  const follows = (/** @type {EndedProblem} */ p, /** @type {string} */ at) => Date.parse(p.ended) + REST_OF_SECOND >= Date.parse(at);
  const rest = problems.filter((p) => !until || !follows(p, until)).sort((a, b) => Date.parse(b.ended) - Date.parse(a.ended));
  const rows = edits.flatMap((edit) => {
    const later = edit.isStep ? 0 : rest.filter((p) => follows(p, edit.at)).length;
    return [...rest.splice(0, later), edit];
  });
  return hasOlder ? rows : [...rows, ...rest];
}

/** @param {EndedProblem} p */
export function endedView(p) {
  const lasted = duration((Date.parse(p.ended) - Date.parse(p.since)) / 1000);
  return html`
    ${p.summary && html`<p><b>${visible(p.summary)}</b></p>`}
    <p>${p.type !== problemWord(p) && p.type} ${problemName(p)} ${problemChip(p)} for ${lasted}, ended ${new Date(p.ended).toLocaleString()} ${soft(membersOf(p) || "")}</p>
    ${reasonView(p)}`;
}
