// What the survey knows of a queue whose links are passed to a broker: its move, its backlog and its clients.
import { url, usePoll } from "./api.js";
import { Board, boardLegend, sumOf } from "./board.js";
import { ago, count, plural, visible } from "./format.js";
import { PAGE_SIZE, useGrowth } from "./hooks.js";
import { backlogCard, latestRate, ratesCard, useReadings } from "./livechart.js";
import { moveTitle, newBacklogOf, STEPS, stepsCard } from "./moves.js";
import { gapsOf } from "./pages/addresses.js";
import { passageView } from "./pages/connections.js";
import { addressLink, Card, chip, code, figure, hopLink, html, soft, table } from "./ui.js";

/** @param {DrawnAddress} a */
function endsCard(a) {
  const ends = [...a.senders.map((end) => ({ ...end, role: "senders" })), ...a.receivers.map((end) => ({ ...end, role: "receivers" }))];
  return html`<${Card} title="Senders and receivers">
    ${table(ends, (e) => `${e.role} ${e.hop}`, "No client has used the address since the survey began.", [
      ["Broker", (e) => hopLink(e.hop), "wide"],
      ["Role", (e) => e.role],
      ["Clients so far", (e) => html`<div class="tags">${e.clients.map((name) => html`<span>${visible(name)}</span>`)}</div>`, "wide"],
      ["Links", (e) => count(e.links), "number"],
      ["Messages", (e) => count(e.messages), "number"],
      ["Unsettled", (e) => count(e.unsettled), "number"],
      ["Open transactions", (e) => count(e.openTransactions), "number"],
      ["Last message", (e) => e.lastMessage && soft(ago(e.lastMessage)), "number"],
    ])}
  <//>`;
}

/** @param {string[]} names */
const addressLinks = (names) => names.length > 0 && names.map((name, i) => html`${i > 0 && ", "}${addressLink(name)}`);

/** @param {DrawnAddress} a */
const transactionsCard = ({ transactions }) =>
  transactions.length > 0 &&
  html`<${Card} title="Transactions" aside="Their addresses have to be at one broker.">
    ${table(transactions, (x) => JSON.stringify(x), "", [
      ["Receives from", (x) => addressLinks(x.receives), "wide"],
      ["Sends to", (x) => addressLinks(x.sends), "wide"],
    ])}
  <//>`;

/** @param {DrawnAddress} a */
const subscriptionsCard = ({ subscriptions }) =>
  subscriptions.length > 0 &&
  html`<${Card} title="Durable subscriptions" aside=${count(subscriptions.length)}>
    ${table(subscriptions.slice(0, PAGE_SIZE), (s) => JSON.stringify([s.name, s.client, s.hop]), "", [
      ["Name", (s) => code(s.name), "wide"],
      ["Client", (s) => (s.client ? visible(s.client) : soft("shared by all")), "wide"],
      ["Broker", (s) => hopLink(s.hop), "wide"],
      ["State", (s) => (s.attached ? chip("attached") : chip("not attached", "warning"))],
    ])}
  <//>`;

/** @param {{ name: string }} props */
function Links({ name }) {
  /** @type {import("./api.js").Polled<Link[]>} */
  const { data } = usePoll(url("links", { search: name, limit: 1000 }));
  const links = data?.filter((l) => l.state && (l.address === name || l.address.endsWith(`://${name}`))) ?? [];
  if (links.length === 0) return null;
  return html`<${Card} title="Links at this router" aside=${count(links.length)}>
    ${table(links.slice(0, PAGE_SIZE), (l) => l.identity, "", [
      ["Client", (l) => html`${visible(l.container)} ${soft(`#${l.connection}`)}`, "wide"],
      ["Role", (l) => l.class.replace("passed-", "")],
      ["Passed to", passageView, "wide"],
      ["Messages", (l) => count(l.messages), "number"],
      ["In flight", (l) => count(l.inFlight), "number"],
    ])}
  <//>`;
}

/** @param {DrawnAddress} a @returns {[string, string]} the backlog, and a remark */
function backlogOf(a) {
  const { backlog, backlogs, move } = a;
  const ahead = newBacklogOf(a);
  if (move && (move.backlog !== null || ahead !== null)) {
    const scheduled = move.scheduled ? ` (${count(move.scheduled)} scheduled)` : "";
    const atNew = ahead === null ? "" : `; ${count(ahead)} at the new one`;
    return [move.backlog === null ? "?" : count(move.backlog), `at the old broker${scheduled}${atNew}`];
  }
  return backlog === null ? ["–", "not counted"] : [count(backlog), `at ${plural(backlogs?.length ?? 1, "broker")}`];
}

/** @param {{ queue: DrawnAddress, map: AddressMap, at: number, problems: Problem[] }} props */
export function PassedQueue({ queue: a, map, at, problems }) {
  const backlog = a.move?.backlog ?? a.backlog;
  const readings = useReadings({ at, sent: sumOf(a.senders, "messages"), received: sumOf(a.receivers, "messages"), backlog });
  const isGrowing = useGrowth(at, [[a.address, backlog]]).has(a.address);
  const [waiting, where] = backlogOf(a);
  return html`
    ${gapsOf(map)}
    ${a.move && stepsCard(moveTitle(a.move), STEPS, a.move, a.refused)}
    <dl class="figures">
      ${figure("From senders", latestRate(readings.sent), plural(sumOf(a.senders, "links"), "link"))}
      ${figure("To receivers", latestRate(readings.received), plural(sumOf(a.receivers, "links"), "link"))}
      ${figure("Backlog", waiting, html`${where} ${isGrowing && chip("growing", "warning")}`)}
      ${figure("Unsettled", count(sumOf([...a.senders, ...a.receivers], "unsettled")), "messages")}
    </dl>
    ${backlog === null && a.backlogReason && html`<p class="soft">There is no count of the backlog: ${visible(a.backlogReason)}.</p>`}
    <div class="grid two">${ratesCard(readings)}${typeof backlog === "number" && backlogCard(readings)}</div>
    <${Card} title=${a.joined ? "With the addresses that share its transactions" : "Clients and brokers"} aside=${boardLegend}>
      <${Board} map=${map} at=${at} problems=${problems} pick=${(/** @type {string} */ search) => location.assign(`#/addresses?${new URLSearchParams({ search })}`)} />
    <//>
    ${endsCard(a)}${transactionsCard(a)}${subscriptionsCard(a)}<${Links} name=${a.address} />`;
}
