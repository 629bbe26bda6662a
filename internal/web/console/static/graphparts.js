// Chooses the parts of a graph that are drawn or highlighted.
import { NAMES, SENDERS } from "./graph.js";

/** @typedef {import("./graph.js").Graph} Graph @typedef {import("./graph.js").GraphNode} GraphNode @typedef {import("./graph.js").Edge} Edge */

/** @param {Graph} graph @param {Set<GraphNode>} nodes @returns {Graph} the part that has only these nodes */
export const partOf = ({ columns, edges }, nodes) => ({
  columns: columns.map((column) => column.filter((node) => nodes.has(node))),
  edges: edges.filter((e) => nodes.has(e.from) && nodes.has(e.to)),
});

/** @typedef {{ node: GraphNode, edges: Edge[], rate: number, problem?: Problem }} Star a name with its edges, or a node without any */

/** @param {Graph} graph @param {number} most how many senders, and how many destinations, a name keeps @returns {Star[]} */
function starsOf({ columns, edges }, most) {
  const connected = new Set(edges.flatMap((e) => [e.from, e.to]));
  const centres = columns.flat().filter((node) => node.column === NAMES || !connected.has(node));
  const hasProblem = (/** @type {Edge} */ edge) => Number(Boolean(edge.problem));
  const busiest = (/** @type {Edge[]} */ list) =>
    list.length > most ? list.toSorted((a, b) => hasProblem(b) - hasProblem(a) || b.rate - a.rate).slice(0, most) : list;
  const onward = new Map(columns[NAMES].map((node) => [node, busiest(edges.filter((e) => e.from === node))]));
  return centres.map((node) => {
    const own = [...busiest(edges.filter((e) => e.to === node && e.from.column === SENDERS)), ...(onward.get(node) ?? [])];
    const rate = Math.max(node.rate, ...own.map((e) => e.rate));
    const toTheEnd = new Set(own);
    for (const edge of toTheEnd) for (const further of onward.get(edge.to) ?? []) toTheEnd.add(further);
    const problem = node.problem ?? own.find((e) => e.problem && (e.problem.type !== "hop" || rate > 0))?.problem;
    return { node, edges: [...toTheEnd], rate, problem };
  });
}

/**
 * Returns the failing and the busiest names of a large graph, each with its senders and its routes, since a standby is idle but
 * belongs to its name. Names are added until the result has `most` edges, and idle names only until it has `least`.
 * @param {Graph} graph @param {number} least @param {number} most @returns {Graph}
 */
export function busiestPart(graph, least, most) {
  const stars = starsOf(graph, least);
  if (graph.edges.length + stars.filter((star) => star.edges.length === 0).length <= most) return graph;
  const nodesOf = (/** @type {Star} */ star) => [star.node, ...star.edges.flatMap((e) => [e.from, e.to])];
  // A fault without traffic comes after all traffic: thousands of idle routes may lead to one hop that is down.
  const weight = (/** @type {Star} */ star) => star.rate || (nodesOf(star).some((n) => n.tone === "error") ? Number.MIN_VALUE : 0);
  const byTrouble = (/** @type {Star} */ a, /** @type {Star} */ b) => Number(Boolean(b.problem)) - Number(Boolean(a.problem));
  const ranked = stars.toSorted((a, b) => byTrouble(a, b) || weight(b) - weight(a));
  // Each fault gets one name first, so that the many names of one fault do not displace another.
  const firsts = ranked.filter((star) => star.problem && star === ranked.find((s) => s.problem?.cause === star.problem?.cause));
  /** @type {Star[]} */
  const chosen = [];
  /** @type {Set<Edge>} */
  const edges = new Set();
  let size = 0;
  for (const star of new Set([...firsts, ...ranked])) {
    if (size >= (star.problem || star.rate > 0 ? most : least)) break;
    chosen.push(star);
    size += star.edges.filter((edge) => !edges.has(edge)).length || Number(star.edges.length === 0);
    for (const edge of star.edges) edges.add(edge);
  }
  // Names must not trade places whenever a rate changes.
  chosen.sort((a, b) => byTrouble(a, b) || Number(b.rate > 0) - Number(a.rate > 0) || a.node.label.localeCompare(b.node.label));
  const nodes = [...new Set(chosen.flatMap(nodesOf))];
  return {
    columns: graph.columns.map((_, column) => nodes.filter((n) => n.column === column)),
    edges: graph.edges.filter((edge) => edges.has(edge)),
  };
}

/**
 * Returns some nodes together with everything upstream and downstream of them.
 * @param {Graph} graph @param {GraphNode[]} nodes
 */
export function reachOf({ edges }, nodes) {
  const [before, after] = [new Set(nodes), new Set(nodes)];
  for (const n of before) for (const e of edges) if (e.to === n) before.add(e.from);
  for (const n of after) for (const e of edges) if (e.from === n) after.add(e.to);
  return new Set([...before, ...after]);
}

/** Returns all nodes on the ways of a name, or of the names that take a pattern's routes. @param {Graph} graph @param {string} text */
export function waysOf(graph, text) {
  const named = graph.columns[NAMES].filter((node) => node.address === text);
  return reachOf(graph, [...named, ...graph.edges.filter((e) => e.pattern === text).map((e) => e.from)]);
}
