// What the pages know of routes and hops besides their figures: their labels, and their problems. Every colour of a route or a
// hop comes from here, so that the picture, the tables and the list of problems agree.
import { url, usePoll } from "./api.js";
import { plural } from "./format.js";
import { normalise, peerOf, readable } from "./hopnames.js";
import { literalOf } from "./places.js";
import { problemWord } from "./states.js";

/** @typedef {{ pattern: string, address: string, result?: string }} Named a route; result has its captures filled in */

/** Matches link:7, a receiver at this router, and link:b/7, which stands for receivers at the member b. */
const RECEIVERS = /^link:(?:([^/]+)\/)?\d+$/;

/** @param {DrawnLink} link */
export const isWorker = ({ role = "" }) => !["copy", "optional"].includes(role);

/** Returns a receiver's readable name, or else its host, which only a viewer is told. @param {DrawnLink} link */
export const receiverName = ({ container, host }) => readable(container) ?? host;

/** Returns the label of one receiver, or of several that have the same address. @param {DrawnLink[]} links */
export function receiversLabel(links) {
  if (links.length > 1) return plural(links.length, links.every(isWorker) ? "worker" : "receiver");
  return receiverName(links[0]) ?? "1 receiver";
}

/** @param {{ member?: string }[]} clients @returns {string} the members of a cluster that they are connected to */
export function membersNote(clients) {
  const members = [...new Set(clients.flatMap((client) => client.member ?? []))];
  return members.length ? `at ${members.sort().join(", ")}` : "";
}

export class Directory {
  /** @param {Topology | undefined} topology @param {Problem[]} problems */
  constructor(topology, problems) {
    this.topology = topology;
    this.problems = problems;
    this.self = topology?.members?.find((m) => m.isSelf)?.name;
  }

  /** Returns the links behind a route to receivers. @param {Named} route */
  receiversOf({ pattern, address }) {
    const [isToReceivers, holder] = address.match(RECEIVERS) ?? [];
    const member = holder ? decodeURIComponent(holder) : this.self;
    const isBehind = (/** @type {DrawnLink} */ l) => (holder ? l.address === literalOf(pattern) : l.route === address);
    return (isToReceivers && this.topology?.amqp.filter((l) => l.outbound && l.member === member && isBehind(l))) || [];
  }

  /** Returns the name that a dialled hop gives itself, if that is readable. @param {string} address */
  peerName(address) {
    return readable(this.topology?.hops.find((h) => h.hop === peerOf(address))?.peerName ?? "");
  }

  /** Returns what people call the end of a route, or nothing if they know it only by its address. @param {Named} route */
  labelOf(route) {
    const [isToReceivers, holder] = route.address.match(RECEIVERS) ?? [];
    if (!isToReceivers) return this.peerName(route.result ?? route.address);
    const links = this.receiversOf(route);
    const member = holder ? decodeURIComponent(holder) : this.self;
    return `${links.length ? receiversLabel(links) : "receivers"} ${membersNote([{ member }])}`.trim();
  }

  /** Returns what people call all receivers of a name. @param {string} name */
  labelOfReceivers(name) {
    const links = this.topology?.amqp.filter((l) => l.outbound && l.address === name) ?? [];
    const kind = links.length === 1 && receiverName(links[0]) ? "receiver" : "";
    return `${kind} ${links.length ? receiversLabel(links) : "receivers"} ${membersNote(links)}`.trim();
  }

  /** Returns the other members at which messages for a name arrive. @param {string | undefined} name */
  otherSendersOf(name) {
    const { amqp = [], sent = [] } = this.topology ?? {};
    const senders = [...amqp.filter((l) => !l.outbound && l.address === name), ...sent.filter((s) => s.name === name)];
    return senders.filter(({ member }) => member !== this.self);
  }

  /** Returns the problem that names the hop of an address. @param {string} address */
  ownProblemOfHop(address) {
    const names = [normalise(address), peerOf(address)];
    return this.problems.find((p) => p.type === "hop" && names.includes(normalise(p.name)));
  }

  /** A hop is also failing or degraded if a route to it is. @param {string} hop */
  problemOfHop(hop) {
    const ofRoute = (/** @type {string} */ word) =>
      this.problems.find((p) => p.address && peerOf(p.address) === peerOf(hop) && problemWord(p) === word);
    return this.ownProblemOfHop(hop) ?? ofRoute("failing") ?? ofRoute("degraded");
  }

  /** @param {DrawnLink} link */
  problemOfReceiver({ link, address, member, route, failing, outlier }) {
    const isOfLink = (/** @type {Problem} */ p) =>
      (p.addresses?.[0] ?? p.name) === address && (!p.connection || link.startsWith(`${p.connection}/`));
    const isOfRoute = (/** @type {Problem} */ p) =>
      literalOf(p.pattern ?? "*") === address && (route ? p.address === route : failing || outlier); // /topology lacks the route.
    const isHere = (/** @type {Problem} */ p) => !member || !p.members || p.members.includes(member);
    return this.problems.find((p) => isHere(p) && (p.type === "receiver" ? isOfLink(p) : isOfRoute(p)));
  }

  /** Returns the problem of a route, or of the hop that it leads to. @param {Named} route */
  problemOfRoute(route) {
    const links = this.receiversOf(route);
    if (links.length > 0) return links.map((link) => this.problemOfReceiver(link)).find(Boolean);
    const own = this.problems.find((p) => p.pattern === route.pattern && p.address === route.address);
    return this.ownProblemOfHop(route.result ?? route.address) ?? own;
  }

  /** Returns the readable name of the receiver that has a problem. @param {Problem} problem */
  receiverWith(problem) {
    const links = this.topology?.amqp.filter((l) => l.outbound && this.problemOfReceiver(l) === problem) ?? [];
    const containers = new Set(links.map((l) => l.container));
    return containers.size === 1 ? readable(links[0].container) : undefined;
  }

  /** @param {string} name a name, or the pattern that is drawn in its place */
  problemOfName(name) {
    return this.problems.find((p) => ["unrouted", "address"].includes(p.type) && [p.name, this.topology?.drawnAs?.[p.name]].includes(name));
  }
}

/**
 * EDRI's components report their own health, which the router does not count among its problems.
 * @param {Topology["components"]} components @returns {Problem[]}
 */
const problemsOf = (components) =>
  components
    .filter((c) => ["WARNING", "ERROR"].includes(c.health))
    .map((c) => {
      const severity = /** @type {Problem["severity"]} */ (c.health.toLowerCase());
      const reason = c.connected ? "it reports exceptions, does not answer, or does not keep up" : "it is not connected";
      return { severity, type: "component", name: c.name, state: c.connected ? severity : "down", reason };
    });

/**
 * Polls the picture and the problems. Without the role viewer, they are those of /topology and /health.
 * @param {{ name?: string, pattern?: string }} [focus] a name or a pattern whose routes the picture must have
 */
export function useDirectory(focus = {}, isViewer = true) {
  /** @type {import("./api.js").Polled<Topology>} */
  const picture = usePoll(isViewer ? url("picture", { name: focus.name ?? "", pattern: focus.pattern ?? "" }) : "/topology");
  /** @type {import("./api.js").Polled<Problem[] | Health>} */
  const { data, error } = usePoll(isViewer ? url("problems") : picture.data ? "/health" : null);
  const listed = data && ("problems" in data ? data.problems : data);
  const problems = listed && [...listed, ...problemsOf(picture.data?.components ?? [])];
  return {
    directory: new Directory(picture.data, problems ?? []),
    problems,
    problemsError: error ?? (data ? undefined : picture.error),
    error: picture.error,
  };
}
