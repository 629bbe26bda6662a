// Turns the answer of /topology into a graph with three columns: senders, names and receivers.
import { usePoll } from "./api.js";
import { backlog, count, reasonText, sendRateOf, toneOf } from "./format.js";
import { useRates } from "./hooks.js";
import { NAME } from "./lookup.js";
import { destinationPlace, namePlace } from "./places.js";

/**
 * @typedef {object} GraphNode
 * @property {string} key
 * @property {number} column
 * @property {string} label
 * @property {string} note
 * @property {Tone} tone
 * @property {number} rate messages per second
 * @property {string} address the node's address in routes
 * @property {string} [href] the node's page
 *
 * @typedef {{ from: GraphNode, to: GraphNode, rate: number, isResponse: boolean, isFailing: boolean, role?: string, failedShare?: number }} Edge
 * @typedef {{ columns: GraphNode[][], edges: Edge[] }} Graph
 */

export const [SENDERS, NAMES, RECEIVERS] = [0, 1, 2];
const MAX_UNROUTED = 10;

/** Matches the name that the router gives to the link of a source. */
const SOURCE_LINK = /\/source\/([^/]+)\/\d+$/;

/** @param {Topology} t @returns {[string, number][]} the counters from which buildGraph's rates are computed */
function countersOf(t) {
  /** @type {[string, number][]} */
  const counters = [];
  for (const l of t.amqp) counters.push([`link ${l.link}`, l.messages]);
  for (const c of t.components) counters.push([`component ${c.name}`, c.outbound.sent]);
  for (const l of t.links) counters.push([`router ${l.router}`, l.outbound.sent]);
  return counters;
}

/** Polls the topology, and measures the rates of its links. */
export function useTopology() {
  /** @type {import("./api.js").Polled<Topology>} */
  const { data, error } = usePoll("/topology");
  const at = data ? Date.parse(data.router.time) / 1000 : 0; // A busy browser reads an answer late.
  return { topology: data, rates: useRates(at, () => (data ? countersOf(data) : [])), error };
}

/** @param {Outbound} queue @returns {Tone} */
const toneOfQueue = (queue) => (queue.stalledSeconds ? "error" : queue.slow ? "warning" : "ok");

class Builder {
  /** @type {Map<string, GraphNode>} */
  nodes = new Map();
  /** @type {Edge[]} */
  edges = [];

  /** @param {Topology} topology @param {Map<string, number>} rates */
  constructor(topology, rates) {
    this.t = topology;
    this.rates = rates;
  }

  /** @param {string} key */
  rate(key) {
    return this.rates.get(key) ?? 0;
  }

  /** @param {number} column @param {string} id @param {string} label @param {string[]} notes @param {Tone} tone */
  node(column, id, label, notes, tone = "neutral") {
    const key = `${column} ${id}`;
    /** @type {GraphNode} */
    const node = this.nodes.get(key) ?? { key, column, label, note: notes.filter(Boolean).join(" · "), tone, rate: 0, address: id };
    this.nodes.set(key, node);
    return node;
  }

  /** @param {string} address */
  name(address) {
    const [, direction, type] = address.match(/^event:(req|res)\/(.*)$/s) ?? [];
    const kind = { req: "request", res: "response" }[direction] ?? "name";
    const isShared = this.t.shared.some((s) => s.type === type && s.direction === kind);
    const node = this.node(NAMES, address, type ?? address, [kind, isShared ? "more than one handler" : ""]);
    node.href = namePlace(address);
    return node;
  }

  /** @param {GraphNode} from @param {GraphNode} to */
  connect(from, to, rate = 0) {
    /** @type {Edge} */
    const edge = { from, to, rate, isResponse: from.address.startsWith("event:res/"), isFailing: false };
    this.edges.push(edge);
    return edge;
  }

  /** Gives an edge what the router says of its route. @param {Edge} edge @param {Standing & { failing?: boolean }} route */
  mark(edge, { role, failedShare, failing, outlier }) {
    Object.assign(edge, { role, failedShare, isFailing: Boolean(failing || outlier) });
    if (edge.isFailing) edge.to.tone = "error";
    if (edge.isFailing || role === "down") edge.from.tone = "warning";
    else if (edge.rate > 0 && edge.from.tone === "neutral") edge.from.tone = "ok";
  }

  /** @param {Subscriber} subscriber @param {GraphNode} node */
  subscribe(subscriber, node) {
    for (const type of subscriber.requests) this.connect(this.name(`event:req/${type}`), node);
    for (const type of subscriber.responses) this.connect(this.name(`event:res/${type}`), node);
  }

  addEventClients() {
    for (const c of this.t.components) {
      const notes = ["component", ...backlog(c.outbound), c.connected ? "" : "away"];
      const node = this.node(RECEIVERS, `event-conn:${c.name}`, c.name, notes, toneOf(c.health));
      node.rate = this.rate(`component ${c.name}`);
      this.subscribe(c, node);
    }
    for (const l of this.t.links) {
      const node = this.node(
        RECEIVERS,
        `router ${l.router}`,
        `router ${l.router}`,
        ["linked", ...backlog(l.outbound)],
        toneOfQueue(l.outbound),
      );
      node.rate = this.rate(`router ${l.router}`);
      this.subscribe(l, node);
    }
  }

  addLinks() {
    for (const l of this.t.amqp) {
      const [rate, label] = [this.rate(`link ${l.link}`), l.container || l.link];
      if (l.state) {
        this.addPassedLink(l, label, rate);
      } else if (l.outbound) {
        const notes = ["receiver", l.failing ? "failing" : "", ...backlog(l.outbound)];
        const node = this.node(RECEIVERS, `receiver ${l.link}`, label, notes, l.failing ? "error" : toneOfQueue(l.outbound));
        const name = this.name(l.address);
        node.rate = rate;
        name.rate += rate;
        this.mark(this.connect(name, node, rate), l);
      } else if (l.address || l.messages) {
        const source = l.link.match(SOURCE_LINK)?.[1]; // A source's container id would name the broker.
        const note = source ? "source" : l.address ? "sender" : "anonymous sender";
        const node = this.node(SENDERS, `sender ${source ?? label}`, source ?? label, [note], "ok");
        node.rate += rate;
        if (l.address) this.connect(node, this.name(l.address), rate);
      }
    }
  }

  /**
   * Draws a passed link between its client and its address, and an edge from the address to its broker.
   * @param {Topology["amqp"][number]} l @param {string} label @param {number} rate
   */
  addPassedLink(l, label, rate) {
    const isSender = l.class === "passed-sender";
    const [role, state, hop] = [isSender ? "passed sender" : "passed receiver", l.state ?? "", l.hop ?? ""];
    const notes = [role, state === "attached" ? "" : state, l.movingTo ? `to ${l.movingTo}` : "", l.reason ?? ""];
    const client = this.node(isSender ? SENDERS : RECEIVERS, `${role} ${label} ${notes.join()}`, label, notes, toneOf(state));
    const name = this.name(l.address || "(no address)");
    client.rate += rate;
    this.connect(isSender ? client : name, isSender ? name : client, rate);
    if (isSender) name.rate += rate;
    if (hop) this.brokerEdge(name, hop).rate += isSender ? rate : 0;
  }

  /**
   * Returns the one edge from a name to a broker, which its passed links and its link routes share.
   * @param {GraphNode} name @param {string} hop
   */
  brokerEdge(name, hop) {
    const broker = this.destination({ address: hop, hop });
    return this.edges.find((e) => e.from === name && e.to === broker) ?? this.connect(name, broker);
  }

  /** @param {number} column @param {Topology["peers"][number]} p */
  peer(column, p) {
    const notes = [`${p.class} ${p.remote ?? ""}`.trim(), p.connected ? "" : "away", p.waiting ? `${count(p.waiting)} waiting` : ""];
    return this.node(column, p.hop, p.name, notes, !p.connected ? "error" : p.slow ? "warning" : "ok");
  }

  /** @param {{ address: string, hop?: string }} route */
  destination({ address, hop: hopName }) {
    const peer = this.t.peers.find((p) => p.hop === address);
    const hop = this.t.hops.find((h) => h.hop === hopName);
    if (peer) return this.peer(RECEIVERS, peer);
    if (hop) {
      const state = hop.health;
      const tone = state === "connected" ? toneOfQueue(hop.outbound) : toneOf(state);
      return this.node(RECEIVERS, address, address, [state, ...backlog(hop.outbound), hop.reason ?? ""], tone);
    }
    if (this.t.unread.includes(address)) return this.node(RECEIVERS, address, address, ["no receiver"], "error");
    return this.node(RECEIVERS, address, address, [address === "null" ? "discards" : NAME.test(address) ? "name" : "hop"]);
  }

  addRoutes() {
    /** @type {Map<GraphNode, number>} the total rate of the routes that share a name's messages */
    const shares = new Map();
    for (const r of this.t.routes.filter(({ address }) => address !== "replay:ring")) {
      if (r.mode && r.hop) {
        const edge = this.brokerEdge(this.name(r.pattern), r.hop);
        edge.rate = Math.max(edge.rate, sendRateOf(r));
        edge.to.rate += sendRateOf(r);
        if (edge.role !== "active") this.mark(edge, r); // A standby link route may lead to the same broker.
        continue;
      }
      const from = this.name(r.pattern);
      const to = this.destination(r);
      if (r.pick !== "all") shares.set(from, (shares.get(from) ?? 0) + r.rate);
      from.rate = Math.max(from.rate, r.rate, shares.get(from) ?? 0);
      to.rate += r.rate;
      this.mark(this.connect(from, to, r.rate), r);
    }
    for (const p of this.t.peers) if (!this.nodes.has(`${RECEIVERS} ${p.hop}`)) this.peer(SENDERS, p); // It only sends.
  }

  addUnrouted() {
    const events = this.t.unrouted.map((u) => ({ ...u, address: `event:${u.direction.slice(0, 3)}/${u.type}` }));
    for (const u of [...events, ...this.t.unroutedAddresses.slice(0, MAX_UNROUTED)]) {
      Object.assign(this.name(u.address), { note: `${reasonText(u.state)} · ${count(u.drops)}`, tone: "error" });
    }
  }
}

/** @param {Topology} topology @param {Map<string, number>} rates @param {boolean} hasLinks whether nodes lead to their pages @returns {Graph} */
export function buildGraph(topology, rates, hasLinks) {
  const b = new Builder(topology, rates);
  b.addEventClients();
  b.addLinks();
  b.addRoutes();
  b.addUnrouted();
  const columns = [SENDERS, NAMES, RECEIVERS].map((column) => [...b.nodes.values()].filter((n) => n.column === column));
  for (const node of columns[RECEIVERS]) node.href = destinationPlace(node.address);
  if (!hasLinks) for (const node of b.nodes.values()) node.href = undefined;
  // Each node is placed near its targets, so that fewer edges cross.
  for (const column of [NAMES, SENDERS]) {
    const places = new Map(columns[column + 1].map((node, i) => [node, i]));
    const meanPlace = (/** @type {GraphNode} */ node) => {
      const targets = b.edges.filter((e) => e.from === node).map((e) => places.get(e.to) ?? 0);
      return targets.length ? targets.reduce((sum, place) => sum + place) / targets.length : places.size;
    };
    const means = new Map(columns[column].map((node) => [node, meanPlace(node)]));
    columns[column].sort((x, y) => (means.get(x) ?? 0) - (means.get(y) ?? 0) || x.label.localeCompare(y.label));
  }
  return { columns, edges: b.edges };
}
