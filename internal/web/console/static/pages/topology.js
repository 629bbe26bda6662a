import { useState } from "preact/hooks";
import { url, usePoll } from "../api.js";
import { ago, count, reasonText, toneOf } from "../format.js";
import { buildGraph, useTopology } from "../graph.js";
import { useInputsInURL, useNarrowScreen } from "../hooks.js";
import { peerOf } from "../hopfaults.js";
import { ATTACHED, usedMatches, useExplanation } from "../lookup.js";
import { outlineItem } from "../outline.js";
import { BOX, box, Network, ROW, TOP, WIDTH } from "../picture.js";
import { Card, chip, code, failure, Heading, html, table, typed } from "../ui.js";
import { missedEvents } from "./health.js";

/** @typedef {import("../graph.js").Graph} Graph @typedef {import("../graph.js").GraphNode} GraphNode */

const SHOWN_UNREAD = 10;

/** @param {Member} m */
const memberNode = (m) => ({
  label: m.self ? `${m.name} (this router)` : m.name,
  note: m.state === "unreachable" ? m.state : `${m.state} · revision ${m.revision}`,
  tone: m.state === "ok" && m.warning ? "warning" : toneOf(m.state),
  rate: 0,
});

/** @param {{ members: Member[] }} props */
function ClusterPicture({ members }) {
  if (useNarrowScreen()) return html`<ul class="outline"><li><h3>Cluster</h3>${members.map((m) => outlineItem(memberNode(m)))}</li></ul>`;
  const [perRow, width, pitch] = [4, 244, 268];
  const height = TOP + Math.ceil(members.length / perRow) * ROW;
  const member = (/** @type {Member} */ m, /** @type {number} */ i) => {
    const [x, y] = [16 + (i % perRow) * pitch, TOP + Math.floor(i / perRow) * ROW];
    return html`
      ${i % perRow > 0 && html`<path class="edge" stroke-width="2" d="M${x - pitch + width} ${y + BOX / 2} H${x}" />`}
      <g class="node">${box(memberNode(m), x, y, width, 8)}</g>`;
  };
  return html`
    <svg class="graph" viewBox="0 0 ${WIDTH} ${height}" role="group" aria-label="The cluster">
      <text class="head" x="16" y="24">Cluster</text>${members.map(member)}
    </svg>`;
}

/** @param {Graph} graph @param {Explanation} explanation @returns {Set<GraphNode>} the nodes of the routes that an address uses */
function nodesOf(graph, explanation) {
  const matches = usedMatches(explanation);
  const names = new Set(matches.flatMap((m) => [m.pattern, m.address, m.mode ? peerOf(m.address) : m.address.replace(/^route:/, "")]));
  const attached = new Set(matches.filter((m) => ATTACHED.test(m.address)).map((m) => m.pattern));
  const receivers = graph.edges.filter((e) => attached.has(e.from.address) && e.to.address.startsWith("receiver ")).map((e) => e.to);
  return new Set([...graph.columns.flat().filter((node) => names.has(node.address)), ...receivers]);
}

/**
 * Returns the routes of an address that the topology of a large table leaves out. Routes to attached receivers are omitted,
 * since their links are drawn already.
 * @param {Topology | undefined} topology @param {Explanation | undefined} explanation @returns {DrawnRoute[]}
 */
function useFurtherRoutes(topology, explanation) {
  const same = (/** @type {Match} */ m) => (/** @type {DrawnRoute} */ r) => r.pattern === m.pattern && r.address === m.address;
  const missing = usedMatches(explanation).filter((m) => !ATTACHED.test(m.address) && !topology?.routes.some(same(m)));
  /** @type {import("../api.js").Polled<Route[]>} */
  const { data: counted } = usePoll(topology && missing.length ? url("routes", { pattern: missing[0].pattern, receiveRate: true }) : null);
  return missing.map((m) => ({ rate: 0, failing: false, ...m, ...counted?.find(same(m)), hop: peerOf(m.address) }));
}

/** @param {Graph} graph @param {Explanation} explanation @returns {Markup} a remark if the graph cannot show the whole path */
function missingRoutes(graph, explanation) {
  const { address } = explanation;
  const [matches, drawn] = [usedMatches(explanation), new Set(graph.columns.flat().map((node) => node.address))];
  if (matches.length > 0 && matches.every((m) => drawn.has(m.pattern))) return null;
  return html`<p class="padded soft" role="status">
    ${matches.length ? "Not all receivers of this address are in the picture." : "No route matches this address."}${" "}
    <a href="#/explain?${new URLSearchParams({ address })}">See Explain</a>
  </p>`;
}

/** @param {Topology} t */
function remarks(t) {
  const lost = [...t.unrouted.map((u) => ({ ...u, address: `${u.type} (${u.direction})` })), ...t.unroutedAddresses].slice(0, 20);
  const { shareable, requests, responses } = t.connector;
  const crossing = Object.entries({ "May cross": shareable, "Requests that cross": requests, "Responses that cross": responses });
  return [
    t.unread.length > 0 &&
      html`<${Card} title="Destinations without a receiver" aside=${t.unread.length > SHOWN_UNREAD && `${SHOWN_UNREAD} of ${t.unread.length}`}>
        ${table(t.unread.slice(0, SHOWN_UNREAD), String, "", [["Hop or name", code, "wide"]])}<//>`,
    missedEvents(t.missed),
    lost.length > 0 &&
      html`<${Card} title="Unrouted">${table(lost, (u) => u.address, "", [
        ["Name", (u) => code(u.address), "wide"],
        ["Reason", (u) => chip(reasonText(u.state), toneOf(u.state))],
        ["Messages", (u) => count(u.drops), "number"],
        ["Last", (u) => ago(u.lastDrop), "number"],
      ])}<//>`,
    shareable.length > 0 &&
      html`<${Card} title="Events to other routers">${table(crossing, ([kind]) => kind, "", [
        ["Kind", ([kind]) => kind],
        ["Types", ([, types]) => types.join(", ") || "none", "wide"],
      ])}<//>`,
  ];
}

/** @param {PageProps} props */
export function Topology({ can, status, query }) {
  const { topology: data, rates, error } = useTopology();
  /** @type {import("../api.js").Polled<Member[]>} */
  const { data: members = [] } = usePoll(can("viewer") ? url("cluster") : null);
  const [address, setAddress] = useState((can("viewer") && query.get("address")) || "");
  useInputsInURL("topology", { address });
  const { explanation } = useExplanation(address, "", status);
  const further = useFurtherRoutes(data, explanation);
  const graph = data && buildGraph({ ...data, routes: [...data.routes, ...further] }, rates, can("viewer"));
  return html`
    <${Heading} title="Topology" about="Who sends and receives what.">
      ${can("viewer") && html`<input type="search" aria-label="Draw the routes of an address" placeholder="Type an address" value=${address} onInput=${typed(setAddress)} />`}
    <//>
    ${failure(error)}
    ${
      data &&
      graph &&
      html`
        <${Card}><div class="scroll">
          ${members.length > 0 && html`<${ClusterPicture} members=${members} />`}
          ${explanation && missingRoutes(graph, explanation)}
          <${Network} graph=${graph} found=${explanation && nodesOf(graph, explanation)} routes=${data.router.rows} />
        </div><//>
        ${remarks(data)}`
    }`;
}
