// Draws a graph of senders, names and hops.
import { useState } from "preact/hooks";
import { count, percent, rate, visible } from "./format.js";
import { busiestPart, partOf, reachOf } from "./graphparts.js";
import { useNarrowScreen } from "./hooks.js";
import { layOut } from "./layout.js";
import { Outline } from "./outline.js";
import { problemTone, problemWord, roleWord } from "./states.js";
import { html } from "./ui.js";
import { wrap } from "./wrap.js";

/** @typedef {import("./graph.js").Graph} Graph @typedef {import("./graph.js").GraphNode} GraphNode @typedef {import("./graph.js").Edge} Edge */
/** @typedef {{ x: number, y: number }} Point */

const [GAP, BOX, LINE, TOP, MARGIN] = [10, 42, 15, 38, 16];
const ROWS_ON_SCREEN = 12;

/** Returns the place of each column: the senders, one or more of names, and the hops. @param {number} columns */
function columnsOf(columns) {
  const [senders, names, hops, firstGap, gap] = columns === 3 ? [200, 230, 298, 70, 250] : [160, 160, 250, 40, 139];
  const ofNames = Array.from({ length: columns - 1 }, (_, i) => ({ x: MARGIN + senders + firstGap + i * (names + gap), width: names }));
  return [{ x: MARGIN, width: senders }, ...ofNames.with(-1, { x: ofNames[columns - 2].x, width: hops })];
}

/** Movement on more edges than this would distract, and keep the browser busy. */
const MAX_MOVING_EDGES = 60;
const LABEL_HEIGHT = 18;

/** The places along an edge at which its label is tried, best first. */
const LABEL_PLACES = [0.55, 0.7, 0.4, 0.84, 0.25];

/** Shortens a text, first by the usual scheme. @param {string} text @param {number} most the maximum length */
function cut(text, most) {
  const short = text.length > most ? text.replace("amqp://", "") : text;
  return short.length > most ? `${short.slice(0, most - 1)}…` : short;
}

/** @param {string[]} lines of a box's label */
const heightOf = (lines) => BOX + LINE * (lines.length - 1);

/** Returns the lines of a label in a box. @param {string} label @param {number} width @param {string[]} labels */
function linesOf(label, width, labels) {
  const most = Math.floor((width - 40) / 7.4);
  const shorten = (/** @type {string} */ text) => (text.length > most ? text.replace("amqp://", "") : text);
  return wrap(shorten(label), most, labels.map(shorten));
}

/**
 * @param {Pick<GraphNode, "label" | "notes" | "tone" | "rate">} node @param {string[]} lines
 * @param {Point} left the middle of the left side @param {number} width @param {number} radius
 */
function box({ label, notes, tone, rate: perSecond }, lines, { x, y }, width, radius) {
  const note = notes.join(" · ");
  const height = heightOf(lines);
  const top = y - height / 2;
  const noteAt = top + height - 9;
  return html`
    <title>${label}${"\n"}${note}</title>
    <rect class=${tone} x=${x} y=${top} width=${width} height=${height} rx=${radius} />
    <circle class=${tone} cx=${x + 17} cy=${y} r="4" />
    <text y=${top + (note || perSecond ? 18 : 25)}>${lines.map((line, i) => html`<tspan x=${x + 30} dy=${i ? LINE : 0}>${line}</tspan>`)}</text>
    <text class="small" x=${x + 30} y=${noteAt}>${cut(visible(note), Math.floor((width - (perSecond ? 78 : 40)) / 5.6))}</text>
    ${perSecond > 0 && html`<text class="rate" x=${x + width - 14} y=${noteAt}>${rate(perSecond)}</text>`}`;
}

/** Returns a point of the curve that edgeView draws. @param {Point} from @param {Point} to @param {number} t from 0 to 1 */
const pointOn = (from, to, t) => ({
  x: from.x + (to.x - from.x) * (1.5 * t * (1 - t) + t ** 3),
  y: from.y + (to.y - from.y) * t * t * (3 - 2 * t),
});

/** @typedef {{ edge: Edge, points: Point[], light: string }} Curve points has the start and the end of each gap between two columns */

/** @param {Curve} curve @param {number} width */
function edgeView({ edge: { from, rate: perSecond, role, problem }, points, light }, width) {
  const step = (/** @type {Point} */ to, /** @type {number} */ i) => {
    if (i % 2 === 0) return `${i ? "L" : "M"}${to.x} ${to.y}`;
    const middle = (points[i - 1].x + to.x) / 2;
    return `C${middle} ${points[i - 1].y} ${middle} ${to.y} ${to.x} ${to.y}`;
  };
  const d = points.map(step).join(" ");
  const isFlowing = perSecond > 0 && role !== "down";
  const isDashed = from.address.startsWith("event:res/") || (["standby", "fallback", "down"].includes(role ?? "") && !isFlowing);
  const classes = ["edge", isFlowing && "busy", isDashed && "dashed", problem && problemTone(problem)];
  return html`
    <g class="flow ${light}" stroke-width=${isFlowing ? width : problem ? 2 : 1.25}>
      <path class=${classes.filter(Boolean).join(" ")} d=${d} />
      ${isFlowing && html`<path class="movement" d=${d} stroke-width=${Math.min(2, width / 2)} />`}
    </g>`;
}

/** Returns an edge's role, and what is wrong with it. @param {Edge} edge @param {boolean} isOnly no other edge leaves its name */
function labelOf(edge, isOnly) {
  const { role, failedShare = 0, problem } = edge;
  const word = problem && problemWord(problem);
  if (role === "down") return word && word !== roleWord(edge) ? `${roleWord(edge)} · ${word}` : roleWord(edge);
  return [isOnly && role === "copy" ? "" : role, failedShare >= 0.01 ? `${percent(failedShare)} fail` : word].filter(Boolean).join(" · ");
}

/** Labels each edge, at a place where no other label is. @param {Curve[]} curves */
function labelsOf(curves) {
  /** @type {(Point & { width: number })[]} */
  const placed = [];
  return curves.map(({ edge, points: [from, to], light }) => {
    const text = labelOf(edge, !curves.some((other) => other.edge !== edge && other.edge.from === edge.from));
    if (!text) return null;
    const width = 16 + 6.4 * text.length;
    const isFree = (/** @type {Point} */ p) =>
      placed.every((q) => Math.abs(p.x - q.x) > (width + q.width) / 2 || Math.abs(p.y - q.y) > LABEL_HEIGHT);
    const places = LABEL_PLACES.map((t) => pointOn(from, to, t));
    const { x, y } = places.find(isFree) ?? places[0];
    placed.push({ x, y, width });
    return html`
      <g class="role ${edge.problem ? problemTone(edge.problem) : ""} ${light}">
        <rect x=${x - width / 2} y=${y - LABEL_HEIGHT / 2} width=${width} height=${LABEL_HEIGHT} rx=${LABEL_HEIGHT / 2} />
        <text x=${x} y=${y + 4}>${text}</text>
      </g>`;
  });
}

/** @param {{ graph: Graph, found?: Set<GraphNode> }} props found holds the nodes to highlight for an address */
function Picture({ graph, found }) {
  const [pointedKey, setPointedKey] = useState("");
  const pointed = graph.columns.flat().find((node) => node.key === pointedKey);
  const lit = pointed ? reachOf(graph, [pointed]) : found;
  const layout = layOut(graph);
  const columns = columnsOf(layout.columns);
  const last = columns[columns.length - 1];
  const width = last.x + last.width + MARGIN;
  const labels = [...layout.slots.keys()].map((n) => visible(n.label));
  const lines = new Map([...layout.slots].map(([n, { column }], i) => [n, linesOf(labels[i], columns[column].width, labels)]));
  const tallest = Math.max(BOX, ...[...lines.values()].map(heightOf));
  const sidesOf = (/** @type {import("./layout.js").Slot} */ { column, row }) =>
    [0, columns[column].width].map((offset) => ({ x: columns[column].x + offset, y: TOP + row * (tallest + GAP) + tallest / 2 }));
  const curves = graph.edges.map((edge, i) => ({
    edge,
    points: layout.paths[i].flatMap(sidesOf).slice(1, -1),
    light: lit?.has(edge.from) && lit.has(edge.to) ? "lit" : "",
  }));
  const busiest = Math.max(10, ...graph.edges.map((edge) => edge.rate));
  const node = (/** @type {[GraphNode, import("./layout.js").Slot]} */ [n, { column, row }]) => {
    const [point, leave] = [() => setPointedKey(n.key), () => setPointedKey("")];
    return html`
      <${n.href ? "a" : "g"} key=${n.key} href=${n.href} class="node ${lit?.has(n) ? "lit" : ""}"
        tabindex="0" onMouseEnter=${point} onMouseLeave=${leave} onFocus=${point} onBlur=${leave}>
        ${box(n, lines.get(n) ?? [], sidesOf({ column, row })[0], columns[column].width, n.column === 1 ? BOX / 2 : 8)}
      <//>`;
  };
  const heads = Object.entries({ Senders: columns[0], Names: columns[1], "Receivers and hops": last });
  const inReadingOrder = [...layout.slots].sort(([, a], [, b]) => a.column - b.column || a.row - b.row);
  return html`
    <svg class="graph ${lit ? "focused" : ""} ${curves.length <= MAX_MOVING_EDGES ? "moving" : ""}" style=${{ minWidth: `${0.78 * width}px` }}
      viewBox="0 0 ${width} ${TOP + layout.rows * (tallest + GAP) + 4}" role="group" aria-label="Who sends and receives what">
      ${heads.map(([title, { x }]) => html`<text class="head" x=${x} y="24">${title}</text>`)}
      ${curves.map((curve) => edgeView(curve, 1.25 + 8 * Math.sqrt(curve.edge.rate / busiest)))}
      ${labelsOf(curves)}${inReadingOrder.map(node)}
    </svg>`;
}

/**
 * Draws the graph, or the busiest part of a large one. The nodes in found are highlighted. If they might be out of sight, they
 * are drawn alone.
 * @param {{ graph: Graph, found?: Set<GraphNode>, routes: number }} props routes is how many the graph stands for
 */
export function Network({ graph, found, routes }) {
  const isNarrow = useNarrowScreen();
  const [showsMore, setShowsMore] = useState(false);
  const rows = Math.max(...graph.columns.map((nodes) => nodes.length));
  if (rows === 0) return html`<p class="empty">There are no routes and no clients yet.</p>`;
  const busiest = isNarrow ? busiestPart(graph, 8, 20) : busiestPart(graph, ROWS_ON_SCREEN, 36);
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
