import { useEffect, useState } from "preact/hooks";
import { request, url, usePoll } from "../api.js";
import { diffView, Review, summariesView } from "../change.js";
import { endedView, withEndedProblems } from "../endedproblems.js";
import { ago, plural, visible } from "../format.js";
import { PAGE_SIZE, useAction } from "../hooks.js";
import { groupMoves, StepSummary } from "../movehistory.js";
import { causeOf } from "../namechanges.js";
import { useRights } from "../rights.js";
import { Card, chip, code, Dialog, failure, Heading, html, rowButton, soft, table } from "../ui.js";

/** A page asks for more revisions than it has rows, since a move may have hundreds. */
const ASKED_REVISIONS = 500;

/** @typedef {Revision & { steps?: Revision[], isStep?: boolean }} Row a row with steps represents a whole move */

/** @param {{ entry: Revision, onClose: () => void }} props */
function RevisionDiff({ entry, onClose }) {
  const [diff, setDiff] = useState(/** @type {Diff | undefined} */ (undefined));
  const { error, run } = useAction();
  const target = url("diff", { from: entry.revision - 1, to: entry.revision, limit: 1000 });
  useEffect(() => void run(async () => setDiff((await request("GET", target)).data)), []);
  return html`
    <${Dialog} title="Revision ${entry.revision}" onClose=${onClose}>
      <p>${code(entry.command)}</p>
      ${failure(error)}${diff && diffView(diff)}
      <footer><button type="button" onClick=${onClose}>Close</button></footer>
    <//>`;
}

/** @param {Revision} entry @returns {string} how many routes it has changed, or "" if none */
const sizeOf = ({ added, removed, updated }) =>
  Object.entries({ added, removed, changed: updated })
    .flatMap(([verb, n]) => (n > 0 ? `${plural(n, "route")} ${verb}` : []))
    .join(", ");

/** Tells a change in roles. One that is too large or too old for that shows its size and its command. @param {Row} row */
function changeView(row) {
  if (row.isStep) return html`<${StepSummary} step=${row} />`;
  if (row.summaries) return html`<div class="told">${summariesView(row.summaries)} ${causeOf(row)}</div>`;
  return row.steps || !sizeOf(row) ? code(row.command) : html`${sizeOf(row)}<div class="note">${code(row.command)}</div>`;
}

/** @param {string} at */
const timeView = (at) => html`<time datetime=${at} title=${new Date(at).toLocaleString()}>${ago(at)}</time>`;

/** @param {PageProps} props */
export function History(props) {
  const { can, session, status } = props;
  const [pages, setPages] = useState(/** @type {{ before: number, until?: string }[]} */ ([])); // where each older page begins
  /** @type {import("../api.js").Polled<Revision[]>} */
  const {
    data,
    error,
    revision: seen,
  } = usePoll(url("history", { limit: ASKED_REVISIONS, before: pages.at(-1)?.before ?? "", summaries: true }));
  /** @type {import("../api.js").Polled<EndedProblems>} */
  const { data: ended } = usePoll(url("ended-problems"));
  const [dialog, setDialog] = useState(/** @type {Markup} */ (null));
  const close = () => setDialog(null);
  const current = Math.max(status?.revision ?? 0, data?.[0]?.revision ?? 0);
  const { mayEdit } = useRights(
    props,
    data
      ?.flatMap((entry) => entry.summaries ?? [])
      .map((x) => x.pattern)
      .slice(0, PAGE_SIZE) ?? [],
  );
  // With an edit list, a rollback may undo only the user's own names. The history must show that of each later change.
  const isOwn = (/** @type {Revision} */ entry) => entry.summaries?.every((x) => mayEdit(x.pattern));
  const mayRestore = (/** @type {number} */ revision) =>
    can("operator") && (!session.edit || (pages.length === 0 && data?.every((entry) => entry.revision <= revision || isOwn(entry))));
  const rollBack = (/** @type {number} */ revision) => {
    const proposal = { title: `Roll back to revision ${revision}?`, method: "POST", path: "rollback", body: { revision }, seen };
    setDialog(html`<${Review} proposal=${proposal} onCancel=${close} onDone=${close} />`);
  };
  const { groups, oldest } = groupMoves(data ?? []);
  const [opened, setOpened] = useState(/** @type {number[]} */ ([])); // the first revision of each move that is open
  const firstOf = (/** @type {Revision[]} */ steps) => steps[steps.length - 1].revision;
  /** @type {Row[]} */
  const rows = groups.flatMap((steps) => {
    if (steps.length === 1) return steps;
    return [
      { ...steps[0], command: steps[0].move ?? steps[0].command, steps },
      ...(opened.includes(firstOf(steps)) ? steps.map((step) => ({ ...step, isStep: true })) : []),
    ];
  });
  const opener = (/** @type {Revision[]} */ steps) => {
    const first = firstOf(steps);
    const isOpen = opened.includes(first);
    const toggle = () => setOpened(isOpen ? opened.filter((revision) => revision !== first) : [...opened, first]);
    return html`<button type="button" class="small" aria-expanded=${isOpen} onClick=${toggle}>${isOpen ? "Hide" : "Show"} ${plural(steps.length, "step")}</button>`;
  };
  const revisionCell = (/** @type {Row} */ { revision, steps, isStep }) =>
    isStep
      ? html`<span class="substep">${revision}</span>`
      : html`<b>${steps && `${firstOf(steps)}–`}${revision}</b> ${revision === current && chip("current", "ok")}`;
  const buttons = (/** @type {Row} */ entry) => {
    if (entry.steps) return opener(entry.steps);
    const subject = `revision ${entry.revision}`;
    if (entry.gone) return soft("too old to restore");
    const isCurrent = entry.revision === current;
    return [
      rowButton("Diff", subject, () => setDialog(html`<${RevisionDiff} entry=${entry} onClose=${close} />`)),
      isCurrent && mayRestore(entry.revision - 1) && rowButton("Undo", subject, () => rollBack(entry.revision - 1)),
      !isCurrent && mayRestore(entry.revision) && rowButton("Roll back", `to ${subject}`, () => rollBack(entry.revision)),
    ];
  };
  const hasOlder = !!data && oldest > 1 && (data.length === ASKED_REVISIONS || oldest > (data.at(-1)?.revision ?? 0));
  const older = { before: oldest, until: groups.at(-1)?.[0].at };
  const entries = withEndedProblems(rows, ended?.problems ?? [], pages.at(-1)?.until, hasOlder);
  const keyOf = (/** @type {Row | EndedProblem} */ x) => {
    if ("ended" in x) return `${x.cause} ${x.since}`;
    return x.steps ? `move ${firstOf(x.steps)}` : x.revision;
  };
  return html`
    <${Heading} title="History" about="Roll back restores the table as that revision left it. It makes a new revision, so you can undo it. To undo a move, use routectl move.">
      ${pages.length > 0 && html`<button type="button" onClick=${() => setPages(pages.slice(0, -1))}>Newer</button>`}
      ${hasOlder && html`<button type="button" onClick=${() => setPages([...pages, older])}>Older</button>`}
    <//>
    <${Card}>
      ${failure(error)}
      ${table(data && entries, keyOf, "The table has not changed yet.", [
        ["Revision", (x) => ("ended" in x ? soft("problem") : revisionCell(x))],
        ["Change", (x) => ("ended" in x ? endedView(x) : changeView(x)), "wide"],
        ["By", (x) => !("ended" in x) && html`${x.user} ${soft(x.from)}`],
        ["When", (x) => timeView("ended" in x ? x.ended : x.at), "number"],
        ["", (x) => !("ended" in x) && buttons(x), "actions"],
      ])}
    <//>
    ${ended?.gaps.map((gap) => html`<p class="note">Ended problems: ${visible(gap)}.</p>`)}
    ${dialog}`;
}
