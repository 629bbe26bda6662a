// Draws a graph of senders, names and hops.
import { useState } from "preact/hooks";
import { count, percent, rate, visible } from "./format.js";
import { busiestPart, partOf, reachOf } from "./graphparts.js";
import { useNarrowScreen } from "./hooks.js";
import { Outline } from "./outline.js";
import { html } from "./ui.js";

/** @typedef {import("./graph.js").Graph} Graph @typedef {import("./graph.js").GraphNode} GraphNode @typedef {import("./graph.js").Edge} Edge */
/** @typedef {{ x: number, y: number }} Point */

export const WIDTH = 1080;
export const [ROW, BOX, TOP] = [52, 42, 38];
const ROWS_ON_SCREEN = 12;
const COLUMNS = [
  { title: "Senders", x: 16, width: 200 },
  { title: "Names", x: 286, width: 230 },
  { title: "Hops and receivers", x: 766, width: 298 },
];

/** Movement on more edges than this would distract, and keep the browser busy. */
const MAX_MOVING_EDGES = 60;
const LABEL_HEIGHT = 18;

/** The places along an edge at which its label is tried, best first. */
const LABEL_PLACES = [0.68, 0.5, 0.84, 0.32, 0.16];

/** @param {string} text @param {number} most the maximum length */
const cut = (text, most) => (text.length > most ? `${text.slice(0, most - 1)}…` : text);

/**
 * @param {Pick<GraphNode, "label" | "note" | "tone" | "rate">} node
 * @param {number} x @param {number} y @param {number} width @param {number} radius
 */
export const box = ({ label, note, tone, rate: perSecond }, x, y, width, radius) => html`
  <title>${label}${"\n"}${note}</title>
  <rect class=${tone} x=${x} y=${y} width=${width} height=${BOX} rx=${radius} />
  <circle class=${tone} cx=${x + 17} cy=${y + BOX / 2} r="4" />
  <text x=${x + 30} y=${y + 18}>${cut(visible(label), Math.floor((width - 40) / 7.4))}</text>
  <text class="small" x=${x + 30} y=${y + 33}>${cut(note, Math.floor((width - (perSecond ? 90 : 40)) / 5.6))}</text>
  ${perSecond > 0 && html`<text class="rate" x=${x + width - 14} y=${y + 33}>${rate(perSecond)}</text>`}`;

/** Returns a point of the curve that edgeView draws. @param {Point} from @param {Point} to @param {number} t from 0 to 1 */
const pointOn = (from, to, t) => ({
  x: from.x + (to.x - from.x) * (1.5 * t * (1 - t) + t ** 3),
  y: from.y + (to.y - from.y) * t * t * (3 - 2 * t),
});

/** @param {Edge} edge @param {Point} from @param {Point} to @param {number} width @param {string} light */
function edgeView({ rate: perSecond, role, failedShare = 0, isResponse, isFailing }, from, to, width, light) {
  const middle = (from.x + to.x) / 2;
  const d = `M${from.x} ${from.y} C${middle} ${from.y} ${middle} ${to.y} ${to.x} ${to.y}`;
  const isWaiting = ["standby", "fallback", "down"].includes(role ?? "") && !perSecond;
  const classes = ["edge", perSecond && "busy", (isResponse || isWaiting) && "dashed", (isFailing || role === "down") && "failing"];
  return html`
    <g class="flow ${light}" stroke-width=${width}>
      <path class=${classes.filter(Boolean).join(" ")} d=${d} />
      ${perSecond > 0 && failedShare > 0 && html`<path class="failed" d=${d} pathLength="1" stroke-dasharray="0 ${1 - failedShare} 1" />`}
      ${perSecond > 0 && html`<path class="movement" d=${d} stroke-width=${Math.min(2, width / 2)} />`}
    </g>`;
}

/** Labels each edge with its role, at a place where no other label is. @param {{ edge: Edge, from: Point, to: Point, light: string }[]} curves */
function labelsOf(curves) {
  /** @type {(Point & { width: number })[]} */
  const placed = [];
  return curves.map(({ edge: { role, failedShare = 0, isFailing }, from, to, light }) => {
    if (!role) return null;
    const text = isFailing && failedShare > 0 ? `${role} · ${percent(failedShare)} fail` : role;
    const width = 16 + 6.4 * text.length;
    const isFree = (/** @type {Point} */ p) =>
      placed.every((q) => Math.abs(p.x - q.x) > (width + q.width) / 2 || Math.abs(p.y - q.y) > LABEL_HEIGHT);
    const places = LABEL_PLACES.map((t) => pointOn(from, to, t));
    const { x, y } = (isFailing ? [places[1], ...places] : places).find(isFree) ?? places[0]; // The red end stays in sight.
    placed.push({ x, y, width });
    return html`
      <g class="role ${isFailing || role === "down" ? "failing" : ""} ${light}">
        <rect x=${x - width / 2} y=${y - LABEL_HEIGHT / 2} width=${width} height=${LABEL_HEIGHT} rx=${LABEL_HEIGHT / 2} />
        <text x=${x} y=${y + 4}>${text}</text>
      </g>`;
  });
}

/** @param {{ graph: Graph, found?: Set<GraphNode> }} props found holds the nodes to highlight for an address */
function Picture({ graph, found }) {
  const [pointedKey, setPointedKey] = useState("");
  const pointed = graph.columns.flat().find((node) => node.key === pointedKey);
  const lit = pointed ? reachOf(graph, pointed) : found;
  const rows = Math.max(...graph.columns.map((nodes) => nodes.length));
  // A short column is spread over the first screen, and not over the whole of a long picture.
  const pitchOf = (/** @type {GraphNode[]} */ nodes) => ROW * Math.max(1, Math.min(rows, ROWS_ON_SCREEN) / nodes.length);
  const tops = new Map(graph.columns.flatMap((nodes) => nodes.map((node, i) => [node, TOP + (i + 0.5) * pitchOf(nodes) - ROW / 2])));
  const middleOf = (/** @type {GraphNode} */ node) => (tops.get(node) ?? 0) + BOX / 2;
  const curves = graph.edges.map((edge) => ({
    edge,
    from: { x: COLUMNS[edge.from.column].x + COLUMNS[edge.from.column].width, y: middleOf(edge.from) },
    to: { x: COLUMNS[edge.to.column].x, y: middleOf(edge.to) },
    light: lit?.has(edge.from) && lit.has(edge.to) ? "lit" : "",
  }));
  const busiest = Math.max(10, ...graph.edges.map((edge) => edge.rate));
  const widthOf = (/** @type {Edge} */ edge) => 1.25 + 8 * Math.sqrt(edge.rate / busiest);
  const node = (/** @type {GraphNode} */ n) => {
    const [point, leave] = [() => setPointedKey(n.key), () => setPointedKey("")];
    return html`
      <${n.href ? "a" : "g"} key=${n.key} href=${n.href} class="node ${lit?.has(n) ? "lit" : ""}"
        tabindex="0" onMouseEnter=${point} onMouseLeave=${leave} onFocus=${point} onBlur=${leave}>
        ${box(n, COLUMNS[n.column].x, tops.get(n) ?? 0, COLUMNS[n.column].width, n.column === 1 ? BOX / 2 : 8)}
      <//>`;
  };
  return html`
    <svg class="graph ${lit ? "focused" : ""} ${curves.length <= MAX_MOVING_EDGES ? "moving" : ""}"
      viewBox="0 0 ${WIDTH} ${TOP + rows * ROW + 4}" role="group" aria-label="Who sends and receives what">
      ${COLUMNS.map(({ title, x }) => html`<text class="head" x=${x} y="24">${title}</text>`)}
      ${curves.map(({ edge, from, to, light }) => edgeView(edge, from, to, widthOf(edge), light))}
      ${labelsOf(curves)}${graph.columns.flat().map(node)}
    </svg>`;
}

/**
 * Draws the graph, or the busiest part of a large one. The nodes in found are highlighted. If they might be out of sight, they
 * are drawn alone.
 * @param {{ graph: Graph, found?: Set<GraphNode>, routes: number, isBrief?: boolean }} props routes is how many the graph stands for
 */
export function Network({ graph, found, routes, isBrief = false }) {
  const isNarrow = useNarrowScreen();
  const [showsMore, setShowsMore] = useState(false);
  const rows = Math.max(...graph.columns.map((nodes) => nodes.length));
  if (rows === 0) return html`<p class="empty">There are no routes and no clients yet.</p>`;
  const busiest = isNarrow ? busiestPart(graph, 8, 20) : busiestPart(graph, ROWS_ON_SCREEN, isBrief ? 24 : 60);
  const isLarge = busiest.columns !== graph.columns;
  const isPathAlone = found && (isNarrow || isLarge || rows > ROWS_ON_SCREEN);
  const shown = isPathAlone ? partOf(graph, found) : showsMore ? graph : busiest;
  return [
    !found &&
      isLarge &&
      html`<div class="toolbar">
        ${showsMore ? "Up to 300 routes and 500 links" : "The failing and the busiest routes"}, of ${count(routes)}.
        <button type="button" class="small" onClick=${() => setShowsMore(!showsMore)}>${showsMore ? "Show fewer" : "Show more"}</button>
      </div>`,
    isNarrow ? html`<${Outline} graph=${shown} />` : html`<${Picture} graph=${shown} found=${found} />`,
  ];
}
