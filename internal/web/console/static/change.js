// Every change of the table is shown as a dry run first, and then applied to the revision that was shown.
import { useEffect, useState } from "preact/hooks";
import { Refusal, request, url, usePoll } from "./api.js";
import { ago, count, noteOf, plural, settings, visible } from "./format.js";
import { useAction } from "./hooks.js";
import { literalOf } from "./places.js";
import { announce, code, Dialog, failure, html, soft, table } from "./ui.js";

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
  const isSame = (/** @type {Route | undefined} */ a, /** @type {Route | undefined} */ b) =>
    a && b && a.pattern === b.pattern && a.address === b.address;
  const [removed, added] = ["removed", "added"].map((change) => rows.filter((row) => row.change === change));
  return rows.flatMap((row) => {
    if (removed.includes(row) && added.some(({ after }) => isSame(after, row.before))) return [];
    const { before } = (added.includes(row) && removed.find((other) => isSame(other.before, row.after))) || {};
    if (!before || !row.after) return row;
    return { change: String(settings(before)) === String(settings(row.after)) ? "moved" : "changed", before, after: row.after };
  });
}

/** @param {Diff} diff */
export function diffView({ rows, total, match, objects = [] }) {
  if (total + objects.length === 0 && !match) return html`<p class="soft">No route differs.</p>`;
  return html`
    <ul class="diff">
      ${match && line("~", "changed", `match: ${match[0]} → ${match[1]}`)}
      ${withMoves(rows).map(({ change, before, after }) =>
        change === "moved" && after
          ? line("↕", "moved", routeText(after))
          : [before && line("−", "removed", routeText(before)), after && line("+", "added", routeText(after))],
      )}
      ${objects.map(({ name, change }) => line({ added: "+", removed: "−" }[change] ?? "~", change, code(name)))}
      ${total > rows.length && html`<li class="soft">and ${count(total - rows.length)} more</li>`}
    </ul>`;
}

/** Tells a change in the roles of its routes. @param {Summary[]} summaries */
export const summariesView = (summaries) =>
  summaries.map(({ pattern, text }) => html`<div class="summary">${code(literalOf(pattern) ?? pattern)} ${visible(text)}</div>`);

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
  const { summaries, diff, added, removed, updated, objects, match } = change;
  const total = added + removed + updated;
  const isTold = (/** @type {Difference} */ row) => summaries.some(({ pattern }) => pattern === (row.after ?? row.before)?.pattern);
  const isAllTold = total > 0 && total === diff.length && diff.every(isTold) && !objects?.length && !match;
  const wildcards = summaries.filter(({ pattern }) => literalOf(pattern) === undefined);
  return html`
    ${summariesView(summaries)}
    ${wildcards.map(({ pattern }) => html`<p class="note">${code(pattern)} is a wildcard, so this applies to every name that it matches.</p>`)}
    <details open=${!isAllTold}>
      <summary>The table's lines${total ? `: ${totalsOf(change)}` : ""}</summary>
      ${diffView({ ...change, rows: diff, total })}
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

/** @param {Change} change */
function reroutedView({ seen, rerouted, reroutedTotal }) {
  if (!seen) return null;
  if (!reroutedTotal) return html`<p class="soft">No recently routed name would go elsewhere.</p>`;
  const hops = (/** @type {string[]} */ list) =>
    list.length ? list.map((hop) => html`<div>${code(hop)}</div>`) : html`<span class="chip warning">unrouted</span>`;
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

/** @param {{ proposal: Proposal, onCancel: () => void, onDone: () => void }} props */
export function Review({ proposal, onCancel, onDone }) {
  const { title, method, path, query, warnings = [] } = proposal;
  const [preview, setPreview] = useState(/** @type {Change & { body: object, target: Record<string, Scalar> } | undefined} */ (undefined));
  const { busy, error, run } = useAction();
  const [undoneMove, setUndoneMove] = useState(""); // the router's refusal of a change that undoes a move
  const rehearse = async (force = false) => {
    const body = typeof proposal.body === "function" ? await proposal.body() : proposal.body;
    const target = { ...query, force: force || "" };
    if (!force) setUndoneMove("");
    try {
      const { data } = await request(method, url(path, { ...target, dryRun: true }), { body });
      setPreview({ ...data, body, target });
    } catch (refusal) {
      if (!(refusal instanceof Refusal && refusal.undoesMove)) throw refusal;
      setUndoneMove(refusal.message);
    }
  };
  const totals = preview && totalsOf(preview);
  useEffect(() => void run(rehearse), []);

  const apply = async () => {
    try {
      const { data } = await request(method, url(path, preview?.target), { body: preview?.body, ifMatch: `"${preview?.revision}"` });
      announce(`Applied. The table is at revision ${data.revision}.`);
      onDone();
    } catch (refusal) {
      if (!(refusal instanceof Refusal && refusal.status === 412)) throw refusal;
      setPreview(undefined);
      await rehearse();
      throw new Error("Somebody has changed the table meanwhile, so nothing was applied. This preview is new: check it again.");
    }
  };
  return html`
    <${Dialog} title=${title} onClose=${onCancel}>
      ${failure(error)}
      ${undoneMove && html`<pre class="notice error" role="alert">${undoneMove}</pre>`}
      ${
        preview
          ? html`
            ${[...warnings, ...preview.warnings, ...fileWarnings(preview)].map((warning) => html`<p class="notice warning">${warning}</p>`)}
            ${changeView(preview)}
            ${preview.note && html`<p class="soft">${preview.note}</p>`}
            <h3>Traffic</h3>
            <${PassedLinks} change=${preview} />
            ${reroutedView(preview)}
            ${preview.seenBy && html`<p class="soft">This covers only the member ${preview.seenBy}, and not the rest of the cluster.</p>`}`
          : !error && !undoneMove && html`<p class="soft">Working out what would change…</p>`
      }
      <footer>
        <button type="button" onClick=${onCancel}>Back</button>
        ${undoneMove && !preview && html`<button type="button" aria-disabled=${busy} onClick=${() => run(() => rehearse(true))}>Undo the move anyway</button>`}
        ${totals && html`<button type="button" class="primary" aria-disabled=${busy} onClick=${() => run(apply)}>Apply</button>`}
      </footer>
    <//>`;
}
