import { request, url } from "../api.js";
import { ago, bytes, count, rate } from "../format.js";
import { useListing, useRates } from "../hooks.js";
import { mayAffectAll } from "../rights.js";
import { actions, chip, code, Heading, html, Listing, rowButton, soft, table, useQuestion } from "../ui.js";

/** @param {Link} link */
export function passageView({ hop, virtualHost, remote, state, movingTo, reason, standby }) {
  if (!state) return "";
  return html`
    <div>${hop && code(hop)} ${virtualHost && code(virtualHost)} ${remote && code(remote)} ${chip(state)} ${movingTo && html`to ${code(movingTo)}`}</div>
    ${reason && soft(reason)} ${standby && html`<div>${soft(`standby: ${standby}`)}</div>`}`;
}

/** @param {Connection} c @returns {string[]} the hop that was dialled, or the brokers of a passed client */
const hopsOf = (c) => [c.hop, ...c.passedTo.split(" ")].filter(Boolean);

/** @param {Connection} c */
const hopsView = (c) => hopsOf(c).length > 0 && hopsOf(c).map((hop) => html`<div>${code(hop)}</div>`);

/** The router counts the bytes of a relayed client, and the messages of any other. @param {Connection} c @param {number} n */
const amountOf = (c, n) => (c.class === "other-protocol" ? bytes(n) : `${count(n)} msg`);

/** @param {Connection} c @param {number | undefined} perSecond */
function rateOf(c, perSecond) {
  if (!perSecond) return "";
  return c.class === "other-protocol" ? `${bytes(perSecond)}/s` : rate(perSecond, " msg");
}

/** @param {Connection} c @param {number | undefined} perSecond @param {number} total */
const trafficView = (c, perSecond, total) => html`<div>${rateOf(c, perSecond)}</div><div class="note">${amountOf(c, total)}</div>`;

/** @param {PageProps} props */
export function Connections(props) {
  /** @type {ReturnType<typeof useListing<Connection>>} */
  const connections = useListing("connections");
  /** @type {ReturnType<typeof useListing<Link>>} */
  const links = useListing("links");
  const inRates = useRates(connections.at, () => connections.data?.map((c) => [c.identity, c.received]) ?? []);
  const outRates = useRates(connections.at, () => connections.data?.map((c) => [c.identity, c.sent]) ?? []);
  const linkRates = useRates(links.at, () => links.data?.map((l) => [l.identity, l.messages]) ?? []);
  const { ask, dialog } = useQuestion();
  /** @type {import("../ui.js").Column<Link>[]} */
  const passedTo = links.data?.some((l) => l.state) ? [["Passed to", passageView, "wide"]] : [];
  /** @type {import("../ui.js").Column<Connection>[]} */
  const hop = connections.data?.some(hopsView) ? [["Hop", hopsView]] : [];
  const close = (/** @type {Connection} */ c) =>
    ask({
      title: `Close connection ${c.name}?`,
      verb: "Close connection",
      content: html`<p>${c.container || "The client"} at ${code(c.remote)} is disconnected. It may connect again.</p>`,
      action: () => request("DELETE", url(`connections/${encodeURIComponent(c.name)}`)),
    });
  return html`
    <${Heading} title="Connections" about="Clients and peers of every protocol." />
    <${Listing} list=${connections} what="connections">
      ${table(connections.data, (c) => c.identity, "No connection is listed.", [
        ["Client", (c) => html`${c.container} ${soft(`#${c.name}`)}`, "wide"],
        ["Class", (c) => html`${c.class}<div class="note">${c.transport}</div>`],
        ["Remote", (c) => code(c.remote)],
        ...hop,
        ["User", (c) => (c.brokerUser ? html`<div>${c.brokerUser}</div><div>(at the broker)</div>` : c.user)],
        ["In", (c) => trafficView(c, inRates.get(c.identity), c.received), "number"],
        ["Out", (c) => trafficView(c, outRates.get(c.identity), c.sent), "number"],
        ["Opened", (c) => soft(ago(c.since)), "number"],
        ...actions(mayAffectAll(props, "admin"), (/** @type {Connection} */ c) =>
          rowButton("Close", `connection ${c.name}`, () => close(c)),
        ),
      ])}
    <//>
    <${Listing} list=${links} what="links" title="AMQP links">
      ${table(links.data, (l) => l.identity, "No link is listed.", [
        ["Client", (l) => html`${l.container} ${soft(`#${l.connection}`)}`, "wide"],
        ["Class", (l) => l.class],
        ["Address", (l) => l.address && code(l.address), "wide"],
        ...passedTo,
        ["Rate", (l) => rate(linkRates.get(l.identity)), "number"],
        ["Messages", (l) => count(l.messages), "number"],
        ["Credit", (l) => count(l.credit), "number"],
        ["In flight", (l) => count(l.inFlight), "number"],
      ])}
    <//>
    ${dialog}`;
}
