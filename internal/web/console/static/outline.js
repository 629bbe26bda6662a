// The topology as lists, for a screen that is too narrow for the picture.
import { percent, rate } from "./format.js";
import { roleChip } from "./traffic.js";
import { code, html, soft } from "./ui.js";

/** @typedef {import("./graph.js").GraphNode} GraphNode */

/**
 * @param {Pick<GraphNode, "label" | "note" | "tone" | "rate" | "href">} node
 * @param {string} [relation] @param {import("./graph.js").Edge} [edge] the route that leads to the node
 */
export const outlineItem = ({ label, note, tone, rate: perSecond, href }, relation, edge) => html`
  <div class="item ${relation ? "related" : ""}">
    <i class=${tone} />
    <span>
      ${soft(relation)} ${href ? html`<a href=${href}>${code(label)}</a>` : code(label)}
      <small class="soft"><b>${rate(perSecond)}</b> ${note} ${edge?.failedShare ? html`<b class="error">${percent(edge.failedShare)} fail</b>` : null}</small>
    </span>
    ${edge && roleChip({ role: edge.role, failing: edge.isFailing })}
  </div>`;

/**
 * Lists each name with its senders and receivers, and then the nodes that have no name.
 * @param {{ graph: import("./graph.js").Graph }} props
 */
export function Outline({ graph: { columns, edges } }) {
  const [senders, names, receivers] = columns;
  const connected = new Set(edges.flatMap((e) => [e.from, e.to]));
  const entry = (/** @type {GraphNode} */ node) => html`
    <li key=${node.key}>
      ${outlineItem(node)}
      ${edges.filter((e) => e.to === node).map((e) => outlineItem({ ...e.from, rate: e.rate }, "from"))}
      ${edges.filter((e) => e.from === node).map((e) => outlineItem({ ...e.to, rate: e.rate }, "to", e))}
    </li>`;
  return html`<ul class="outline">${[...names, ...[...senders, ...receivers].filter((node) => !connected.has(node))].map(entry)}</ul>`;
}
