// The topology as lists, for a screen that is too narrow for the picture.
import { percent, rate } from "./format.js";
import { roleWord } from "./states.js";
import { roleChips } from "./traffic.js";
import { code, html, soft } from "./ui.js";

/** @typedef {import("./graph.js").GraphNode} GraphNode */

/**
 * @param {Pick<GraphNode, "label" | "notes" | "tone" | "rate" | "href">} node
 * @param {string} [relation] @param {import("./graph.js").Edge} [edge] the route that leads to the node
 */
const outlineItem = ({ label, notes, tone, rate: perSecond, href }, relation, edge) => html`
  <div class="item ${relation ? `related ${relation}` : ""}">
    <i class=${tone} />
    <span>
      ${soft(relation)} ${href ? html`<a href=${href}>${code(label)}</a>` : code(label)}
      <small class="soft"><b>${rate(perSecond)}</b> ${notes.join(" · ")} ${edge?.failedShare ? html`<b>${percent(edge.failedShare)} fail</b>` : null}</small>
    </span>
    ${edge && html`<span class="chips">${roleChips({ role: roleWord(edge) }, edge.problem)}</span>`}
  </div>`;

/**
 * Lists each name with its senders and receivers, and then the nodes that have no name.
 * @param {{ graph: import("./graph.js").Graph }} props
 */
export function Outline({ graph: { columns, edges } }) {
  const [senders, names, receivers] = columns;
  const connected = new Set(edges.flatMap((e) => [e.from, e.to]));
  const withLaterNames = (/** @type {GraphNode} */ first) => {
    const all = new Set([first]);
    for (const name of all) for (const e of edges) if (e.from === name && names.includes(e.to)) all.add(e.to);
    return [...all];
  };
  const entry = (/** @type {GraphNode} */ node) => html`
    <li key=${node.key}>
      ${outlineItem(node)}
      ${edges.filter((e) => e.to === node && senders.includes(e.from)).map((e) => outlineItem({ ...e.from, rate: e.rate }, "from"))}
      ${edges.filter((e) => e.from === node).map((e) => outlineItem({ ...e.to, rate: e.rate }, "to", e))}
    </li>`;
  const firstNames = names.filter((name) => !edges.some((e) => e.to === name && names.includes(e.from)));
  const inOrderOfFlow = new Set([...firstNames.flatMap(withLaterNames), ...names]);
  return html`<ul class="outline">${[...inOrderOfFlow, ...[...senders, ...receivers].filter((node) => !connected.has(node))].map(entry)}</ul>`;
}
