// The last changes of a name, and the undoing of the latest.
import { useEffect, useState } from "preact/hooks";
import { messageOf, request, url } from "./api.js";
import { diffView } from "./change.js";
import { ago, visible } from "./format.js";
import { literalOf } from "./places.js";
import { Card, chip, failure, html, rowButton } from "./ui.js";

const SHOWN_CHANGES = 20; // A canary alone has several steps.

/** @param {string} pattern @param {number} limit @returns {Promise<NameRevision[]>} */
const readChanges = async (pattern, limit) => (await request("GET", url("history", { pattern, limit }))).data;

/**
 * Undo is a new edit of this name. A rollback would also undo later changes of other names.
 * @param {string} pattern @param {number} revision @param {number} seen @returns {Proposal}
 */
const proposeUndo = (pattern, revision, seen) => ({
  title: `Undo revision ${revision} for ${visible(literalOf(pattern) ?? pattern)}?`,
  method: "POST",
  path: "undo",
  body: { pattern, revision },
  seen,
});

/** Only routectl move can undo a move, since the messages have to follow. @param {NameRevision} change */
const canUndo = ({ before, move }) => before && !move;

/** Names the larger command that a change is a part of, if there is one. @param {Revision} change */
export const causeOf = ({ command, kind }) =>
  !["edit", "clear"].includes(kind) && html`<span title=${command}>${chip(kind, "neutral")}</span>`;

/** @param {{ pattern: string, revision?: number, review?: (proposal: Proposal) => void }} props review is absent for a user who cannot edit */
export function NameChanges({ pattern, revision, review }) {
  const [{ changes, seen = 0, error }, setState] = useState(
    /** @type {{ changes?: NameRevision[], seen?: number, error?: string }} */ ({}),
  );
  useEffect(() => {
    if (revision === undefined) return;
    let isLatest = true;
    readChanges(pattern, SHOWN_CHANGES).then(
      (read) => isLatest && setState({ changes: read, seen: revision }),
      (refusal) => isLatest && setState({ error: messageOf(refusal) }),
    );
    return () => {
      isLatest = false;
    };
  }, [revision]);
  const entry = (/** @type {NameRevision} */ change) => html`
    <li key=${change.revision}>
      <div>
        <span><b>${visible(change.summaries[0]?.text ?? change.command)}</b> ${causeOf(change)}</span>
        ${review && canUndo(change) && rowButton("Undo", `revision ${change.revision}`, () => review(proposeUndo(pattern, change.revision, Math.max(seen, change.revision))))}
      </div>
      <details>
        <summary>Revision ${change.revision}, ${ago(change.at)}, by ${visible(change.user || change.from)}</summary>
        ${diffView({ rows: change.rows, total: change.total })}
      </details>
    </li>`;
  return html`
    <${Card} title="Last changes" aside=${html`<a href="#/history">All changes</a>`}>
      ${failure(error)}
      ${changes?.length === 0 && html`<p class="empty">No recent change is about this name.</p>`}
      <ul class="changes">${changes?.map(entry)}</ul>
    <//>`;
}
