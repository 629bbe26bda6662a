// Every change of the table is shown as a dry run first, and then applied as it was shown. unseen.js says which
// changes by others are in its way.
import { useEffect, useRef, useState } from "preact/hooks";
import { LONG_MS, messageOf, NoAnswer, Refusal, request, url, usePoll } from "./api.js";
import { useDirectory } from "./directory.js";
import { leaveInDoubt, linesOf, MAY_BE_APPLIED, useFate } from "./doubts.js";
import { ago, count, noteOf, plural, settings, visible } from "./format.js";
import { useAction } from "./hooks.js";
import { literalOf } from "./places.js";
import { announce, code, Dialog, Field, failure, html, soft, table, waitingNote } from "./ui.js";
import { diffOf, findUnseen, patternOfRow } from "./unseen.js";

/** The routes that a form was opened with have changed, so its input cannot be applied. */
export class Outdated extends Error {}

/** @param {string} sign @param {string} kind @param {Markup} content */
const line = (sign, kind, content) =>
  html`<li class=${kind}><span role="img" aria-label=${kind}>${sign}</span><span>${content}</span></li>`;

/** @param {Route} route */
function routeText(route) {
  const columns = [...settings(route), ...(route.note ? [`note=${noteOf(route)}`] : [])];
  return html`${code(route.pattern)} → ${code(route.address)} ${soft(columns.join("  "))}`;
}

/** Joins the removal and the addition of one route, which is how an undo changes its place. @param {Difference[]} rows @returns {Difference[]} */
function withMoves(rows) {
  const keyOf = (/** @type {Difference} */ row) => JSON.stringify([patternOfRow(row), (row.after ?? row.before)?.address]);
  const [removed, added] = ["removed", "added"].map((x) => new Map(rows.filter((row) => row.change === x).map((row) => [keyOf(row), row])));
  return rows.flatMap((row) => {
    if (row.change === "removed" && added.has(keyOf(row))) return [];
    const before = row.change === "added" && removed.get(keyOf(row))?.before;
    if (!before || !row.after) return row;
    return { change: String(settings(before)) === String(settings(row.after)) ? "moved" : "changed", before, after: row.after };
  });
}

/** @param {Diff} diff */
export function diffView({ rows, total, match, objects = [], unknown }) {
  if (unknown) return failure(`The changes cannot be shown: ${unknown}`);
  if (total + objects.length === 0 && !match) return html`<p class="soft">No route differs.</p>`;
  return html`
    <ul class="diff" tabindex=${rows.length > 1 ? 0 : undefined}>
      ${match && line("~", "changed", `match: ${match[0]} → ${match[1]}`)}
      ${objects.map(({ name, change }) => line({ added: "+", removed: "−" }[change] ?? "~", change, code(name)))}
      ${withMoves(rows).map(({ change, before, after }) =>
        change === "moved" && after
          ? line("↕", "moved", routeText(after))
          : [before && line("−", "removed", routeText(before)), after && line("+", "added", routeText(after))],
      )}
    </ul>
    ${total > rows.length && html`<p class="soft">and ${count(total - rows.length)} more, which are too many to list here. <code>routectl diff</code> lists all.</p>`}`;
}

const SHOWN_SUMMARIES = 10;

/** @param {Summary} summary */
const summaryView = ({ pattern, text }) => html`<div class="summary">${code(literalOf(pattern) ?? pattern)} ${visible(text)}</div>`;

/** Tells a change in the roles of its routes. @param {Summary[]} summaries */
export const summariesView = (summaries) => [
  summaries.slice(0, SHOWN_SUMMARIES).map(summaryView),
  summaries.length > SHOWN_SUMMARIES &&
    html`<details class="more">
      <summary>and ${plural(summaries.length - SHOWN_SUMMARIES, "more name")}</summary>
      ${summaries.slice(SHOWN_SUMMARIES).map(summaryView)}
    </details>`,
];

/** @param {Change} change @returns {string} how much it changes, or "" if nothing */
function totalsOf({ added, removed, updated, diff, objects = [], match }) {
  const moved = diff.length - withMoves(diff).length;
  const counts = { added: added - moved, removed: removed - moved, changed: updated + moved };
  const routes = Object.entries(counts).map(([verb, n]) => n && `${plural(n, "route")} ${verb}`);
  return [...routes, objects.length && `${plural(objects.length, "object")} changed`, match && "match mode changed"]
    .filter(Boolean)
    .join(", ");
}

/** Shows a change in roles. The table's lines are folded if that tells all. @param {Change} change */
function changeView(change) {
  const { summaries, objects, match } = change;
  const diff = diffOf(change);
  const untold = new Set(diff.rows.map(patternOfRow)).difference(new Set(summaries.map(({ pattern }) => pattern))).size;
  const isCut = diff.total > diff.rows.length;
  const isAllTold = diff.total > 0 && !isCut && untold === 0 && !objects?.length && !match;
  const wildcards = summaries.filter(({ pattern }) => literalOf(pattern) === undefined);
  return html`
    ${summariesView(summaries)}
    ${summaries.length > 0 && untold > 0 && html`<p class="soft">This leaves out ${isCut && "at least "}${plural(untold, "other name")}. See the table's lines.</p>`}
    ${wildcards.map(({ pattern }) => html`<p class="note">${code(pattern)} is a wildcard, so this applies to every name that it matches.</p>`)}
    <details open=${!isAllTold}>
      <summary>The table's lines${diff.total ? `: ${totalsOf(change)}` : ""}</summary>
      ${diffView(diff)}
    </details>`;
}

/** @param {Change} change @returns {string[]} a warning for each table file whose routes it changes */
function fileWarnings({ diff }) {
  const origins = new Set(diff.map(({ before }) => before?.origin ?? "").filter((origin) => origin.startsWith("file:")));
  return [...origins].map(
    (origin) => `This does not edit ${origin.slice("file:".length)}. When that file next changes, its routes return as it has them.`,
  );
}

/** Says how many passed links would move. The recently seen addresses do not cover them. @param {{ change: Change }} props */
function PassedLinks({ change: { movingLinks, seen } }) {
  /** @type {import("./api.js").Polled<Hop[]>} */
  const { data: hops } = usePoll(url("hops", { limit: 1000 }));
  if (movingLinks) return html`<p>${plural(movingLinks, "link")} would move.</p>`;
  if (hops?.some((h) => h.passedLinks)) return html`<p class="soft">No passed link would move.</p>`;
  return hops && !seen ? html`<p class="soft">The router has routed no message recently, and passes no link.</p>` : null;
}

/** @param {{ change: Change }} props */
function Rerouted({ change: { seen, rerouted, reroutedTotal, receivers } }) {
  const { directory } = useDirectory();
  if (!seen) return null;
  if (!reroutedTotal) return html`<p class="soft">No recently routed name would go elsewhere.</p>`;
  const hopView = (/** @type {string} */ hop) => {
    const route = receivers && Object.hasOwn(receivers, hop) && receivers[hop];
    if (!route) return code(hop);
    return [
      code(literalOf(route.pattern) ?? route.pattern),
      " ",
      soft([directory.labelOf(route), route.conditions].filter(Boolean).join(", ")),
    ];
  };
  const hops = (/** @type {string[]} */ list) =>
    list.length ? list.map((hop) => html`<div>${hopView(hop)}</div>`) : html`<span class="chip warning">unrouted</span>`;
  return html`
    <p>${count(reroutedTotal)} of ${plural(seen, "recently routed name")} would go elsewhere.</p>
    <div class="framed">${table(rerouted, (x) => x.address, "", [
      ["Name", (x) => code(x.address), "wide"],
      ["Now", (x) => hops(x.before), "wide"],
      ["Afterwards", (x) => hops(x.after), "wide"],
      ["Seen", (x) => ago(x.lastSeen), "number"],
    ])}</div>
    ${reroutedTotal > rerouted.length && html`<p class="soft">and ${count(reroutedTotal - rerouted.length)} more</p>`}`;
}

/** Says who has changed what since a revision. @param {{ unseen: import("./unseen.js").Unseen }} props */
function ChangesMeanwhile({ unseen }) {
  const { from, to } = unseen;
  /** @type {import("./api.js").Polled<Revision[]>} */
  const { data: entries = [] } = usePoll(url("history", { before: to + 1, limit: Math.min(Math.max(to - from, 1), 1000) }));
  const people = [...new Set(entries.map((entry) => visible(entry.user || entry.from)))].join(", ");
  return html`<p>${people ? `By ${people}:` : "Loading…"}</p>${diffView(unseen)}`;
}

/** @typedef {Change & { body: object, target: Record<string, Scalar> }} Preview */

/** @param {Preview} preview @param {string[]} warnings those of the form */
const previewView = (preview, warnings) => html`
  ${[...warnings, ...preview.warnings, ...fileWarnings(preview)].map((warning) => html`<p class="notice warning">${warning}</p>`)}
  ${changeView(preview)}
  ${preview.note && html`<p class="soft">${preview.note}</p>`}
  <h3>Traffic</h3>
  <${PassedLinks} change=${preview} />
  <${Rerouted} change=${preview} />
  ${preview.seenBy && html`<p class="soft">This covers only the member ${preview.seenBy}, and not the rest of the cluster.</p>`}`;

/** Reports whether a new preview tells the user nothing new. @param {Change} shown @param {Change} next */
function isAsShown(shown, next) {
  const effectOf = (/** @type {Change} */ x) =>
    JSON.stringify([totalsOf(x), linesOf(x.diff), x.objects, x.summaries, x.warnings.length, Boolean(x.movingLinks)]);
  return effectOf(shown) === effectOf(next);
}

/** One click on Apply sends an edit at most this often, if changes that are not in its way keep coming first. */
const MAX_ATTEMPTS = 20;

/** @param {{ proposal: Proposal, onCancel: () => void, onDone: () => void }} props onCancel returns to the form, and onDone closes it too */
export function Review({ proposal, onCancel, onDone }) {
  const { title, method, path, query, seen, warnings = [] } = proposal;
  const [preview, setPreview] = useState(/** @type {Preview | undefined} */ (undefined));
  const { busy, error, run } = useAction();
  const [undoneMove, setUndoneMove] = useState(""); // the router's refusal of a change that undoes a move
  const [outdated, setOutdated] = useState(""); // why the form cannot be used any more
  const [conflict, setConflict] = useState(
    /** @type {{ unseen?: import("./unseen.js").Unseen, isSeen?: boolean } | undefined} */ (undefined),
  );
  const [isSending, setSending] = useState(false);
  const [isInDoubt, setInDoubt] = useState(false);
  const isOpen = useRef(true);

  /**
   * Shows a new preview, with the changes since a revision that are in its way. Returns the preview if there are none.
   * @param {number} from @returns {Promise<Preview | undefined>}
   */
  const rehearse = async (from, force = false) => {
    const target = { ...query, force: force || "" };
    if (!force) setUndoneMove("");
    try {
      const body = typeof proposal.body === "function" ? await proposal.body() : proposal.body;
      const { data } = await request(method, url(path, { ...target, dryRun: true }), { body, timeout: LONG_MS });
      const unseen = await findUnseen(diffOf(data), from, data.revision);
      const next = { ...data, body, target };
      if (unseen) setConflict({ unseen });
      setPreview(next);
      return unseen ? undefined : next;
    } catch (refusal) {
      setPreview(undefined);
      if (refusal instanceof Outdated) setOutdated(messageOf(refusal));
      else if (refusal instanceof Refusal && refusal.undoesMove) setUndoneMove(refusal.message);
      else throw refusal;
    }
  };
  useEffect(() => {
    run(() => rehearse(seen));
    return () => {
      isOpen.current = false;
    };
  }, []);

  const finish = (/** @type {number} */ revision) => {
    announce(`Applied, as revision ${revision}.`);
    if (isOpen.current) onDone();
  };
  const rehearseAgain = async (/** @type {Preview} */ { revision }) => {
    setInDoubt(false);
    setPreview(undefined);
    setConflict({});
    await rehearse(revision);
  };
  const isApplied = useFate(isInDoubt ? preview : undefined);
  useEffect(() => {
    if (!preview || isApplied === undefined || busy) return;
    if (isApplied) finish(preview.revision + 1);
    else run(() => rehearseAgain(preview));
  }, [isApplied, busy]);

  /** Returns false if another change has come first. @param {Preview} shown */
  const send = async ({ body, target, revision }) => {
    setSending(true);
    try {
      const timeout = body instanceof Blob ? LONG_MS : undefined;
      finish((await request(method, url(path, target), { body, ifMatch: `"${revision}"`, timeout })).data.revision);
    } catch (refusal) {
      setSending(false);
      if (refusal instanceof NoAnswer) setInDoubt(true);
      else if (!(refusal instanceof Refusal && refusal.status === 412)) throw refusal;
      else return isInDoubt; // In doubt, the other change may be the first attempt.
    }
    return true;
  };
  const apply = async (/** @type {Preview} */ shown) => {
    for (let attempt = 0, latest = shown; attempt < MAX_ATTEMPTS; attempt++) {
      if (await send(latest)) return;
      const next = await rehearse(latest.revision, Boolean(shown.target.force));
      if (!next || !isOpen.current) return;
      if (!isAsShown(shown, next)) return setConflict({});
      latest = next;
    }
    throw new Error("The table changes all the time, so your change was not applied. Apply it again.");
  };
  const mayBeApplied = isSending || isInDoubt;
  const leave = () => {
    if (preview && mayBeApplied) leaveInDoubt(preview);
    if (mayBeApplied || outdated) onDone();
    else onCancel();
  };
  const canApply = preview && totalsOf(preview) !== "";
  const isHeld = busy || Boolean(conflict && !conflict.isSeen);
  return html`
    <${Dialog} title=${title} onClose=${leave}>
      ${failure(error || outdated)}
      ${isInDoubt && html`<p class="notice warning" role="alert">${MAY_BE_APPLIED} If you apply it again, it still takes effect only once.</p>`}
      ${
        conflict &&
        html`
          ${failure("Somebody has changed the table meanwhile, so your change was not applied.")}
          ${conflict.unseen && html`<${ChangesMeanwhile} unseen=${conflict.unseen} />`}
          ${preview && html`<h3>What your change would do now</h3>`}`
      }
      ${undoneMove && html`<pre class="notice error" role="alert">${undoneMove}</pre>`}
      ${preview ? previewView(preview, warnings) : busy && html`<p class="soft">Working out what would change…</p>`}
      <footer>
        ${isSending && waitingNote}
        ${
          conflict &&
          canApply &&
          !mayBeApplied &&
          html`<${Field} label="I have checked the new preview" type="checkbox" checked=${Boolean(conflict.isSeen)}
            onChange=${() => setConflict({ ...conflict, isSeen: !conflict.isSeen })} />`
        }
        <button type="button" onClick=${leave}>${mayBeApplied || outdated ? "Close" : "Back"}</button>
        ${undoneMove && !preview && html`<button type="button" aria-disabled=${busy} onClick=${() => run(() => rehearse(seen, true))}>Undo the move anyway</button>`}
        ${canApply && html`<button type="button" class="primary" aria-disabled=${isHeld} onClick=${() => isHeld || run(() => apply(preview))}>Apply</button>`}
      </footer>
    <//>`;
}
