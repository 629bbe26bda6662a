import { useEffect, useState } from "preact/hooks";
import { request, url, usePoll } from "../api.js";
import { diffView, Review } from "../change.js";
import { ago, count } from "../format.js";
import { PAGE_SIZE, useAction } from "../hooks.js";
import { Card, chip, code, Dialog, failure, Heading, html, rowButton, soft, table } from "../ui.js";

/** @param {{ entry: Revision, onClose: () => void }} props */
function RevisionDiff({ entry, onClose }) {
  const [diff, setDiff] = useState(/** @type {Diff | undefined} */ (undefined));
  const { error, run } = useAction();
  const target = url("diff", { from: entry.revision - 1, to: entry.revision, limit: 500 });
  useEffect(() => void run(async () => setDiff((await request("GET", target)).data)), []);
  return html`
    <${Dialog} title="Revision ${entry.revision}" onClose=${onClose}>
      <p>${code(entry.command)}</p>
      ${failure(error)}${diff && diffView(diff)}
      <footer><button type="button" onClick=${onClose}>Close</button></footer>
    <//>`;
}

/** @param {Revision} entry */
function sizeOf({ added, removed, updated, objects = 0 }) {
  const part = (/** @type {string} */ sign, /** @type {number} */ n, /** @type {string} */ tone) =>
    n > 0 && html`<span class=${tone}>${sign}${count(n)} </span>`;
  return [part("+", added, "ok"), part("−", removed, "error"), part("~", updated + objects, "warning")];
}

/** @param {PageProps} props */
export function History({ can, status }) {
  const [pages, setPages] = useState(/** @type {number[]} */ ([])); // where each older page begins
  /** @type {import("../api.js").Polled<Revision[]>} */
  const { data, error } = usePoll(url("history", { limit: PAGE_SIZE, before: pages.at(-1) ?? "" }));
  const [dialog, setDialog] = useState(/** @type {Markup} */ (null));
  const close = () => setDialog(null);
  const current = Math.max(status?.revision ?? 0, data?.[0]?.revision ?? 0);
  const rollBack = (/** @type {number} */ revision) => {
    const proposal = { title: `Roll back to revision ${revision}?`, method: "POST", path: "rollback", body: { revision } };
    setDialog(html`<${Review} proposal=${proposal} onCancel=${close} onDone=${close} />`);
  };
  const buttons = (/** @type {Revision} */ entry) => {
    const subject = `revision ${entry.revision}`;
    if (entry.gone) return soft("too old to restore");
    const isCurrent = entry.revision === current;
    return [
      rowButton("Diff", subject, () => setDialog(html`<${RevisionDiff} entry=${entry} onClose=${close} />`)),
      can("operator") && isCurrent && rowButton("Undo", subject, () => rollBack(entry.revision - 1)),
      can("operator") && !isCurrent && rowButton("Roll back", `to ${subject}`, () => rollBack(entry.revision)),
    ];
  };
  const oldest = data?.length === PAGE_SIZE ? data[PAGE_SIZE - 1].revision : 0;
  return html`
    <${Heading} title="History" about="Roll back restores the table as that revision left it. It makes a new revision, so you can undo it. To undo a move, use routectl move.">
      ${pages.length > 0 && html`<button type="button" onClick=${() => setPages(pages.slice(0, -1))}>Newer</button>`}
      ${oldest > 1 && html`<button type="button" onClick=${() => setPages([...pages, oldest])}>Older</button>`}
    <//>
    <${Card}>
      ${failure(error)}
      ${table(data, (x) => x.revision, "The table has not changed yet.", [
        ["Revision", (x) => html`<b>${x.revision}</b> ${x.revision === current && chip("current", "ok")}`],
        ["Command", (x) => code(x.command), "wide"],
        ["Change", sizeOf, "number"],
        ["By", (x) => html`${x.user} ${soft(x.from)}`],
        ["When", (x) => html`<time datetime=${x.at} title=${new Date(x.at).toLocaleString()}>${ago(x.at)}</time>`, "number"],
        ["", buttons, "actions"],
      ])}
    <//>
    ${dialog}`;
}
