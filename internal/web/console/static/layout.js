// Gives each node of a graph a column and a row, so that messages flow from left to right and few edges cross.
import { HOPS, NAMES, SENDERS } from "./graph.js";

/** @typedef {import("./graph.js").Graph} Graph @typedef {import("./graph.js").GraphNode} GraphNode @typedef {import("./graph.js").Edge} Edge */
/** @typedef {{ column: number, row: number }} Slot */

/** More would push the hops out of sight. The later names of a longer chain stand below each other. */
const MAX_NAME_COLUMNS = 3;

/**
 * A name stands one column behind the names that lead to it, and the hops stand in the last. Each end of a path gets a row, and
 * a name stands in the middle of the ends that it is the first to reach. An edge that skips columns gets a free slot in each.
 * @param {Graph} graph
 */
export function layOut({ columns, edges }) {
  /** @type {Map<GraphNode, GraphNode[]>} */
  const next = new Map(columns.flat().map((node) => [node, []]));
  for (const { from, to } of edges) next.get(from)?.push(to);

  /** @type {Map<GraphNode, number>} */
  const depths = new Map();
  const deepen = (/** @type {GraphNode} */ node, /** @type {GraphNode[]} */ path) => {
    if (node.column !== NAMES || path.includes(node) || (depths.get(node) ?? 0) > path.length) return;
    depths.set(node, path.length + 1);
    for (const to of next.get(node) ?? []) deepen(to, [...path, node]);
  };
  const reached = new Set(edges.filter((e) => e.from.column === NAMES).map((e) => e.to));
  const firstNames = columns[NAMES].filter((node) => !reached.has(node));
  for (const node of [...firstNames, ...columns[NAMES]]) deepen(node, []); // The names of a loop have no first.
  const last = Math.min(Math.max(1, ...depths.values()), MAX_NAME_COLUMNS) + 1;

  /** @type {Map<GraphNode, Slot>} */
  const slots = new Map();
  /** @type {number[][]} the rows that are taken, by column */
  const taken = Array.from({ length: last + 1 }, () => []);
  const take = (/** @type {number} */ column, /** @type {number} */ wanted) => {
    const isFree = (/** @type {number} */ row) => row >= 0 && taken[column].every((other) => Math.abs(other - row) >= 1);
    let row = wanted;
    for (let distance = 0.5; !isFree(row); distance += 0.5) row = isFree(wanted + distance) ? wanted + distance : wanted - distance;
    taken[column].push(row);
    return { column, row };
  };
  const middleOf = (/** @type {number[]} */ rows) => (Math.min(...rows) + Math.max(...rows)) / 2;
  let ends = 0;
  const seen = new Set();
  /** @param {GraphNode} node @returns {number[]} its row, or nothing if it has one already */
  const place = (node) => {
    if (seen.has(node)) return [];
    seen.add(node);
    const rows = (next.get(node) ?? []).flatMap(place);
    const slot = take(node.column === HOPS ? last : Math.min(depths.get(node) ?? 1, last - 1), rows.length ? middleOf(rows) : ends++);
    slots.set(node, slot);
    return [slot.row];
  };
  for (const node of [...firstNames, ...columns[NAMES], ...columns[HOPS]]) place(node);
  const rowOf = (/** @type {GraphNode} */ node) => slots.get(node)?.row ?? 0;
  const wantedRow = (/** @type {GraphNode} */ node) => (next.get(node)?.length ? middleOf(next.get(node)?.map(rowOf) ?? []) : ends);
  for (const node of columns[SENDERS].toSorted((a, b) => wantedRow(a) - wantedRow(b))) slots.set(node, take(0, wantedRow(node)));

  /** @type {Map<string, Slot>} the edges from senders to one name share their slots */
  const passages = new Map();
  const pathOf = (/** @type {Edge} */ { from, to }) => {
    const [start, end] = /** @type {Slot[]} */ ([slots.get(from), slots.get(to)]);
    const between = Array.from({ length: Math.max(0, end.column - start.column - 1) }, (_, i) => {
      const key = `${start.column + 1 + i} ${from.column === SENDERS ? to.key : `${from.key} ${to.key}`}`;
      if (!passages.has(key))
        passages.set(key, take(start.column + 1 + i, from.column === SENDERS || !next.get(from)?.[1] ? start.row : end.row));
      return /** @type {Slot} */ (passages.get(key));
    });
    return [start, ...between, end];
  };
  const paths = edges.map(pathOf);
  return { slots, paths, columns: last + 1, rows: Math.max(0, ...taken.flat()) + 1 };
}
