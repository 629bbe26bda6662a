// The last changes of a name, and the undoing of the latest.
import { useEffect, useState } from "preact/hooks";
import { messageOf, request, url } from "./api.js";
import { diffView } from "./change.js";
import { ago, visible } from "./format.js";
import { Card, failure, html, rowButton, soft } from "./ui.js";

const SHOWN_CHANGES = 4;
const SHOWN_ROWS = 6;

/** @param {string} pattern @param {number} limit @returns {Promise<NameRevision[]>} */
const readChanges = async (pattern, limit) => (await request("GET", url("history", { pattern, limit }))).data;

/**
 * Undo is a new edit of this name. A rollback would also undo later changes of other names.
 * @param {string} pattern @param {number} revision @returns {Proposal}
 */
const proposeUndo = (pattern, revision) => ({
  title: `Undo revision ${revision} for ${visible(pattern)}?`,
  method: "POST",
  path: "undo",
  body: { pattern, revision },
});

/** Only routectl move can undo a move, since the messages have to follow. @param {NameRevision} change */
const canUndo = ({ before, command }) => before && !/^(move|retire) /.test(command);

/** @param {{ name: string, revision?: number, review?: (proposal: Proposal) => void }} props review is absent for a user who cannot edit */
export function NameChanges({ name, revision, review }) {
  const [{ changes, error }, setState] = useState(/** @type {{ changes?: NameRevision[], error?: string }} */ ({}));
  useEffect(() => {
    if (revision === undefined) return;
    let isLatest = true;
    readChanges(name, SHOWN_CHANGES).then(
      (read) => isLatest && setState({ changes: read }),
      (refusal) => isLatest && setState({ error: messageOf(refusal) }),
    );
    return () => {
      isLatest = false;
    };
  }, [revision]);
  const entry = (/** @type {NameRevision} */ change) => html`
    <li key=${change.revision}>
      <div>
        <span><b>Revision ${change.revision}</b> ${soft(`${ago(change.at)}, by ${visible(change.user || change.from)}`)}</span>
        ${review && canUndo(change) && rowButton("Undo", `revision ${change.revision}`, () => review(proposeUndo(name, change.revision)))}
      </div>
      ${diffView({ rows: change.rows.slice(0, SHOWN_ROWS), total: change.total })}
    </li>`;
  return html`
    <${Card} title="Last changes" aside=${html`<a href="#/history">All changes</a>`}>
      ${failure(error)}
      ${changes?.length === 0 && html`<p class="empty">No recent change is about this name.</p>`}
      <ul class="changes">${changes?.map(entry)}</ul>
    <//>`;
}
