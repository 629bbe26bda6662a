// The cards of the overview that appear only if they have something to say.
import { usePoll } from "./api.js";
import { ago, backlog, count, plural, visible } from "./format.js";
import { problemTone, problemWord } from "./states.js";
import { Card, chip, code, html, soft, table } from "./ui.js";

const SHOWN_UNREAD = 10;

/** Names the members of a cluster, above the picture. @param {import("./directory.js").Directory} directory */
export function membersView({ topology, problems }) {
  const member = (/** @type {DrawnMember} */ { name, isSelf, absence }) => {
    const problem = problems.find((p) => p.type === "member" && p.name === name);
    const notes = [isSelf && "this router", problem && problemWord(problem), absence && "its clients are not drawn"].filter(Boolean);
    return chip([visible(name), ...notes].join(" · "), problem ? problemTone(problem) : absence ? "neutral" : "ok");
  };
  return (
    Boolean(topology?.members?.length) && html`<div class="toolbar"><a href="#/cluster">Members</a>${topology?.members?.map(member)}</div>`
  );
}

/** @param {unknown} value sent by a component, so it may be anything */
const textOf = (value) => (typeof value === "string" ? value : JSON.stringify(value));

/** @param {HealthStatus} s */
function remarks(s) {
  const lines = [s.connected ? "" : "not connected", backlog(s.outbound).join(" · ")];
  if (s.exceptionCount) lines.push(`${plural(s.exceptionCount, "exception")}, the last: ${textOf(s.exceptions.at(-1))}`);
  return lines.filter(Boolean).map((line) => html`<div>${line}</div>`);
}

/** Lists the components of EDRI and KubeFox, and the receivers of events. /health lists hops and routes too, but so do the problems. @param {{ topology: Topology }} props */
export function Components({ topology: { components, peers, amqp } }) {
  const hasOthers = peers.some((p) => p.class === "grpc") || amqp.some((l) => l.outbound && l.address.startsWith("event:"));
  /** @type {import("./api.js").Polled<Health>} */
  const { data } = usePoll(hasOthers ? "/health" : null);
  const others = hasOthers ? (data?.data.statuses.filter((s) => ["receiver", "grpc"].includes(s.class)) ?? []) : [];
  const all = [...components.map((c) => ({ ...c, class: "component", status: c.health })), ...others];
  return (
    all.length > 0 &&
    html`<${Card} title="Components">${table(all, (s) => `${s.class} ${s.name}`, "", [
      ["Name", (s) => html`<div class="address">${s.name}</div>`, "wide"],
      ["Class", (s) => s.class],
      ["Health", (s) => chip(s.status.toLowerCase())],
      ["Last reply", (s) => (s.lastReply ? ago(s.lastReply) : s.class === "component" && "never")],
      ["Remarks", remarks, "wide"],
      ["Vitals", (s) => Boolean(s.vitals) && soft(textOf(s.vitals)), "wide"],
    ])}<//>`
  );
}

/**
 * Lists what has gone nowhere, and the events that cross to other routers.
 * @param {Topology} t @param {boolean} isViewer a viewer has the pages of names, and the problems say what takes nothing
 */
export function leftoverCards(t, isViewer) {
  const { shareable, requests, responses } = t.connector;
  const crossing = Object.entries({ "May cross": shareable, "Requests that cross": requests, "Responses that cross": responses });
  return [
    !isViewer &&
      t.unread.length > 0 &&
      html`<${Card} title="Destinations that take nothing" aside=${t.unread.length > SHOWN_UNREAD && `${SHOWN_UNREAD} of ${t.unread.length}`}>
        ${table(t.unread.slice(0, SHOWN_UNREAD), String, "", [["Hop or name", code, "wide"]])}<//>`,
    t.missed.length > 0 &&
      html`<${Card} title="Events that did not get there">${table(t.missed, (m) => `${m.hop} ${m.last}`, "", [
        ["Hop", (m) => code(m.hop), "wide"],
        ["Events", (m) => count(m.count), "number"],
        ["Last", (m) => ago(m.last), "number"],
      ])}<//>`,
    shareable.length > 0 &&
      html`<${Card} title="Events to other routers">${table(crossing, ([kind]) => kind, "", [
        ["Kind", ([kind]) => kind],
        ["Types", ([, types]) => types.join(", ") || "none", "wide"],
      ])}<//>`,
  ];
}
