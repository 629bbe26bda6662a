// The topology as lists, for a screen that is too narrow for the picture.
import { rate } from "./format.js";
import { code, html, soft } from "./ui.js";

/** @typedef {import("./graph.js").GraphNode} GraphNode */

/** @param {Pick<GraphNode, "label" | "note" | "tone" | "rate">} node @param {string} [relation] */
export const outlineItem = ({ label, note, tone, rate: perSecond }, relation) => html`
  <div class="item ${relation ? "related" : ""}">
    <i class=${tone} />
    <span>${soft(relation)} ${code(label)} <b class="ok">${rate(perSecond)}</b><small class="soft">${note}</small></span>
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
      ${edges.filter((e) => e.from === node).map((e) => outlineItem({ ...e.to, rate: e.rate }, "to"))}
    </li>`;
  return html`<ul class="outline">${[...names, ...[...senders, ...receivers].filter((node) => !connected.has(node))].map(entry)}</ul>`;
}
