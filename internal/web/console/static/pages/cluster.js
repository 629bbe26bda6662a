import { url, usePoll } from "../api.js";
import { count, visible } from "../format.js";
import { PAGE_SIZE, useListing } from "../hooks.js";
import { stateWord } from "../states.js";
import { Card, chip, code, failure, Heading, html, Listing, soft, table } from "../ui.js";

/** @param {Member} m */
const connections = (m) =>
  m.connected &&
  html`${m.connected.map((name) => html`${chip(name, "ok")} `)}${m.disconnected?.map((name) => html`${chip(`not ${name}`, "error")} `)}`;

/** @param {Member} m */
const answers = (m) => m.state !== "unreachable" && m.state !== "shut-down";

/** @param {Member} m */
const survives = (m) => typeof m.logSurvives === "number" && count(Math.min(m.logSurvives, m.chunksSurvive ?? 0));

/** @param {{ members: Member[] }} props */
const Troubles = ({ members }) =>
  members.length > 0 &&
  html`
    <${Card} title="Reasons and warnings">
      <ul class="problems">
        ${members.map((m) => html`<li key=${m.name}><b>${m.name}</b><p class="soft">${visible([m.reason, m.warning].filter(Boolean).join("; "))}</p></li>`)}
      </ul>
    <//>`;

export function Cluster() {
  /** @type {import("../api.js").Polled<Member[]>} */
  const members = usePoll(url("cluster"));
  /** @type {ReturnType<typeof useListing<Peer>>} */
  const peers = useListing("peers");
  // A member is also a peer for each protocol. The mesh and the event router call it by its node id.
  const isMember = (/** @type {Peer} */ p) => members.data?.some((m) => m.nodeId && [p.nodeId, p.name].includes(m.nodeId));
  const others = members.data || members.error ? peers.data?.filter((p) => !isMember(p)) : undefined;
  const total = peers.total > PAGE_SIZE ? peers.total : (others?.length ?? 0); // The pages of a long list are the router's.
  return html`
    <${Heading} title="Cluster" about="The routers that share this router's table." />
    <${Card} title="Members">
      ${failure(members.error)}
      ${table(members.data, (m) => m.name, "This router is not a member of a cluster.", [
        ["Member", (m) => html`<b>${m.name}</b> ${m.self && soft("this router")}`, "wide"],
        ["State", (m) => html`${chip(m.state)} ${m.warning && chip("warning")}`],
        ["Connected to", connections],
        ["Survives failures", survives],
        ["Address", (m) => m.advertise && code(m.advertise)],
        ["Revision", (m) => answers(m) && count(m.revision), "number"],
        ["Lag", (m) => answers(m) && count(m.lag), "number"],
        ["Checksum", (m) => m.checksum && code(m.checksum.slice(0, 16)), "number"],
      ])}
    <//>
    <${Troubles} members=${members.data?.filter((m) => m.reason || m.warning) ?? []} />
    <${Listing} list=${{ ...peers, total }} what="peers" title="Linked routers and mesh peers">
      ${table(others, (p) => p.identity, "No peer is listed.", [
        ["Peer", (p) => p.name, "wide"],
        ["Class", (p) => p.class],
        ["State", (p) => chip(stateWord("peer", p.state), p.state === "away" ? "neutral" : undefined)],
        ["Remote", (p) => p.remote && code(p.remote)],
        ["Waiting", (p) => count(p.waiting), "number"],
      ])}
    <//>`;
}
