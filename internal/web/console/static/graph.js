// Turns a topology into a graph of senders, names and hops. A route to a name is an edge between two names.
import { isWorker, membersNote, receiverName, receiversLabel } from "./directory.js";
import { backlog, count, plural, sendRateOf } from "./format.js";
import { useRates } from "./hooks.js";
import { normalise, peerOf, readable } from "./hopnames.js";
import { NAME } from "./lookup.js";
import { destinationPlace, literalOf, namePlace, patternPlace } from "./places.js";
import { problemTone, problemWord, reasonText, stateWord } from "./states.js";

/**
 * @typedef {object} GraphNode
 * @property {string} key
 * @property {number} column
 * @property {string} label
 * @property {string[]} notes
 * @property {Tone} tone
 * @property {number} rate messages per second
 * @property {string} address the node's address in routes; a wildcard's is its pattern
 * @property {string} [href] the node's page
 * @property {Problem} [problem] what makes the node red or amber
 *
 * @typedef {{ from: GraphNode, to: GraphNode, rate: number, role?: string, downReason?: string, failedShare?: number, pattern?: string, problem?: Problem, worksInPart?: boolean }} Edge
 * @typedef {{ columns: GraphNode[][], edges: Edge[] }} Graph
 */

export const [SENDERS, NAMES, HOPS] = [0, 1, 2];
const MAX_UNROUTED = 10;

/** A route with one of these roles does not decide whether a message arrives. */
const SPARE_ROLES = ["standby", "fallback", "optional", "0%"];

/** Matches the name that the router gives to the link of a source. */
const SOURCE_LINK = /\/source\/([^/]+)\/\d+$/;

/** @param {Topology} t @returns {[string, number][]} the counters from which buildGraph's rates are computed */
function countersOf(t) {
  /** @type {[string, number][]} */
  const counters = [];
  for (const l of t.amqp) counters.push([`link ${l.member} ${l.link}`, l.messages]);
  for (const c of t.components) counters.push([`component ${c.name}`, c.outbound.sent]);
  for (const l of t.links) counters.push([`router ${l.router}`, l.outbound.sent]);
  return counters;
}

/** @param {DrawnLink[]} links @param {(link: DrawnLink) => string} keyOf @returns {[string, DrawnLink[]][]} */
function grouped(links, keyOf) {
  const groups = new Map();
  for (const link of links) groups.set(keyOf(link), [...(groups.get(keyOf(link)) ?? []), link]);
  return [...groups];
}

/** @param {DrawnLink} link */
const passageNotes = ({ state, movingTo, reason = "" }) => [
  state === "attached" ? "" : (state ?? ""),
  movingTo ? `to ${movingTo}` : "",
  reason,
];

/** @param {Edge} edge */
const fails = ({ role, problem, worksInPart }) => role === "down" || (problem?.severity === "error" && !worksInPart);

class Builder {
  /** @type {Map<string, GraphNode>} */
  nodes = new Map();
  /** @type {Map<string, Edge>} */
  edges = new Map();

  /** @param {import("./directory.js").Directory} directory @param {Topology} topology @param {Map<string, number>} rates */
  constructor(directory, topology, rates) {
    this.directory = directory;
    this.t = topology;
    this.rates = rates;
  }

  /** @param {DrawnLink[]} links */
  rateOf(links) {
    return links.reduce((sum, l) => sum + (this.rates.get(`link ${l.member} ${l.link}`) ?? 0), 0);
  }

  /** @param {number} column @param {string} id @param {string} label @param {string[]} notes @param {Tone} tone */
  node(column, id, label, notes, tone = "neutral") {
    const key = `${column} ${id}`;
    /** @type {GraphNode} */
    const node = this.nodes.get(key) ?? { key, column, label, notes: notes.filter(Boolean), tone, rate: 0, address: id };
    this.nodes.set(key, node);
    return node;
  }

  /** Gives a node a problem, and notes its state. @param {GraphNode} node @param {Problem | undefined} problem */
  mark(node, problem) {
    if (!problem || node.problem) return;
    const word = problemWord(problem);
    node.problem = problem;
    node.notes = [word, ...node.notes.filter((note) => ![word, "connected", "idle"].includes(note))];
  }

  /** @param {string} address @returns {GraphNode} */
  name(address) {
    if (Object.hasOwn(this.t.drawnAs ?? {}, address)) return this.wildcard(this.t.drawnAs?.[address] ?? "");
    const [, direction, type] = address.match(/^event:(req|res)\/(.*)$/s) ?? [];
    const kind = { req: "request", res: "response" }[direction] ?? "";
    const isShared = this.t.shared.some((s) => s.type === type && s.direction === kind);
    const node = this.node(NAMES, address, type ?? address, [kind, isShared ? "more than one handler" : ""]);
    node.href = namePlace(address);
    return node;
  }

  /** @param {string} pattern */
  wildcard(pattern) {
    return Object.assign(this.node(NAMES, `pattern ${pattern}`, pattern, ["wildcard"]), { href: patternPlace(pattern), address: pattern });
  }

  /** @param {string} pattern */
  pattern(pattern) {
    const name = literalOf(pattern);
    return name === undefined ? this.wildcard(pattern) : this.name(name);
  }

  /** Returns the one edge between two nodes. @param {GraphNode} from @param {GraphNode} to */
  connect(from, to, rate = 0) {
    const key = `${from.key}\n${to.key}`;
    const edge = this.edges.get(key) ?? { from, to, rate: 0 };
    edge.rate += rate;
    this.edges.set(key, edge);
    return edge;
  }

  /** @param {Subscriber} subscriber @param {GraphNode} node @param {Problem} [problem] */
  subscribe({ requests, responses }, node, problem) {
    const names = [...requests.map((type) => `event:req/${type}`), ...responses.map((type) => `event:res/${type}`)];
    for (const name of names) this.connect(this.name(name), node).problem = problem;
    this.mark(node, problem);
  }

  addEventClients() {
    for (const c of this.t.components) {
      const node = this.node(HOPS, `event-conn:${c.name}`, c.name, ["component", ...backlog(c.outbound)], c.connected ? "ok" : "neutral");
      node.rate = this.rates.get(`component ${c.name}`) ?? 0;
      const problem = this.directory.problems.find((p) => p.type === "component" && p.name === c.name);
      this.subscribe(c, node, problem);
    }
    for (const l of this.t.links) {
      const node = this.node(
        HOPS,
        `router ${l.router}`,
        readable(l.router) ?? "router",
        ["linked", l.remote, ...backlog(l.outbound)],
        "ok",
      );
      node.rate = this.rates.get(`router ${l.router}`) ?? 0;
      this.subscribe(l, node);
    }
  }

  addSenders() {
    const links = this.t.amqp.filter((l) => !l.outbound && l.class !== "passed-receiver" && (l.address || l.messages || l.state));
    const sourceOf = (/** @type {DrawnLink} */ l) => l.link.match(SOURCE_LINK)?.[1]; // A source's container id would name the broker.
    const isAnonymous = (/** @type {DrawnLink} */ l) => !l.address && !l.state && !sourceOf(l);
    // The router knows which names the anonymous senders use, but not which sender uses which.
    const keyOf = (/** @type {DrawnLink} */ l) => sourceOf(l) ?? `${l.member} ${isAnonymous(l) || [l.container, passageNotes(l)]}`;
    for (const [key, group] of grouped(links, keyOf)) {
      const [l] = group;
      const clients = new Set(group.map(({ container }) => container)).size;
      const label = sourceOf(l) ?? (clients > 1 ? undefined : readable(l.container)) ?? plural(clients, "sender");
      const kind = sourceOf(l) ? "source" : l.state ? "passed" : isAnonymous(l) && !l.member ? "anonymous" : "";
      const node = this.node(SENDERS, key, label, [membersNote(group), kind, ...passageNotes(l)], "ok");
      const problem = this.directory.problems.find((p) => p.type === "source" && p.name === sourceOf(l));
      this.mark(node, problem);
      node.rate = this.rateOf(group);
      if (isAnonymous(l)) this.connectAnonymous(node, l.member);
      for (const link of group.filter(({ address, state }) => address || state)) this.connectSender(node, link);
    }
  }

  /** @param {GraphNode} node @param {string | undefined} member */
  connectAnonymous(node, member) {
    const targets = new Set(this.t.amqp.filter((l) => l.member === member && !l.outbound).map((l) => l.address));
    const sent = this.t.sent?.filter((s) => s.member === member && !s.target && !targets.has(s.name)) ?? [];
    for (const { name } of sent) this.connect(node, this.name(name), node.rate / sent.length);
  }

  /** @param {GraphNode} node @param {DrawnLink} link */
  connectSender(node, link) {
    const name = this.name(link.address || "(no address)");
    const rate = this.rateOf([link]);
    this.connect(node, name, rate);
    name.rate += rate;
    if (link.hop) this.connectBroker(name, link.hop).rate += rate;
  }

  /** Returns the edge that the passed links and the link routes of a name share. @param {GraphNode} name @param {string} hop */
  connectBroker(name, hop) {
    const edge = this.connect(name, this.hop(hop));
    edge.problem ??= this.directory.ownProblemOfHop(hop);
    this.mark(edge.to, edge.problem);
    return edge;
  }

  /** Draws the competing consumers of a name as one box. Its receivers of copies share one if no name tells them apart. */
  addReceivers() {
    const links = this.t.amqp.filter((l) => l.outbound || l.class === "passed-receiver");
    const keyOf = (/** @type {DrawnLink} */ l) =>
      isWorker(l)
        ? `pool ${l.address} ${l.role === "standby"} ${passageNotes(l)}`
        : `receiver ${l.address} ${l.role} ${readable(l.container)}`;
    for (const [key, group] of grouped(links, keyOf)) {
      const [l] = group;
      const problems = group.flatMap((link) => this.directory.problemOfReceiver(link) ?? []);
      const share = problems.length > 0 && group.length > 1 ? `${problems.length} of ${group.length}` : "";
      const depth = group.reduce((sum, { outbound }) => sum + (outbound?.depth ?? 0), 0);
      const names = [...new Set(group.map(receiverName))];
      const detail = group.length === 1 ? names[0] && "receiver" : names.length === 1 && names[0];
      const kind = l.state ? "passed receiver" : detail || "";
      const notes = [share, kind, membersNote(group), ...passageNotes(l), ...backlog({ slow: false, sent: 0, ...l.outbound, depth })];
      const node = this.node(HOPS, key, receiversLabel(group), notes, "ok");
      const name = this.name(l.address || "(no address)");
      node.rate = this.rateOf(group) / (isWorker(l) ? 1 : group.length); // Each receiver of copies gets the same messages.
      const role = l.role?.endsWith("%") ? undefined : l.role; // The pool has all the shares.
      const worksInPart = problems.length < group.length;
      Object.assign(this.connect(name, node, node.rate), { role, downReason: l.downReason, problem: problems[0], worksInPart });
      this.mark(node, problems[0]);
      if (group.some(({ inFlight }) => inFlight > 0)) name.tone = "ok"; // Long jobs have no rate for most of the time.
      if (!l.state) name.rate = Math.max(name.rate, node.rate);
      for (const { hop } of group) if (hop) this.connectBroker(name, hop);
    }
  }

  /** @param {number} column @param {Topology["peers"][number]} p */
  peer(column, p) {
    const notes = [
      p.connected ? "" : "down",
      `${p.class} ${p.remote ?? ""}`.trim(),
      membersNote([p]),
      p.waiting ? `${count(p.waiting)} waiting` : "",
    ];
    const node = this.node(column, `${p.member} ${p.hop}`, readable(p.name) ?? p.class, notes, p.connected ? "ok" : "neutral");
    const problem = this.directory.problems.find(({ type, name }) => ["peer", "relay-server"].includes(type) && name === p.name);
    this.mark(node, problem);
    return node;
  }

  /** @param {string} address @param {string} [label] */
  hop(address, label = this.directory.peerName(address)) {
    const hop = this.t.hops.find((h) => h.hop === peerOf(address));
    const unknownState = this.t.unread.includes(address) ? "no receiver" : address === "null" ? "discards" : "";
    const state = hop ? stateWord("hop", hop.health) : unknownState;
    const target = normalise(address).slice(peerOf(address).length + 1);
    const notes = [
      state === "connected" ? "" : state,
      label && hop ? hop.hop : "",
      ...(hop
        ? [...backlog({ ...hop.outbound, stalledSeconds: state === "connected" ? hop.outbound.stalledSeconds : 0 }), hop.reason ?? ""]
        : []),
    ];
    const title = label ? [label, hop && target !== label && target].filter(Boolean).join(" · ") : address;
    const node = this.node(HOPS, address, title, notes, state === "connected" ? "ok" : "neutral");
    node.href = destinationPlace(address);
    return node;
  }

  /** @param {DrawnRoute} route */
  destination(route) {
    const address = route.result ?? route.address;
    const peer = this.t.peers.find((p) => p.hop === address && (!route.member || p.member === route.member));
    if (peer) return this.peer(HOPS, peer);
    if (!NAME.test(address)) return this.hop(address, this.directory.labelOf(route));
    const name = address.replace(/^route:/, "");
    if (route.result) return name === route.pattern ? this.pattern(name) : this.name(name);
    return /\$\d/.test(name) ? this.node(NAMES, `from ${route.pattern} ${name}`, name, ["depends on the name"]) : this.name(name);
  }

  /** @param {DrawnRoute} route @param {Set<string>} counted the routes whose rate a hop has already */
  addRoute(route, counted) {
    const from = route.name === undefined ? this.pattern(route.pattern) : this.name(route.name);
    const edge = route.mode && route.hop ? this.connectBroker(from, route.hop) : this.connect(from, this.destination(route));
    const rate = sendRateOf(route);
    if (route.name !== undefined && literalOf(route.pattern) === undefined && from.notes.length === 0) from.notes = [`by ${route.pattern}`];
    // The router counts by route. Of a route that several names take, only the senders tell a name's part.
    const inflow = () => [...this.edges.values()].reduce((sum, e) => sum + (e.to === from ? e.rate : 0), 0);
    edge.rate = Math.max(edge.rate, route.isShared ? Math.min(rate, inflow()) : rate);
    edge.problem ??= this.directory.problemOfRoute(route);
    const { role, downReason, failedShare, pattern } = route;
    if (edge.role !== "active") Object.assign(edge, { role, downReason, failedShare, pattern }); // A standby link route may lead to the same broker.
    const key = `${route.pattern}\n${route.address}\n${route.mode}`;
    const isKnown = !route.isShared || !/\$\d/.test(route.address);
    if (edge.to.column === HOPS && isKnown && !counted.has(key) && route.role !== "down") edge.to.rate += rate;
    if (edge.to.column === HOPS) this.mark(edge.to, edge.problem);
    counted.add(key);
  }

  addRoutes() {
    const counted = new Set();
    /** @type {Map<GraphNode, number>} the total rate of the routes that share a name's messages */
    const shares = new Map();
    for (const r of this.t.routes.filter(({ address }) => address !== "replay:ring")) {
      this.addRoute(r, counted);
      if (r.isShared || r.mode) continue;
      const from = r.name === undefined ? this.pattern(r.pattern) : this.name(r.name);
      if (r.pick !== "all") shares.set(from, (shares.get(from) ?? 0) + r.rate);
      from.rate = Math.max(from.rate, r.rate, shares.get(from) ?? 0);
    }
    for (const p of this.t.peers) if (!this.nodes.has(`${HOPS} ${p.member} ${p.hop}`)) this.peer(SENDERS, p); // It only sends.
  }

  /** Says why a name leads nowhere, and gives the names their own problems. */
  finishNames() {
    const routed = new Set([...this.edges.values()].map((e) => e.from));
    const events = this.t.unrouted.map((u) => ({ ...u, address: `event:${u.direction.slice(0, 3)}/${u.type}` }));
    const isFollowed = Boolean(this.t.drawnAs); // /topology does not follow names.
    for (const u of [...events, ...this.t.unroutedAddresses.slice(0, MAX_UNROUTED)]) {
      const node = this.name(u.address);
      const reason = isFollowed && !("type" in u) && !this.isKnownEnd(node) ? "unrouted" : reasonText(u.state);
      if (!routed.has(node)) node.notes = [reason, count(u.drops)];
    }
    for (const node of this.nodes.values()) {
      if (node.column !== NAMES) continue;
      const end = this.isKnownEnd(node) ? ["no receiver"] : isFollowed ? ["not drawn further"] : [];
      if (!routed.has(node) && node.notes.length === 0) node.notes = end;
      if (routed.has(node) && node.rate > 0) node.tone = "ok";
      const problem = this.directory.problemOfName(node.address);
      if (problem?.state === "unrouted") node.problem = problem; // Its note has the reason, and no room for more.
      this.mark(node, problem);
    }
  }

  /** Gives the problem of a route to the name that it leads to, and to its own name if that has no route that works. */
  markEndsOfRoutes() {
    for (const { from, to, role, problem } of this.edges.values()) {
      if (!problem) continue;
      const isOfThisEnd = role === "down" || !problem.address?.includes("$"); // With captures, the route has other ends too.
      if (to.column === NAMES && isOfThisEnd) to.problem ??= problem;
      const required = this.requiredEdgesOf(from);
      const hasMessages = problem.type !== "hop" || from.rate > 0; // Thousands of idle names may lead to one hop.
      if (hasMessages && required.length > 0 && required.every(fails)) from.problem ??= problem;
    }
  }

  /** Passes the problem of a name or a waiting source on to the names behind it that have no receiver. @param {GraphNode} node */
  markDeadEndsOf(node) {
    for (const edge of this.requiredEdgesOf(node)) {
      const further = this.requiredEdgesOf(edge.to);
      const isDead = further.length > 0 ? further.every(({ role }) => role === "down") : this.isKnownEnd(edge.to);
      if (!isDead) continue;
      if (edge.role === "down") edge.problem ??= node.problem;
      if (edge.to.problem) continue;
      edge.to.problem = node.problem;
      this.markDeadEndsOf(edge.to);
    }
  }

  /** Returns the edges that decide what becomes of a node's messages. @param {GraphNode} node */
  requiredEdgesOf(node) {
    return [...this.edges.values()].filter((e) => e.from === node && !SPARE_ROLES.includes(e.role ?? ""));
  }

  /** A name without an edge may lead to something that the picture has left out. Only the router knows. @param {GraphNode} node */
  isKnownEnd(node) {
    return this.t.unread.includes(`route:${node.address}`);
  }
}

/**
 * Returns the graph of a directory's topology, once that has arrived.
 * @param {import("./directory.js").Directory} directory @param {boolean} hasLinks whether nodes lead to their pages @returns {Graph | undefined}
 */
export function useGraph(directory, hasLinks) {
  const { topology } = directory;
  const at = topology ? Date.parse(topology.router.time) / 1000 : 0; // A busy browser reads an answer late.
  const rates = useRates(at, () => (topology ? countersOf(topology) : []));
  if (!topology) return undefined;
  const b = new Builder(directory, topology, rates);
  b.addEventClients();
  b.addSenders();
  b.addRoutes();
  b.addReceivers();
  b.finishNames();
  b.markEndsOfRoutes();
  const nodes = [...b.nodes.values()];
  for (const node of nodes) if (node.problem && (node.column === NAMES || node.problem.state === "waiting")) b.markDeadEndsOf(node);
  for (const node of nodes) if (node.problem) node.tone = problemTone(node.problem);
  if (!hasLinks) for (const node of nodes) node.href = undefined;
  const columns = [SENDERS, NAMES, HOPS].map((column) => nodes.filter((n) => n.column === column));
  const edges = [...b.edges.values()];
  const sentTo = new Set(edges.filter((e) => e.from.column === SENDERS).map((e) => e.to));
  columns[NAMES].sort((x, y) => Number(sentTo.has(y)) - Number(sentTo.has(x)) || x.label.localeCompare(y.label));
  return { columns, edges };
}
